package index

import (
	"bytes"
	"context"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/segment"
	"github.com/cairndb/cairn/engine/wake"
)

// View is an immutable state of an index. It must be released.
type View struct {
	Entry  Entry
	Schema *schema.Schema
	// Parts has at most one live document for each key. It excludes slots that are being imported,
	// but includes the keys that Expired returns. It must not be modified.
	Parts []segment.Part
	// Barrier is the log offset on which the view depends. A reply must wait for it.
	Barrier engine.Offset
	// Indexing is set during a backfill. Parts then lacks documents, or the fields that FT.ALTER has
	// added.
	Indexing bool

	m       *Manager
	pins    pinned
	expired expiredKeys
}

// Release allows the view's segments to be removed. It is idempotent.
func (v *View) Release() {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	v.pins.release()
}

// Expired returns two lists of covered keys, as of when the view was requested. keys lists those
// that had expired but were not yet deleted; the caller must mask them. fields lists the other keys
// that had an expired field that was not yet deleted; the caller must evaluate them directly.
func (v *View) Expired() (keys, fields [][]byte) { return v.expired.keys, v.expired.fields }

// backfillWait is how long queries wait for a backfill of any size, measured from its start.
const backfillWait = time.Second

// View waits until an index reflects all writes that were acknowledged before the call, and returns
// its state. It follows an alias. The caller must hold no lock of the store.
func (m *Manager) View(ctx context.Context, db int, key string) (*View, error) {
	return m.view(ctx, name{db, key}, false, nil)
}

// view implements View. If boundedWait is set, it waits for verification only briefly. If inspect
// is not nil, it is called under mu with the index of the definition.
func (m *Manager) view(ctx context.Context, n name, boundedWait bool, inspect func(*index)) (*View, error) {
	for {
		d := m.catalog.resolve(n)
		if d == nil {
			return nil, ErrNoIndex
		}
		// If an import ends or a key expires after the next two calls, that event is either in the
		// log after target or concurrent with the query.
		importing := m.store.Importing()
		expired, err := m.awaitExpired(ctx, d)
		if err != nil {
			return nil, err
		}
		r := request{m: m, name: n, d: d, target: m.store.Published(), inspect: inspect}
		if boundedWait {
			r.verifyDeadline = time.Now().Add(backfillWait)
		}
		if err := m.await(ctx, r.ready); err != nil {
			return nil, err
		}
		if v := r.view; v != nil {
			v.expired = expired
			if err := v.hide(importing); err != nil {
				v.Release()
				return nil, err
			}
			return v, nil
		}
	}
}

// request is a view that is being waited for.
type request struct {
	m              *Manager
	name           name
	d              *definition
	target         engine.Offset
	verifyDeadline time.Time // when to stop waiting for verification, or zero
	inspect        func(*index)
	view           *View
}

// ready reports whether the wait is over. It returns true without a view if the definition has
// changed. The caller must hold Manager.mu.
func (r *request) ready() bool {
	m := r.m
	if m.catalog.resolve(r.name) != r.d {
		return true
	}
	ix := m.usable(r.d)
	if ix == nil {
		return false
	}
	use, verified := ix, true
	if !ix.unverified.IsEmpty() {
		awaitBackfill := time.Since(ix.created) < backfillWait || m.store.DBCounts(ix.physical).Keys <= m.o.smallDB
		if !awaitBackfill && ix.previous != nil {
			use = ix.previous
		}
		verified = !awaitBackfill && use.stale.IsEmpty() || !r.verifyDeadline.IsZero() && !time.Now().Before(r.verifyDeadline)
	}
	if !verified || m.position < r.target || !use.passed(r.target) {
		m.awaited[use] = struct{}{}
		return false
	}
	r.view = m.newView(r.d, use.parts)
	r.view.Indexing = !ix.unverified.IsEmpty()
	if r.inspect != nil {
		r.inspect(ix)
	}
	return true
}

// usable returns the index of a definition, or nil if it is not loaded or is about to be rebuilt.
// The caller must hold mu.
func (m *Manager) usable(d *definition) *index {
	if m.db != nil && m.db.Corrupted() && !m.resources.ReadOnly {
		return nil
	}
	return m.indexes[d.id]
}

// newView returns a view of the current state of an index. The caller must hold mu.
func (m *Manager) newView(d *definition, parts []*part) *View {
	v := &View{Entry: d.Entry, Schema: d.schema, Barrier: m.store.End(), m: m, pins: pin(parts)}
	v.Parts = v.pins.parts
	return v
}

// expiredKeys lists expired keys, and keys with expired fields.
type expiredKeys struct{ keys, fields [][]byte }

