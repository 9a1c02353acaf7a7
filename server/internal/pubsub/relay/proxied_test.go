package relay

import (
	"context"
	"fmt"
	"io"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/server/internal/pubsub"
	"github.com/cairndb/cairn/tools/bubble"
)

var news = []byte("news")

// await returns the virtual time until done is closed.
func await(done <-chan struct{}) time.Duration {
	start := time.Now()
	if done != nil {
		<-done
	}
	return time.Since(start)
}

func subscribe(r *Relay, proxied bool, kind pubsub.Kind, name string) *pubsub.Mailbox {
	box := pubsub.NewMailbox(func() {})
	box.Proxied = proxied
	await(r.Subscribe(kind, [][]byte{[]byte(name)}))
	r.o.Hub.Subscribe(box, kind, []byte(name))
	await(r.Sync(Subscriptions))
	return box
}

func take(box *pubsub.Mailbox) string { return string(box.Take(nil, false, 1<<30)) }

// pair returns a publishing node, and a node that subscribes to it.
func pair(t *testing.T) (a, b *Relay) {
	_, a = node(t, nil)
	_, b = node(t, func() *Relay { return a })
	return a, b
}

func TestStampsAscendAndAgreeOnAllNodes(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		a, b := pair(t)
		near, far := subscribe(a, true, pubsub.Channel, "news"), subscribe(b, true, pubsub.Channel, "news")
		pattern, direct := subscribe(b, true, pubsub.Pattern, "n*"), subscribe(b, false, pubsub.Channel, "news")
		const publishers, each = 4, 500
		var wg sync.WaitGroup
		for p := range publishers {
			wg.Go(func() {
				for i := range each {
					a.o.Hub.Publish(pubsub.Channel, news, fmt.Append(nil, p, i))
				}
			})
		}
		wg.Wait()
		await(a.Sync(Publications))
		text, stamp := take(near), regexp.MustCompile(`\+M \w+ (\d+)\r\n\*`)
		if take(far) != text || take(direct) != stamp.ReplaceAllString(text, "*") {
			t.Error("the subscribers received different messages")
		}
		for _, text := range []string{text, take(pattern)} {
			stamps := stamp.FindAllStringSubmatch(text, -1)
			for i := range publishers * each {
				if i >= len(stamps) || stamps[i][1] != strconv.Itoa(i+1) {
					t.Fatalf("stamp %d is missing or out of order", i+1)
				}
			}
		}
	})
}

func TestMessageThatPrecedesTheCountIsStamped(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		a, b := pair(t)
		subscribe(b, false, pubsub.Channel, "news")
		synctest.Wait() // no further count is reported for countInterval
		box := pubsub.NewMailbox(func() {})
		box.Proxied = true
		b.o.Hub.Subscribe(box, pubsub.Channel, news)
		a.o.Hub.Publish(pubsub.Channel, news, nil)
		await(a.Sync(Publications))
		if got := take(box); a.HasProxied() || !strings.HasPrefix(got, "+M ") {
			t.Errorf("counted: %v; received %q", a.HasProxied(), got)
		}
	})
}

func TestEventsOfOtherShardsReachOnlyProxiedSubscribers(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		a, b := pair(t)
		proxied, direct := subscribe(b, true, pubsub.Pattern, "n*"), subscribe(b, false, pubsub.Channel, "news")
		for _, test := range []struct {
			shardOnly, replica bool
			direct             int
		}{{true, false, 0}, {true, true, 1}, {false, false, 1}} {
			a.o.IsReplica = func(slotmap.NodeID) bool { return test.replica }
			a.o.Hub.PublishEvent(news, []byte("event"), test.shardOnly)
			await(a.Sync(Publications))
			if p, d := strings.Count(take(proxied), "event"), strings.Count(take(direct), "event"); p != 1 || d != test.direct {
				t.Errorf("%+v: the proxied subscriber got %d events, and the other %d", test, p, d)
			}
		}
	})
}

func TestHungSubscriberDelaysOnce(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		hub, r := node(t, nil)
		p := subscribingPeer(t, r)
		frames := appendCount(appendSeq(nil, frameReceipt, 0), pubsub.Count{Name: "news", Subscribers: 2, Proxied: 1})
		p.exchange(appendInterest(frames, 1, []change{{true, topic{pubsub.Channel, "news"}}}))
		publish := func(want time.Duration) {
			t.Helper()
			hub.Publish(pubsub.Channel, news, nil)
			if got := await(r.Sync(Publications)); got != want {
				t.Errorf("waited %v, want %v", got, want)
			}
		}
		if hub.Publish(pubsub.Channel, news, nil); r.Sync(Events) != nil {
			t.Error("a write waits for a message that is not a keyspace notification")
		}
		publish(ackTimeout)
		publish(0)
		p.exchange(appendSeq(nil, frameReceipt, 2))
		publish(ackTimeout)
		before := r.Receivers(news)
		time.Sleep(streamTimeout)
		if after := r.Receivers(news); before != 2 || after != 0 || r.HasProxied() {
			t.Errorf("counted %d subscribers before the stream timed out, and %d afterwards", before, after)
		}
	})
}

