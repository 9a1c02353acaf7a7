package pubsub

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cairndb/cairn/server/glob"
	"github.com/cairndb/cairn/tools/seeds"
)

// subscriber is a mailbox that counts how often its owner is woken.
type subscriber struct {
	*Mailbox
	woken int
}

func newSubscriber() *subscriber {
	l := new(subscriber)
	l.Mailbox = NewMailbox(func() { l.woken++ })
	return l
}

// read drains the mailbox and returns its contents as words.
func (l *subscriber) read(proto3 bool) string {
	return strings.Join(strings.Fields(string(l.Take(nil, proto3, 1<<30))), " ")
}

func TestMessagesReachSubscribers(t *testing.T) {
	t.Parallel()
	var h Hub
	a, b := newSubscriber(), newSubscriber()
	h.Subscribe(a.Mailbox, Channel, []byte("news"))
	h.Subscribe(a.Mailbox, Pattern, []byte("n*"))
	h.Subscribe(b.Mailbox, Shard, []byte("news"))
	if n := h.Publish(Channel, []byte("news"), []byte("x")); n != 2 {
		t.Errorf("%d messages, want 2", n)
	}
	if n := h.Publish(Shard, []byte("news"), []byte("y")); n != 1 {
		t.Errorf("%d messages, want 1", n)
	}
	if got, want := a.read(false), "*3 $7 message $4 news $1 x *4 $8 pmessage $2 n* $4 news $1 x"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got, want := b.read(true), ">3 $8 smessage $4 news $1 y"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if a.woken != 1 {
		t.Errorf("woken %d times for two messages", a.woken)
	}
	h.Publish(Channel, []byte("news"), nil)
	if a.woken != 2 {
		t.Error("not woken after the mailbox was drained")
	}
	h.UnsubscribeAll(a.Mailbox, false)
	if n := h.Publish(Channel, []byte("news"), nil); n != 0 || h.Len(Pattern) != 0 || h.Mailboxes() != 1 {
		t.Errorf("%d messages after the end, %d patterns, %d mailboxes", n, h.Len(Pattern), h.Mailboxes())
	}
}

func TestNoticeSkipsExceptedMailbox(t *testing.T) {
	t.Parallel()
	var h Hub
	a, b := newSubscriber(), newSubscriber()
	for _, l := range []*subscriber{a, b} {
		h.Subscribe(l.Mailbox, Channel, []byte("c"))
	}
	h.Dispatch([]Notice{
		{Channel: []byte("c"), Payload: []byte("1"), Except: a.Mailbox},
		{To: a.Mailbox, Text: NewMessage([]byte(">1\r\n+x\r\n"), nil)},
		{To: b.Mailbox, Text: NewMessage([]byte(">1\r\n+x\r\n"), []byte("+y\r\n"))},
	})
	if got := a.read(false); got != "*1 +x" {
		t.Error(got)
	}
	if got := b.read(false); got != "*3 $7 message $1 c $1 1 +y" {
		t.Error(got)
	}
}

func TestFullMailboxIsClosed(t *testing.T) {
	t.Parallel()
	var h Hub
	h.Limit.Store(1000)
	slow, quick := newSubscriber(), newSubscriber()
	for _, l := range []*subscriber{slow, quick} {
		h.Subscribe(l.Mailbox, Channel, []byte("c"))
	}
	for range 100 {
		h.Publish(Channel, []byte("c"), make([]byte, 100))
		quick.Take(nil, true, 1<<20)
	}
	if !slow.Overflowed() || quick.Overflowed() || slow.Pending() || quick.Size() != 0 {
		t.Errorf("slow: over %v, waiting %v; quick: over %v, size %d", slow.Overflowed(), slow.Pending(), quick.Overflowed(), quick.Size())
	}
}

func TestTakeResumesAfterLimit(t *testing.T) {
	t.Parallel()
	var h Hub
	l := newSubscriber()
	h.Subscribe(l.Mailbox, Channel, []byte("c"))
	want := ""
	for i := range 3000 {
		h.Publish(Channel, []byte("c"), fmt.Append(nil, i))
		want += fmt.Sprintf(">3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$%d\r\n%d\r\n", len(fmt.Sprint(i)), i)
	}
	got := []byte(nil)
	for l.Pending() {
		got = l.Take(got, true, 1000)
	}
	if string(got) != want || l.Size() != 0 {
		t.Errorf("%d bytes of %d, %d left", len(got), len(want), l.Size())
	}
}

