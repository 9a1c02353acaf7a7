package pubsub

import (
	"maps"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/resp"
)

// prefixes indexes the prefixes of broadcast-mode trackers. Tracking.mu guards it. A write does one
// lookup for each distinct prefix length, so it stays cheap even with many prefixes.
type prefixes struct {
	names   map[string]*prefix
	lengths []int       // ascending
	uses    map[int]int // number of prefixes of each length
}

type prefix struct {
	name     string
	trackers map[*Tracker]struct{}
	changed  map[string]string // key to writer, since the last Broadcast; owned by its caller
}

// forEachMatch calls fn for each registered prefix of key, until fn returns false.
func (ps *prefixes) forEachMatch(key []byte, fn func(*prefix) bool) {
	for _, n := range ps.lengths {
		if n > len(key) {
			return
		}
		if p := ps.names[string(key[:n])]; p != nil && !fn(p) {
			return
		}
	}
}

// add registers a tracker for the given prefixes.
func (ps *prefixes) add(o *Tracker, names []string) {
	if ps.names == nil {
		ps.names, ps.uses = make(map[string]*prefix), make(map[int]int)
	}
	for _, name := range names {
		p := ps.names[name]
		if p == nil {
			p = &prefix{name: name, trackers: make(map[*Tracker]struct{})}
			ps.names[name] = p
			ps.countLength(len(name), 1)
		}
		p.trackers[o] = struct{}{}
	}
}

// remove reverses add.
func (ps *prefixes) remove(o *Tracker, names []string) {
	for _, name := range names {
		p := ps.names[name]
		if delete(p.trackers, o); len(p.trackers) == 0 {
			delete(ps.names, name)
			ps.countLength(len(name), -1)
		}
	}
}

func (ps *prefixes) countLength(length, more int) {
	ps.uses[length] += more
	at, had := slices.BinarySearch(ps.lengths, length)
	switch {
	case !had:
		ps.lengths = slices.Insert(ps.lengths, at, length)
	case ps.uses[length] == 0:
		ps.lengths = slices.Delete(ps.lengths, at, at+1)
	}
}

// record saves a changed key for Broadcast. A key with several writers is attributed to none.
func (p *prefix) record(key []byte, by string) {
	if before, had := p.changed[string(key)]; had && before != by {
		by = ""
	}
	p.changed[string(key)] = by
}

// recordBroadcasts saves a changed key under each prefix that matches it.
func (t *Tracking) recordBroadcasts(key []byte, by string) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	t.prefixes.forEachMatch(key, func(p *prefix) bool {
		if p.changed == nil {
			p.changed = make(map[string]string)
			t.due = append(t.due, p)
		}
		p.record(key, by)
		return true
	})
}

// Broadcast sends invalidations for the keys that have changed since the previous call: one message
// per prefix, with the keys in sorted order.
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
		t.notify(o, i)
	}
}

// Overlap finds two prefixes such that one starts with the other, in which case their tracker would
// be notified twice about a key. a is an element of added. b is an element of added if bothAdded is
// true, and of present otherwise.
func Overlap(present, added []string) (a, b string, bothAdded, found bool) {
	type indexedName struct {
		name string
		at   int // index in added, or -1
	}
	all := make([]indexedName, 0, len(present)+len(added))
	for _, name := range present {
		all = append(all, indexedName{name, -1})
	}
	for i, name := range added {
		all = append(all, indexedName{name, i})
	}
	slices.SortStableFunc(all, func(a, b indexedName) int { return strings.Compare(a.name, b.name) })
	for i, x := 1, 0; i < len(all); i++ { // a prefix sorts directly before its extensions
		switch first, second := all[x], all[i]; {
		case !strings.HasPrefix(second.name, first.name):
			x = i
		case first.at < 0 && second.at < 0:
			// Both are already registered, which happens if the empty prefix was added to others.
		case first.at < 0 || second.at >= 0 && second.at < first.at:
			return second.name, first.name, first.at >= 0, true
		default:
			return first.name, second.name, second.at >= 0, true
		}
	}
	return "", "", false, false
}

// invalidation notifies trackers that some keys have changed, or all keys if keys is empty. It is
// encoded on first use.
type invalidation struct {
	keys                     []string
	directMsg, redirectedMsg *Message
}

// invalidationChannel is the channel on which RESP2 connections receive redirected invalidations.
const invalidationChannel = "__redis__:invalidate"

// direct returns the message for the tracker's own connection. It has no RESP2 form.
func (i *invalidation) direct() *Message {
	if i.directMsg == nil {
		i.directMsg = NewMessage(i.push(), []byte{})
	}
	return i.directMsg
}

// redirected returns the message for a redirection target. A RESP2 connection receives it only if
// it has a subscription.
func (i *invalidation) redirected() *Message {
	if i.redirectedMsg == nil {
		w := resp.Writer{}
		w.Push(3)
		w.BulkString("message")
		w.BulkString(invalidationChannel)
		i.value(&w)
		i.redirectedMsg = &Message{text: i.push(), plain: w.Buf, subscribersOnly: true}
	}
	return i.redirectedMsg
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

// brokenRedirect returns the message that notifies a tracker that its redirection target has
// disconnected.
func brokenRedirect(id int64) *Message {
	w := resp.Writer{Proto3: true}
	w.Push(2)
	w.BulkString("tracking-redir-broken")
	w.Int(id)
	return NewMessage(w.Buf, []byte{})
}
