package pubsub

import (
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"weak"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// TestTrackingModel compares the table with a simple model of the reads after each of many steps.
func TestTrackingModel(t *testing.T) {
	t.Parallel()
	type read struct{ tracker, key string }
	var (
		hub      Hub
		all      = NewTracking(&hub)
		names    = strings.Fields("a b c d")
		boxes    = make(map[string]*subscriber)
		trackers = make(map[string]*Tracker)
		model    = make(map[read]bool)
		r        = rand.New(rand.NewPCG(seeds.Next(t), 0))
		random   = func() string { return strconv.Itoa(r.IntN(50)) }
	)
	on := func(id string) {
		boxes[id] = newSubscriber()
		trackers[id] = NewTracker(id, boxes[id].Mailbox)
		all.On(trackers[id], &Mode{NoLoop: len(id) == 1})
	}
	for id := range 50 {
		on(strconv.Itoa(id))
	}
	for step := range 4_000 {
		expected := make(map[string]string) // expected invalidations by tracker
		expect := func(pick func(read) bool) {
			for o := range model {
				if pick(o) {
					expected[o.tracker] = ">2 $10 invalidate *1 $1 " + o.key
					delete(model, o)
				}
			}
		}
		id, key := random(), names[r.IntN(len(names))]
		switch n := r.IntN(1000); {
		case n < 900:
			all.Read(trackers[id], []byte(key))
			model[read{id, key}] = true
		case n < 960:
			all.Changed([]byte(key), id)
			expect(func(o read) bool { return o.key == key && (o.tracker != id || len(id) > 1) })
		case n < 970:
			all.Dropped([]uint16{keys.Slot([]byte(key)), keys.Slot([]byte("other"))})
			expect(func(o read) bool { return o.key == key })
		case n < 980:
			all.Flush()
			clear(model)
			for id := range trackers {
				expected[id] = ">2 $10 invalidate _"
			}
		default:
			all.Off(trackers[id])
			maps.DeleteFunc(model, func(o read, _ bool) bool { return o.tracker == id })
			on(id)
		}
		for id, box := range boxes {
			if got := box.read(true); got != expected[id] {
				t.Fatalf("step %d: %s received %q, want %q", step, id, got, expected[id])
			}
		}
		for _, key := range names {
			if wasRead := slices.ContainsFunc(slices.Collect(maps.Keys(model)), func(o read) bool { return o.key == key }); wasRead && !all.IsTracked([]byte(key)) {
				t.Fatalf("step %d: %s is not tracked", step, key)
			}
		}
		if n := all.Counts(); n.Clients != 50 || n.Copies < int64(len(model)) || n.Keys > int64(len(names)) {
			t.Fatalf("step %d: %+v, %d in the model", step, n, len(model))
		}
	}
	all.Flush()
	if n := all.Counts(); n.Keys != 0 || n.Copies != 0 {
		t.Errorf("%+v are left", n)
	}
}

// TestEndedTrackersAreRemoved checks that short-lived trackers do not accumulate in the table.
func TestEndedTrackersAreRemoved(t *testing.T) {
	t.Parallel()
	var hub Hub
	all := NewTracking(&hub)
	for range 10_000 {
		o := NewTracker("", newSubscriber().Mailbox)
		all.On(o, &Mode{})
		all.Read(o, []byte("k"))
		all.Off(o)
	}
	if n := all.Counts(); n.Copies > 100 {
		t.Errorf("%d entries of ended trackers remain", n.Copies)
	}
}

func TestOverlap(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ present, added, want string }{
		{"", "a b c", ""},
		{"", "ab a", "ab a given"},
		{"", "b a ab c", "a ab given"},
		{"ab", "a", "a ab"},
		{"a", "b ab", "ab a"},
		{"a", "a", "a a"},
		{"a b", "", ""},
	} {
		a, b, bothAdded, found := Overlap(strings.Fields(c.present), strings.Fields(c.added))
		got := ""
		if found {
			if got = a + " " + b; bothAdded {
				got += " given"
			}
		}
		if got != c.want {
			t.Errorf("%q and %q: got %q, want %q", c.present, c.added, got, c.want)
		}
	}
	if _, _, _, found := Overlap([]string{"", "b"}, []string{"c"}); !found {
		t.Error("no overlap was found with the empty prefix")
	}
}

