package index

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/segment"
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
	// Omitted lists the valid keys that Parts lacks.
	Omitted []Omission
	// Indexing is set if Parts lacks the fields that FT.ALTER has added. Only in the view of Info, it
	// may also lack documents.
	Indexing bool

	m       *Manager
	index   *index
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

// backfillWait is how long a backfill of any size is awaited by requests that can do without it,
// measured from its start.
const backfillWait = time.Second

// AllFields is the number of fields for a query that may use any of them.
const AllFields = math.MaxInt

// View waits until an index is complete and reflects all writes that were acknowledged before the
// call, and returns its state. It follows an alias. The caller must hold no lock of the store.
func (m *Manager) View(ctx context.Context, db int, key string) (*View, error) {
	return m.ViewFields(ctx, db, key, AllFields)
}

// ViewFields is like View, for a query that uses only a number of fields at the start of the schema.
// It need not wait for those that FT.ALTER has added.
func (m *Manager) ViewFields(ctx context.Context, db int, key string, fields int) (*View, error) {
	return m.view(ctx, name{db, key}, fields, false, nil)
}

// Built reports whether ViewFields would return without a long wait for unverified slots.
func (m *Manager) Built(db int, key string, fields int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.builtLocked(name{db, key}, fields)
}

// AwaitBuilt waits until Built is true.
func (m *Manager) AwaitBuilt(ctx context.Context, db int, key string, fields int) error {
	return m.await(ctx, func() bool { return m.builtLocked(name{db, key}, fields) })
}

func (m *Manager) builtLocked(n name, fields int) bool {
	d := m.catalog.resolve(n)
	if d == nil {
		return true
	}
	ix := m.usable(d)
	if ix == nil {
		return false
	}
	built := ix.unverified.IsEmpty() || m.mayUsePrevious(ix, fields)
	if !built {
		m.awaited[ix] = struct{}{}
	}
	return built
}

// view implements View. If boundedWait is set, it waits for verification only briefly. If inspect
// is not nil, it is called under mu with the index of the definition.
func (m *Manager) view(ctx context.Context, n name, fields int, boundedWait bool, inspect func(*index)) (v *View, err error) {
	var verifyDeadline time.Time
	if boundedWait {
		verifyDeadline = time.Now().Add(backfillWait)
	}
	// If an import ends or a key expires after these two calls, that event is either in the log
	// before the view's target or concurrent with the query.
	importing, now := m.store.Importing(), m.now()
	for listExpired := false; v == nil; {
		r := request{m: m, name: n, d: m.catalog.resolve(n), fields: fields, verifyDeadline: verifyDeadline, inspect: inspect, now: now}
		if r.d == nil {
			return nil, ErrNoIndex
		}
		if r.listsExpired = r.peekExpiry() || listExpired; r.listsExpired {
			v, err = r.awaitUnexpired(ctx)
		} else {
			v, err = r.await(ctx)
		}
		if err != nil {
			return nil, err
		}
		listExpired = r.listsExpired
	}
	if err := v.hide(importing); err != nil {
		v.Release()
		return nil, err
	}
	return v, nil
}

// request is a view that is being waited for.
type request struct {
	m              *Manager
	name           name
	d              *definition
	fields         int // see ViewFields
	target         engine.Offset
	verifyDeadline time.Time // when to stop waiting for verification, or zero
	inspect        func(*index)
	view           *View

	now          int64 // when the query started, in Unix milliseconds
	listsExpired bool  // the view needs a list of expired keys
	noneExpired  bool  // that list is empty
	// peeked is the index, and notes its expiryNotes, before the list was made.
	peeked *index
	notes  uint64
}

// await returns a view that includes all published writes, or nil if the caller must start again.
func (r *request) await(ctx context.Context) (*View, error) {
	r.target, r.view = r.m.store.Published(), nil
	err := r.m.await(ctx, r.ready)
	return r.view, err
}

// ready reports whether the wait is over. It returns true without a view if the definition has
// changed, or if expired keys must be listed first. The caller must hold Manager.mu.
func (r *request) ready() bool {
	m := r.m
	if m.catalog.resolve(r.name) != r.d {
		return true
	}
	ix := m.usable(r.d)
	if ix == nil || ix.incarnation != r.d.incarnation {
		return false
	}
	use, verified := ix, true
	if !ix.unverified.IsEmpty() {
		awaitBackfill := time.Since(ix.created) < backfillWait || m.store.DBCounts(ix.physical).Keys <= m.o.smallDB
		if !awaitBackfill && m.mayUsePrevious(ix, r.fields) {
			use = ix.previous
		}
		mayBePartial := !r.verifyDeadline.IsZero() && (!awaitBackfill && use.stale.IsEmpty() || !time.Now().Before(r.verifyDeadline))
		verified = use.unverified.IsEmpty() || mayBePartial
	}
	if !verified || m.position < r.target || !use.passed(r.target) {
		m.awaited[use] = struct{}{}
		return false
	}
	if !r.checkExpiry(use) {
		return true
	}
	r.view = m.newView(r.d, use.parts)
	r.view.index, r.view.Omitted, r.view.Indexing = use, use.omitted.list(), !ix.unverified.IsEmpty()
	if r.inspect != nil {
		r.inspect(ix)
	}
	return true
}

// mayUsePrevious reports whether the generation before FT.ALTER may serve a query of some fields. If
// the new one is stale, it may already have been reported as built. The old one then shows an
// earlier state, which only a replica may return. After an upgrade, both can have the same
// definition, and the old one is then as good. The caller must hold mu.
func (m *Manager) mayUsePrevious(ix *index, fields int) bool {
	old := ix.previous
	suffices := old != nil && old.unverified.IsEmpty() && min(fields, len(ix.schema.Fields)) <= len(old.schema.Fields)
	return suffices && (ix.stale.IsEmpty() || m.store.Following() || slices.Equal(ix.args, old.args))
}

// Backfilling reports whether an index has unverified slots, or has not been opened yet.
func (m *Manager) Backfilling(db int, key string) bool {
	d := m.catalog.resolve(name{db, key})
	if d == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	ix := m.usable(d)
	return ix == nil || !ix.unverified.IsEmpty()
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