func TestHungPublisherDelaysOnce(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		_, r := node(t, nil)
		r.o.Dial = func(context.Context, slotmap.NodeID) (net.Conn, error) {
			_, conn := newFakePeer(t)
			return conn, nil
		}
		var waited time.Duration
		for i := range 20 { // the link reconnects meanwhile
			waited += await(r.Subscribe(pubsub.Channel, [][]byte{{byte(i)}})) + await(r.Sync(Subscriptions))
			time.Sleep(time.Second)
		}
		if waited != ackTimeout {
			t.Errorf("waited %v, want %v", waited, ackTimeout)
		}
	})
}

func TestGreetingRestoresSubscriptions(t *testing.T) {
	t.Parallel()
	for _, peers := range [][]slotmap.NodeID{{"other"}, nil} { // in backoff, and reported as failed
		bubble.Test(t, func(t *testing.T) {
			var restarted atomic.Pointer[Relay]
			_, b := node(t, restarted.Load)
			dial := b.o.Dial
			b.o.Peers = func() []slotmap.NodeID { return peers }
			b.o.Dial = func(ctx context.Context, id slotmap.NodeID) (net.Conn, error) {
				if restarted.Load() == nil {
					return nil, io.EOF
				}
				return dial(ctx, id)
			}
			subscribe(b, true, pubsub.Channel, "news")
			time.Sleep(10 * time.Second)
			_, a := node(t, func() *Relay { return b })
			restarted.Store(a)
			a.Greet()
			if waited := await(a.Greeted()); waited > welcomePoll || a.Subscribers(news) != 1 {
				t.Errorf("peers %v: %d subscribers after %v", peers, a.Subscribers(news), waited)
			}
		})
	}
}

func TestRemovedNodeBrieflyReachesProxiedSubscribers(t *testing.T) {
	t.Parallel()
	for _, proxied := range []bool{true, false} {
		bubble.Test(t, func(t *testing.T) {
			a, b := pair(t)
			subscribe(b, proxied, pubsub.Channel, "news")
			b.mu.Lock()
			b.o.Peers = func() []slotmap.NodeID { return nil }
			b.mu.Unlock()
			time.Sleep(removalGrace / 2)
			during := a.HasSubscribers()
			time.Sleep(removalGrace)
			if after := a.HasSubscribers(); during != proxied || after {
				t.Errorf("proxied: %v; connected during the grace period: %v, and after it: %v", proxied, during, after)
			}
		})
	}
}

func TestNamesAreBounded(t *testing.T) {
	t.Parallel()
	for size, channels := range map[int]int{maxName + 1: 1, maxName: maxNameBytes/maxName + 1} {
		bubble.Test(t, func(t *testing.T) {
			a, b := pair(t)
			subscribe(b, true, pubsub.Channel, "")
			var name string
			var last *pubsub.Mailbox
			for i := range channels {
				name = fmt.Sprintf("%0*d", size, i)
				last = subscribe(b, false, pubsub.Channel, name)
			}
			if _, ok := a.Active(pubsub.Channel, nil); ok || a.Subscribers([]byte(name)) != 1 {
				t.Errorf("size %d: the last channel must be counted, but not listed", size)
			}
			b.o.Hub.UnsubscribeAll(last, true)
			time.Sleep(2 * countInterval)
			if names, ok := a.Active(pubsub.Channel, nil); !ok || len(names) != channels {
				t.Errorf("size %d: listed %d channels, want %d", size, len(names), channels)
			}
			b.Close()
			if synctest.Wait(); a.readers.nameBytes != 0 {
				t.Errorf("%d bytes remain", a.readers.nameBytes)
			}
		})
	}
}

func TestLeavingReachesEachProxiedSubscriberOnce(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		hub, r := node(t, nil)
		early, direct := subscribe(r, true, pubsub.Channel, "news"), subscribe(r, false, pubsub.Channel, "news")
		end := hub.AnnounceLeaving()
		hub.Subscribe(early, pubsub.Pattern, news)
		late := subscribe(r, true, pubsub.Channel, "news")
		end()
		after := subscribe(r, true, pubsub.Channel, "news")
		for box, want := range map[*pubsub.Mailbox]string{early: "+LEAVING\r\n", late: "+LEAVING\r\n", direct: "", after: ""} {
			if got := take(box); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			hub.UnsubscribeAll(box, true)
		}
		if hub.HasProxied() {
			t.Error("a proxied subscriber remains")
		}
	})
}