func TestDropNotifiesSubscribers(t *testing.T) {
	t.Parallel()
	var h Hub
	a := newSubscriber()
	for _, name := range []string{"x", "y"} {
		h.Subscribe(a.Mailbox, Shard, []byte(name))
	}
	h.Drop(Shard, func(name string) bool { return name == "x" })
	if got, want := a.read(true), ">3 $12 sunsubscribe $1 x :1"; got != want || a.Count(Shard) != 1 {
		t.Errorf("got %s, want %s; %d left", got, want, a.Count(Shard))
	}
}

// TestHubMatchesModel compares a hub with a simple model of the subscriptions after each of many
// steps.
func TestHubMatchesModel(t *testing.T) {
	t.Parallel()
	type sub struct {
		client int
		kind   Kind
		name   string
	}
	names := map[Kind][]string{Channel: {"a", "b", "ab"}, Pattern: {"*", "a*", "?"}, Shard: {"a", "b"}}
	var h Hub
	var model []sub
	boxes := make([]*subscriber, 5)
	for i := range boxes {
		boxes[i] = newSubscriber()
	}
	r := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for range 20000 {
		client, kind := r.IntN(len(boxes)), Kind(r.IntN(int(kinds)))
		s := sub{client, kind, names[kind][r.IntN(len(names[kind]))]}
		box, had := boxes[client], slices.Contains(model, s)
		switch r.IntN(20) {
		case 0:
			h.UnsubscribeAll(box.Mailbox, false)
			model = slices.DeleteFunc(model, func(o sub) bool { return o.client == client })
		case 1, 2, 3, 4, 5, 6:
			if h.Subscribe(box.Mailbox, kind, []byte(s.name)) == had {
				t.Fatalf("subscribe %v: had %v", s, had)
			}
			if !had {
				model = append(model, s)
			}
		case 7, 8, 9, 10, 11, 12:
			if h.Unsubscribe(box.Mailbox, kind, []byte(s.name)) != had {
				t.Fatalf("unsubscribe %v: had %v", s, had)
			}
			model = slices.DeleteFunc(model, func(o sub) bool { return o == s })
		default:
			if kind == Pattern {
				continue
			}
			want := make([]int, len(boxes))
			total := 0
			for _, o := range model {
				if o.kind == kind && o.name == s.name || kind == Channel && o.kind == Pattern && glob.Match([]byte(o.name), []byte(s.name), false) {
					want[o.client]++
					total++
				}
			}
			if n := h.Receivers(kind, []byte(s.name)); n != total {
				t.Fatalf("%d receivers, want %d", n, total)
			}
			if n := len(h.MessagesFor(box.Mailbox, kind, []byte(s.name), nil)); n != want[client] {
				t.Fatalf("MessagesFor returned %d messages, want %d", n, want[client])
			}
			if n := h.Publish(kind, []byte(s.name), nil); n != total {
				t.Fatalf("%d messages, want %d", n, total)
			}
			for i, b := range boxes {
				if got := strings.Count(b.read(true), "message"); got != want[i] {
					t.Fatalf("%d got %d messages, want %d", i, got, want[i])
				}
			}
		}
	}
}

// TestConcurrentPublishAndSubscribe checks that a subscriber receives each publisher's messages in
// order, and misses none while it is subscribed.
func TestConcurrentPublishAndSubscribe(t *testing.T) {
	t.Parallel()
	const publishers, messages = 4, 2000
	var h Hub
	woken := make(chan struct{}, 1)
	m := NewMailbox(func() {
		select {
		case woken <- struct{}{}:
		default:
		}
	})
	h.Subscribe(m, Channel, []byte("c"))
	var done sync.WaitGroup
	for p := range publishers {
		done.Go(func() {
			for i := range messages {
				h.Publish(Channel, []byte("c"), fmt.Appendf(nil, "%d %d", p, i))
			}
		})
		done.Go(func() { // other clients subscribe and unsubscribe
			o := NewMailbox(func() {})
			for range messages {
				h.Subscribe(o, Channel, []byte("c"))
				h.Subscribe(o, Pattern, fmt.Append(nil, p))
				o.Take(nil, true, 100)
				h.UnsubscribeAll(o, false)
			}
			h.UnsubscribeAll(o, true)
		})
	}
	next := [publishers]int{}
	for got := 0; got < publishers*messages; {
		<-woken
		for text := range strings.SplitSeq(string(m.Take(nil, true, 1<<30)), ">3\r\n$7\r\nmessage\r\n$1\r\nc\r\n") {
			if text == "" {
				continue
			}
			var size, p, i int
			if _, err := fmt.Sscanf(text, "$%d\r\n%d %d\r\n", &size, &p, &i); err != nil || next[p] != i {
				t.Fatalf("%q: %v; the next message from publisher %d should be %d", text, err, p, next[p])
			}
			next[p]++
			got++
		}
	}
	done.Wait()
}