// TestBroadcasts checks that a tracker of a prefix receives one message with all changed keys,
// excluding its own writes.
func TestBroadcasts(t *testing.T) {
	t.Parallel()
	var hub Hub
	all := NewTracking(&hub)
	boxes := map[string]*subscriber{"a": newSubscriber(), "b": newSubscriber(), "c": newSubscriber()}
	trackers := make(map[string]*Tracker)
	for name, mode := range map[string]*Mode{
		"a": {Broadcast: true, Prefixes: []string{""}, NoLoop: true},
		"b": {Broadcast: true, Prefixes: []string{"x:", "y"}},
		"c": {Broadcast: true, Prefixes: []string{"x:1"}},
	} {
		trackers[name] = NewTracker(name, boxes[name].Mailbox)
		all.On(trackers[name], mode)
	}
	for _, change := range []string{"x:2 a", "x:1 b", "y a", "x:2 b", "z a"} {
		key, by, _ := strings.Cut(change, " ")
		if !all.IsTracked([]byte(key)) {
			t.Errorf("%s is not tracked", key)
		}
		all.Changed([]byte(key), by)
	}
	all.Broadcast()
	for name, want := range map[string]string{
		"a": ">2 $10 invalidate *2 $3 x:1 $3 x:2",
		"b": ">2 $10 invalidate *2 $3 x:1 $3 x:2 >2 $10 invalidate *1 $1 y",
		"c": ">2 $10 invalidate *1 $3 x:1",
	} {
		if got := boxes[name].read(true); got != want {
			t.Errorf("%s received %s, want %s", name, got, want)
		}
	}
	for _, o := range trackers {
		all.Off(o)
	}
	if all.IsTracked([]byte("x:1")) || all.Counts() != (TrackingCounts{}) {
		t.Errorf("%+v is left", all.Counts())
	}
}

// TestEndedTrackersReleaseConnections checks that a tracker that stays in the table after Off
// retains neither its connection nor its redirection target.
func TestEndedTrackersReleaseConnections(t *testing.T) {
	t.Parallel()
	var hub Hub
	all := NewTracking(&hub)
	own, to := newSubscriber().Mailbox, newSubscriber().Mailbox
	held := []weak.Pointer[Mailbox]{weak.Make(own), weak.Make(to)}
	o := NewTracker("", own)
	all.On(o, &Mode{To: to})
	all.Read(o, []byte("k"))
	all.Off(o)
	poll.Until(t, "the mailboxes are gone", func() bool {
		runtime.GC()
		return held[0].Value() == nil && held[1].Value() == nil
	})
	if n := all.Counts(); n.Copies != 1 {
		t.Errorf("%d copies are in the table", n.Copies)
	}
	all.Changed([]byte("k"), "")
}

// TestClosedMailboxesReleaseConnections checks that the mailbox of a redirection target, which
// outlives its connection, does not retain the connection.
func TestClosedMailboxesReleaseConnections(t *testing.T) {
	t.Parallel()
	var hub Hub
	all, owner := NewTracking(&hub), new([1 << 10]byte)
	held := weak.Make(owner)
	to, box := NewMailbox(func() { owner[0]++ }), newSubscriber()
	o := NewTracker("", box.Mailbox)
	all.On(o, &Mode{To: to, Redirect: 7})
	hub.UnsubscribeAll(to, true)
	owner = nil
	poll.Until(t, "the connection is gone", func() bool {
		runtime.GC()
		return held.Value() == nil
	})
	all.Flush()
	if got := box.read(true); got != ">2 $21 tracking-redir-broken :7" || !o.Broken() {
		t.Errorf("got %s", got)
	}
}

// TestManyDroppedSlots checks that dropping a large share of the slots sends a single invalidation.
func TestManyDroppedSlots(t *testing.T) {
	t.Parallel()
	var hub Hub
	all, box := NewTracking(&hub), newSubscriber()
	o := NewTracker("", box.Mailbox)
	all.On(o, &Mode{})
	for i := range 1000 {
		all.Read(o, []byte(strconv.Itoa(i)))
	}
	slots := make([]uint16, keys.Slots/2)
	for i := range slots {
		slots[i] = uint16(i)
	}
	all.Dropped(slots)
	if got := box.read(true); got != ">2 $10 invalidate _" {
		t.Errorf("got %.100q", got)
	}
	if n := all.Counts(); n.Keys != 0 || n.Copies != 0 {
		t.Errorf("%+v are left", n)
	}
}