// findExpired lists the expired keys that d covers. ok is false if they exceed their share of
// memory.
func (m *Manager) findExpired(ctx context.Context, t *engine.Txn, d *definition) (found expiredKeys, ok bool, err error) {
	left := max(m.share(expiredShare), 1<<20)
	err = m.store.DueKeys(ctx, t, d.DB, func(key []byte, field bool) bool {
		switch {
		case !d.schema.Covers(key):
			return true
		case field:
			found.fields = append(found.fields, bytes.Clone(key))
		default:
			found.keys = append(found.keys, bytes.Clone(key))
		}
		left -= len(key) + 24
		return left >= 0
	})
	found.fields = exclude(found.fields, found.keys)
	return found, left >= 0, err
}

// awaitExpired waits while there are too many expired keys for the view to list.
func (m *Manager) awaitExpired(ctx context.Context, d *definition) (expiredKeys, error) {
	const retry = 20 * time.Millisecond
	for {
		found, ok, err := m.findExpired(ctx, nil, d)
		if ok || err != nil {
			return found, err
		}
		if err := wake.Sleep(ctx, retry); err != nil {
			return expiredKeys{}, err
		}
	}
}

// exclude removes the names in others from names.
func exclude(names, others [][]byte) [][]byte {
	if len(names) == 0 || len(others) == 0 {
		return names
	}
	set := make(map[string]bool, len(others))
	for _, key := range others {
		set[string(key)] = true
	}
	rest := names[:0]
	for _, key := range names {
		if !set[string(key)] {
			rest = append(rest, key)
		}
	}
	return rest
}

// mask is a segment's cached result for one set of slots.
type mask struct {
	slots   *SlotSet // interned
	docs    uint32
	outside *roaring.Bitmap // the documents in other slots
	// masked holds the documents of live that are not in outside.
	live, masked *roaring.Bitmap
}

// bytes returns the memory size of the mask. It includes live, which the mask keeps in memory after
// the segment has replaced it.
func (m *mask) bytes() int64 {
	const overhead = 256
	bytes := overhead + m.outside.GetSizeInBytes() + m.live.GetSizeInBytes()
	if m.masked != m.live {
		bytes += m.masked.GetSizeInBytes()
	}
	return int64(bytes)
}

// The uses of part.masks.
const (
	hiddenMask = iota
	queryMask
)

// Masked returns Parts, restricted to the documents in the given slots. If slots is nil, it returns
// Parts unchanged. The result is cached, and must not be modified.
func (v *View) Masked(slots *SlotSet) ([]segment.Part, error) {
	if slots == nil || slots.Len() == len(slots)*64 {
		return v.Parts, nil
	}
	return v.mask(queryMask, slots)
}

// hide removes the documents of some slots from Parts.
func (v *View) hide(slots []uint16) (err error) {
	if len(slots) == 0 {
		return nil
	}
	visible := AllSlots()
	for _, slot := range slots {
		visible.Remove(slot)
	}
	v.Parts, err = v.mask(hiddenMask, visible)
	return err
}

func (v *View) mask(use int, slots *SlotSet) ([]segment.Part, error) {
	slots = v.m.intern(use, slots)
	parts := make([]segment.Part, len(v.Parts))
	for i, p := range v.Parts {
		cache := &v.pins.owners[i].masks[use]
		next := mask{slots: slots, docs: p.Reader.Docs(), live: p.Live, masked: p.Live}
		old, _ := v.m.cache.Get(cache).(*mask)
		if old != nil && old.slots == slots && old.docs == next.docs {
			if next.outside = old.outside; old.live == p.Live {
				parts[i] = segment.Part{Reader: p.Reader, Live: old.masked}
				continue
			}
		}
		if next.outside == nil {
			var err error
			if next.outside, err = p.Reader.InSlots(func(slot uint16) bool { return !slots.Has(slot) }); err != nil {
				return nil, err
			}
		}
		if p.Live.Intersects(next.outside) {
			next.masked = roaring.AndNot(p.Live, next.outside)
		}
		v.m.cache.Put(cache, &next, next.bytes())
		parts[i] = segment.Part{Reader: p.Reader, Live: next.masked}
	}
	return parts, nil
}

// intern returns an immutable copy of slots, and returns the same copy for consecutive calls with
// equal sets.
func (m *Manager) intern(use int, slots *SlotSet) *SlotSet {
	if last := m.lastSlots[use].Load(); last != nil && *last == *slots {
		return last
	}
	interned := *slots
	m.lastSlots[use].Store(&interned)
	return &interned
}
