package pubsub

import (
	"maps"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/resp"
)

// prefixes are those of which somebody wants to hear all changes, under Tracking.mu. A write looks
// up the beginnings of its key, of the lengths that there are: so it costs little also when there
// are many prefixes.
type prefixes struct {
	names   map[string]*prefix
	lengths []int       // ascending
	uses    map[int]int // how many names have a length
}

type prefix struct {
	name     string
	trackers map[*Tracker]struct{}
	changed  map[string]string // keys since the last Broadcast, and by whom; of who calls that
}

// of calls fn for the prefixes of a key until it returns false.
func (ps *prefixes) of(key []byte, fn func(*prefix) bool) {
	for _, n := range ps.lengths {
		if n > len(key) {
			return
		}
		if p := ps.names[string(key[:n])]; p != nil && !fn(p) {
			return
		}
	}
}

// join has a tracker hear of prefixes.
func (ps *prefixes) join(o *Tracker, names []string) {
	if ps.names == nil {
		ps.names, ps.uses = make(map[string]*prefix), make(map[int]int)
	}
	for _, name := range names {
		p := ps.names[name]
		if p == nil {
			p = &prefix{name: name, trackers: make(map[*Tracker]struct{})}
			ps.names[name] = p
			ps.use(len(name), 1)
		}
		p.trackers[o] = struct{}{}
	}
}

// leave undoes join.
func (ps *prefixes) leave(o *Tracker, names []string) {
	for _, name := range names {
		p := ps.names[name]
		if delete(p.trackers, o); len(p.trackers) == 0 {
			delete(ps.names, name)
			ps.use(len(name), -1)
		}
	}
}

func (ps *prefixes) use(length, more int) {
	ps.uses[length] += more
	at, had := slices.BinarySearch(ps.lengths, length)
	switch {
	case !had:
		ps.lengths = slices.Insert(ps.lengths, at, length)
	case ps.uses[length] == 0:
		ps.lengths = slices.Delete(ps.lengths, at, at+1)
	}
}

// note keeps a key for Broadcast. If several have changed it, it was none of them alone.
func (p *prefix) note(key []byte, by string) {
	if before, had := p.changed[string(key)]; had && before != by {
		by = ""
	}
	p.changed[string(key)] = by
}

// noteBroadcasts keeps a key for those who hear of all changes.
func (t *Tracking) noteBroadcasts(key []byte, by string) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	t.prefixes.of(key, func(p *prefix) bool {
		if p.changed == nil {
			p.changed = make(map[string]string)
			t.due = append(t.due, p)
		}
		p.note(key, by)
		return true
	})
}

// Broadcast tells what has changed since it was called last: one message for each prefix, with all
// its keys in alphabetical order.
func (t *Tracking) Broadcast() {
	if len(t.due) == 0 {
		return
	}
	slices.SortFunc(t.due, func(a, b *prefix) int { return strings.Compare(a.name, b.name) })
	t.mu.RLock()
	defer t.mu.RUnlock()
	for i, p := range t.due {
		t.broadcast(p)
		p.changed, t.due[i] = nil, nil
	}
	t.due = t.due[:0]
}

func (t *Tracking) broadcast(p *prefix) {
	all := invalidation{keys: slices.Sorted(maps.Keys(p.changed))}
	for o := range p.trackers {
		i, m := &all, o.Mode()
		var hidden func(key string) bool
		if o.user != nil {
			hidden = o.user()
		}
		if m.NoLoop || hidden != nil {
			others := slices.DeleteFunc(slices.Clone(all.keys), func(key string) bool {
				if hidden != nil && hidden(key) {
					o.withheld.Store(true)
					return true
				}
				return m.NoLoop && p.changed[key] == o.name
			})
			if len(others) == 0 {
				continue
			}
			i = &invalidation{keys: others}
		}
		t.tell(o, i)
	}
}

// Overlap finds two prefixes of which one begins with the other, which would tell their tracker of
// a key twice: a is one of those that are added, b another one of them if given is set, else one of
// the present ones.
func Overlap(present, added []string) (a, b string, given, found bool) {
	type place struct {
		name string
		at   int // in added, -1 for none
	}
	all := make([]place, 0, len(present)+len(added))
	for _, name := range present {
		all = append(all, place{name, -1})
	}
	for i, name := range added {
		all = append(all, place{name, i})
	}
	slices.SortStableFunc(all, func(a, b place) int { return strings.Compare(a.name, b.name) })
	for i, x := 1, 0; i < len(all); i++ { // what begins with a name stands right behind it
		switch first, second := all[x], all[i]; {
		case !strings.HasPrefix(second.name, first.name):
			x = i
		case first.at < 0 && second.at < 0: // all keys were added to some
		case first.at < 0 || second.at >= 0 && second.at < first.at:
			return second.name, first.name, first.at >= 0, true
		default:
			return first.name, second.name, second.at >= 0, true
		}
	}
	return "", "", false, false
}

// invalidation is what a tracker is told of some keys, or of all if there are none. It is rendered
// for the first who gets it.
type invalidation struct {
	keys               []string
	own, toSomeoneElse *Message
}

// invalidationChannel is where connections that speak RESP2 hear of the copies of others.
const invalidationChannel = "__redis__:invalidate"

// direct is for the tracker itself: RESP2 has no words for it.
func (i *invalidation) direct() *Message {
	if i.own == nil {
		i.own = NewMessage(i.push(), []byte{})
	}
	return i.own
}

// redirected is for another connection. One that speaks RESP2 gets it if it listens to anything.
func (i *invalidation) redirected() *Message {
	if i.toSomeoneElse == nil {
		w := resp.Writer{}
		w.Push(3)
		w.BulkString("message")
		w.BulkString(invalidationChannel)
		i.value(&w)
		i.toSomeoneElse = &Message{text: i.push(), plain: w.Buf, toListeners: true}
	}
	return i.toSomeoneElse
}

func (i *invalidation) push() []byte {
	w := resp.Writer{Proto3: true}
	w.Push(2)
	w.BulkString("invalidate")
	i.value(&w)
	return w.Buf
}

func (i *invalidation) value(w *resp.Writer) {
	if len(i.keys) == 0 {
		w.Null()
		return
	}
	w.Array(len(i.keys))
	for _, key := range i.keys {
		w.BulkString(key)
	}
}

// brokenRedirect tells a tracker that the connection is gone which was to be told.
func brokenRedirect(id int64) *Message {
	w := resp.Writer{Proto3: true}
	w.Push(2)
	w.BulkString("tracking-redir-broken")
	w.Int(id)
	return NewMessage(w.Buf, []byte{})
}
