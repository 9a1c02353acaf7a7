package relay

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/server/internal/pubsub"
	"github.com/cairndb/cairn/tools/bubble"
	"github.com/cairndb/cairn/tools/seeds"
)

// rawFrame returns a frame with an arbitrary body.
func rawFrame(kind byte, body string) []byte {
	return frame(nil, kind, func(b []byte) []byte { return append(b, body...) })
}

const seqOne = "\x00\x00\x00\x00\x00\x00\x00\x01"

// oversized is the header of a frame that exceeds maxFrame.
var oversized = []byte("\xff\xff\xff\xffm")

// fakePeer is the test's end of a stream. It must be used in a synctest bubble, where no time
// passes while it waits, so that a timeout cannot be the reason for a closed stream.
type fakePeer struct {
	conn     net.Conn
	mu       sync.Mutex
	received []byte
	closed   bool
}

func newFakePeer(t *testing.T) (p *fakePeer, other net.Conn) {
	p = new(fakePeer)
	p.conn, other = net.Pipe()
	t.Cleanup(func() { _ = p.conn.Close() })
	go func() {
		buf := make([]byte, 256)
		for err := error(nil); err == nil; {
			var n int
			n, err = p.conn.Read(buf)
			p.mu.Lock()
			p.received, p.closed = append(p.received, buf[:n]...), err != nil
			p.mu.Unlock()
		}
	}()
	return p, other
}

// exchange sends data, waits for the relay to become idle, and returns the bytes that have arrived
// since the last call. closed reports whether the relay has closed the stream.
func (p *fakePeer) exchange(data []byte) (received []byte, closed bool) {
	_, _ = p.conn.Write(data) // fails if the stream is closed
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	received, p.received = p.received, nil
	return received, p.closed
}

func subscribingPeer(t *testing.T, r *Relay) *fakePeer {
	p, conn := newFakePeer(t)
	go r.Serve("peer", conn)
	return p
}

// TestMalformedFrames checks that a subscriber that sends a malformed frame is disconnected without
// an acknowledgement or a message, and that other subscribers are not affected.
func TestMalformedFrames(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		hub, r := node(t, nil)
		subscribe := appendInterest(nil, 1, []change{{true, topic{pubsub.Channel, "news"}}})
		ack, message := appendSeq(nil, frameAck, 1), messageFrame(pubsub.Publication{Channel: []byte("news"), Payload: []byte("x")})
		healthy := subscribingPeer(t, r)
		healthy.exchange(subscribe)

		// send sends input from a new subscriber, and returns the relay's response.
		send := func(input []byte) (received []byte, closed bool) {
			t.Helper()
			p := subscribingPeer(t, r)
			defer p.conn.Close()
			p.exchange(subscribe)
			received, closed = p.exchange(input)
			hub.Publish(pubsub.Channel, []byte("news"), []byte("x"))
			if got, _ := p.exchange(nil); closed != (len(got) == 0) {
				t.Errorf("%q: closed is %v, but received %q", input, closed, got)
			}
			if got, closed := healthy.exchange(nil); closed || !bytes.Equal(got, message) {
				t.Fatalf("%q: another subscriber received %q, closed: %v", input, got, closed)
			}
			return received, closed
		}
		for name, input := range map[string][]byte{
			"oversized frame":       oversized,
			"truncated count":       rawFrame(frameCount, "\x00"+seqOne),
			"count of unknown kind": rawFrame(frameCount, "\x02"+seqOne+seqOne),
			"truncated change":      rawFrame(frameInterest, seqOne+"+\x00"),
			"truncated hash":        rawFrame(frameInterest, seqOne+"+\x00123456"),
			"truncated pattern":     rawFrame(frameInterest, seqOne+"+\x01\xff\xff\xff\xff*"),
			"valid, then truncated": rawFrame(frameInterest, seqOne+"+\x01\x00\x00\x00\x01*+"),
		} {
			if got, closed := send(input); !closed || len(got) > 0 {
				t.Errorf("%s: received %q, closed: %v", name, got, closed)
			}
		}
		for name, input := range map[string][]byte{
			"unknown type":       rawFrame('?', "body"),
			"no sequence number": rawFrame(frameInterest, "1234"),
		} {
			if got, closed := send(input); closed || len(got) > 0 {
				t.Errorf("%s was not ignored: received %q, closed: %v", name, got, closed)
			}
		}
		for range 2000 {
			seed := seeds.Next(t)
			rnd := rand.New(rand.NewPCG(seed, 1))
			changes := make([]byte, rnd.IntN(40))
			for i := range changes {
				changes[i] = "+-\x00\x01\x02\x03\xff"[rnd.IntN(7)]
			}
			got, closed := send(rawFrame(frameInterest, seqOne+string(changes)))
			if closed && len(got) > 0 || !closed && !bytes.Equal(got, ack) {
				t.Fatalf("%q: received %q, closed: %v; want an acknowledgement or a closed stream", changes, got, closed)
			}
			_, _, err := readFrame(bufio.NewReader(bytes.NewReader(changes)), nil)
			if complete := len(changes) >= 5 && int(binary.BigEndian.Uint32(changes)) <= len(changes)-5; complete != (err == nil) {
				t.Fatalf("readFrame(%q): %v", changes, err)
			}
		}
		synctest.Wait()
		if n, channels := r.readers.count.Load(), len(r.readers.channels); n != 1 || channels != 1 {
			t.Errorf("%d subscribers and %d channels remain, want 1 and 1", n, channels)
		}
	})
}

// TestMalformedMessages checks that a malformed message from a publisher is not delivered, and that
// the relay reconnects after a frame that it cannot skip.
func TestMalformedMessages(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		hub, dialed := new(pubsub.Hub), make(chan *fakePeer, 1)
		r := New(Options{
			Hub: hub, Tick: func() {}, Logger: slog.New(slog.DiscardHandler),
			Peers: func() []slotmap.NodeID { return []slotmap.NodeID{"other"} },
			Dial: func(context.Context, slotmap.NodeID) (net.Conn, error) {
				p, conn := newFakePeer(t)
				dialed <- p
				return conn, nil
			},
		})
		defer r.Close()
		box := pubsub.NewMailbox(func() {})
		hub.Subscribe(box, pubsub.Pattern, []byte("*"))
		r.Subscribe(pubsub.Pattern, [][]byte{[]byte("*")})

		p := <-dialed
		for _, body := range []string{"", "\x00\x00", "\x00\x00\x00\x00\x05news", "\x00\xff\xff\xff\xffnews"} {
			if _, closed := p.exchange(rawFrame(frameMessage, body)); closed || box.Pending() {
				t.Fatalf("%q: closed: %v, delivered: %v", body, closed, box.Pending())
			}
		}
		if _, closed := p.exchange(rawFrame(frameStamped, seqOne+seqOne)); closed || box.Pending() {
			t.Fatalf("truncated stamp: closed: %v, delivered: %v", closed, box.Pending())
		}
		if _, closed := p.exchange(oversized); !closed || box.Pending() {
			t.Fatalf("oversized frame: closed: %v, delivered: %v", closed, box.Pending())
		}
		(<-dialed).exchange(messageFrame(pubsub.Publication{Channel: []byte("news"), Payload: []byte("x")}))
		if got := box.Take(nil, true, 1<<10); !bytes.HasSuffix(got, []byte("$4\r\nnews\r\n$1\r\nx\r\n")) {
			t.Errorf("after reconnecting: got %q", got)
		}
	})
}
