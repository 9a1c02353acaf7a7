package relay

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"testing"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/internal/pubsub"
	"github.com/cairndb/cairn/tools/bubble"
)

// node is a hub with its relay. Nodes are connected by pipes.
func node(t *testing.T, peer func() *Relay) (*pubsub.Hub, *Relay) {
	h := new(pubsub.Hub)
	r := New(Options{
		Hub: h, Tick: func() {}, Logger: slog.New(slog.DiscardHandler),
		Peers: func() []slotmap.NodeID { return []slotmap.NodeID{"other"} },
		Dial: func(context.Context, slotmap.NodeID) (net.Conn, error) {
			if peer == nil {
				return nil, io.EOF
			}
			here, there := net.Pipe()
			go peer().Serve("other", there)
			return here, nil
		},
	})
	t.Cleanup(r.Close)
	return h, r
}

// TestAllMessagesAfterSubscribeArrive checks that, once Subscribe has completed, the peer forwards
// every matching message and no others. Subscribe also completes after ackTimeout, so the test
// needs virtual time.
func TestAllMessagesAfterSubscribeArrive(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		publisher, serving := node(t, nil)
		subscriber, r := node(t, func() *Relay { return serving })
		woken := make(chan struct{}, 1)
		box := pubsub.NewMailbox(func() { wake.Notify(woken) })
		for kind, name := range []string{"channel", "pat*", "shard"} {
			kind := pubsub.Kind(kind)
			if wait := r.Subscribe(kind, [][]byte{[]byte(name)}); wait != nil {
				<-wait
			}
			subscriber.Subscribe(box, kind, []byte(name))
			if r.Subscribe(kind, [][]byte{[]byte(name)}) != nil {
				t.Errorf("%s was announced twice", name)
			}
		}
		publisher.Publish(pubsub.Channel, []byte("other"), []byte("0"))
		publisher.Publish(pubsub.Channel, []byte("channel"), []byte("1"))
		publisher.Publish(pubsub.Channel, []byte("pattern"), []byte("2"))
		publisher.Publish(pubsub.Shard, []byte("shard"), []byte("3"))
		var got []byte
		for bytes.Count(got, []byte("message")) < 3 {
			<-woken
			got = box.Take(got, true, 1<<20)
		}
		want := ">3\r\n$7\r\nmessage\r\n$7\r\nchannel\r\n$1\r\n1\r\n" +
			">4\r\n$8\r\npmessage\r\n$4\r\npat*\r\n$7\r\npattern\r\n$1\r\n2\r\n" +
			">3\r\n$8\r\nsmessage\r\n$5\r\nshard\r\n$1\r\n3\r\n"
		if string(got) != want {
			t.Errorf("got %q", got)
		}
	})
}
