package engine

import (
	"bytes"

	"github.com/cairndb/cairn/engine/internal/names"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// A prefix narrows a scan in two ways. A hash tag in it selects one slot. And the index of names
// lists the keys of a page, in the order in which the store would have returned them.

// cursorRange is a range of cursors. to is exclusive, and the range is empty unless from < to.
type cursorRange struct{ from, to uint64 }

// inSlot returns the part of the range that is in a slot, or all of it if slot is negative.
func (r cursorRange) inSlot(slot int) cursorRange {
	if slot < 0 {
		return r
	}
	return cursorRange{max(r.from, keys.Cursor(uint16(slot), 0)), min(r.to, keys.Cursor(uint16(slot)+1, 0))}
}

// withPrefix returns the part of the range that can hold keys with a prefix.
func (r cursorRange) withPrefix(prefix string) cursorRange {
	if slot, ok := keys.PrefixSlot([]byte(prefix)); ok {
		return r.inSlot(int(slot))
	}
	return r
}

func (r cursorRange) lastSlot() int {
	slot, _ := keys.ParseCursor(r.to - 1)
	return int(slot)
}

// prefixYield counts the records that a scan of the store has read for a prefix. A low yield starts
// the build of the index.
type prefixYield struct {
	prefix            string // empty if nothing is counted
	examined, matched int
}

func (y *prefixYield) count(p *keys.Parsed, db uint8) {
	if y.prefix == "" {
		return
	}
	if y.examined++; p.DB == db && hasPrefix(p.Name, y.prefix) {
		y.matched++
	}
}

func hasPrefix(name []byte, prefix string) bool {
	return len(name) >= len(prefix) && string(name[:len(prefix)]) == prefix
}

// list returns about w.wanted keys with a prefix from the start of a range. They include every key
// that exists, and may include some that have expired or that the transaction has deleted. If ok is
// false, the caller must read the store.
func (w *metaIter) list(prefix string, r cursorRange) (page names.Page, ok bool) {
	s := w.s
	if prefix == "" || r.from >= r.to || w.t != nil && w.t.set.Flushed() {
		return page, false
	}
	q := names.Query{DB: w.db, Prefix: prefix, From: r.from, To: r.to, Count: w.wanted}
	if first, _ := keys.ParseCursor(r.from); int(first) == r.lastSlot() {
		q.Keys = s.SlotCounts(first).Keys
	} else {
		q.Keys = s.counters.TotalKeys()
	}
	if q.Keys <= names.MinKeys {
		return page, false
	}
	if page, ok = s.names.List(q); !ok {
		w.yield.prefix = prefix
		return page, false
	}
	if w.t == nil {
		return page, true
	}
	w.t.dependOn(s.log.End())
	listed := len(page.Entries)
	for _, o := range w.t.set.All(w.t.set.Start()) {
		if o.Meta && o.Kind == writeset.OpSet {
			p, _ := keys.Parse(o.Key)
			if at := keys.Cursor(p.Slot, p.Hash); p.DB == w.db && r.from <= at && at < page.End && hasPrefix(p.Name, prefix) {
				page.Entries = append(page.Entries, names.NewEntry(p.Name))
			}
		}
	}
	if len(page.Entries) > listed {
		page.Entries = names.Sort(page.Entries)
	}
	return page, true
}

// satisfiedByName reports whether only the name of a listed key is needed, and it is known to be
// live. It sets the current slot.
func (w *metaIter) satisfiedByName(page *names.Page, e names.Entry, now int64) bool {
	// The earliest expiry time advances when expired keys are deleted, so check it first.
	w.p.Slot, _ = keys.ParseCursor(e.Cursor())
	return w.need == NeedExistence && !w.s.expiries.mayHaveExpired(w.p.Slot, now) && !page.Outdated(w.p.Slot) && !w.writes()
}

// find moves to the record of a listed key, and reports whether it exists.
func (w *metaIter) find(e names.Entry, now int64) bool {
	slot, _ := keys.ParseCursor(e.Cursor())
	hash := keys.Hash(e.Name)
	w.endHash, w.allLive = hash+1, !w.s.expiries.mayHaveExpired(slot, now)
	defer func() { w.endHash = 0 }()
	for ok := w.seek(slot, hash); ok; ok = w.next() {
		if bytes.Equal(w.p.Name, e.Name) {
			return true
		}
	}
	return false
}

// visitListed is visit for each key of a page.
func (w *metaIter) visitListed(page *names.Page, now int64, fn func(name []byte, r Record)) {
	for _, e := range page.Entries {
		w.pace()
		switch w.wanted--; {
		case w.match != nil && !w.match(e.Name):
		case w.satisfiedByName(page, e, now):
			fn(e.Name, Record{})
		case !w.find(e, now) || !w.visitLive(now, fn):
			w.wanted++
		}
		if w.err == nil && w.t != nil {
			w.err = w.t.Err()
		}
		if w.err != nil {
			return
		}
	}
}
