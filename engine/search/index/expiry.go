package index

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/segment"
	"github.com/cairndb/cairn/engine/wake"
)

// An index keeps the document of an expired key until the key is deleted, so a view must list the
// expired keys. The store lists those of a whole database, which an index avoids while none of its
// own keys can have expired.

// expiryRange bounds the expiry times of some keys and their fields, in Unix milliseconds. The zero
// value is empty.
type expiryRange struct{ first, last int64 }

// anyExpiry is the range of keys whose expiry times are unknown.
var anyExpiry = expiryRange{1, math.MaxInt64}

func (r *expiryRange) add(o expiryRange) {
	if o.first != 0 {
		r.first, r.last = min(cmp.Or(r.first, o.first), o.first), max(r.last, o.last)
	}
}

// due reports whether a key or field may have expired.
func (r expiryRange) due(now int64) bool { return r.first != 0 && r.first < now }

// expiryOf returns the range of one key. t must hold the lock of its slot.
func expiryOf(t *engine.Txn, k engine.Key) (r expiryRange) {
	rec, _, _ := t.Get(k) // reading the key's values reports the error
	if rec.ExpireAt != 0 {
		r.add(expiryRange{max(rec.ExpireAt, 1), rec.ExpireAt})
	}
	if rec.FieldExpireAt != 0 { // only a lower bound
		r.add(expiryRange{max(rec.FieldExpireAt, 1), math.MaxInt64})
	}
	return r
}

// noteExpiries extends the range of an index, before the documents of the keys are added.
func (f *follower) noteExpiries(ix *index, differences []difference) {
	var r expiryRange
	for i := range differences {
		r.add(differences[i].expiry)
	}
	if r.first != 0 {
		f.lock()
		defer f.unlock()
		ix.expiry.add(r)
		ix.expiryNotes++
	}
}

// now returns the time of the store's clock.
func (m *Manager) now() int64 {
	t := m.clocks.Get().(*engine.Txn)
	defer m.clocks.Put(t)
	t.SetNow(0)
	return t.Now()
}

// expiredKeys lists expired keys, and keys with expired fields.
type expiredKeys struct{ keys, fields [][]byte }

// findExpired lists the expired keys that d covers. ok is false if they exceed their share of
// memory. If mask is not nil, it receives the expired keys instead of found.keys.
func (m *Manager) findExpired(ctx context.Context, t *engine.Txn, d *definition, mask *expiredDocs) (found expiredKeys, ok bool, err error) {
	left := max(m.share(expiredShare), cmp.Or(m.o.minExpiredBytes, 1<<20))
	var maskErr error
	err = m.store.DueKeys(ctx, t, d.DB, func(key []byte, field bool) bool {
		switch {
		case !d.schema.Covers(key):
			return true
		case field:
			found.fields = append(found.fields, bytes.Clone(key))
		case mask != nil:
			maskErr = cmp.Or(mask.add(key), context.Cause(ctx))
			return maskErr == nil
		default:
			found.keys = append(found.keys, bytes.Clone(key))
		}
		left -= len(key) + 24
		return left >= 0
	})
	found.fields = Exclude(found.fields, found.keys)
	return found, left >= 0, cmp.Or(err, maskErr)
}

// peekExpiry reports whether a key may have expired, as far as the follower has read the log.
func (r *request) peekExpiry() bool {
	m := r.m
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.peeked = m.usable(r.d); r.peeked == nil {
		return false
	}
	r.notes = r.peeked.expiryNotes
	return r.peeked.expiry.due(r.now)
}

// checkExpiry reports whether the request may use an index that has reached its target. The caller
// must hold Manager.mu.
func (r *request) checkExpiry(ix *index) bool {
	if !r.listsExpired {
		r.listsExpired = ix.expiry.due(r.now)
		return !r.listsExpired
	}
	if r.noneExpired && ix == r.peeked && ix.expiryNotes == r.notes && ix.expiry.last < r.now {
		ix.expiry = expiryRange{} // all of its keys have been deleted, or no longer expire
	}
	return true
}

// awaitUnexpired is like await, but first lists the expired keys. A key that is deleted before it
// is listed is then also absent from the view.
func (r *request) awaitUnexpired(ctx context.Context) (*View, error) {
	importing := len(r.m.store.Importing()) > 0 // the list may omit the keys of such slots
	found, ok, err := r.m.findExpired(ctx, nil, r.d, nil)
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return r.awaitMasked(ctx)
	}
	r.noneExpired = !importing && len(found.keys)+len(found.fields) == 0
	v, err := r.await(ctx)
	if v != nil {
		v.expired = found
	}
	return v, err
}

// awaitMasked is like awaitUnexpired, for more keys than a list may hold. It cannot wait for their
// deletion, which a replica or a paused primary does not perform, so it marks their documents in
// an earlier view.
func (r *request) awaitMasked(ctx context.Context) (*View, error) {
	const retry = 20 * time.Millisecond
	earlier, err := r.await(ctx)
	if earlier == nil {
		return nil, err
	}
	defer earlier.Release()
	mask := &expiredDocs{view: earlier, docs: make([]roaring.Bitmap, len(earlier.Parts))}
	found, ok, err := r.m.findExpired(ctx, nil, r.d, mask)
	switch {
	case err != nil:
		return nil, err
	case !ok: // too many expired fields
		return nil, wake.Sleep(ctx, retry)
	}
	v, err := r.await(ctx)
	if v == nil {
		return nil, err
	}
	if v.expired = found; !mask.apply(v) {
		v.Release()
		return nil, nil
	}
	return v, nil
}

// expiredDocs holds the documents of expired keys in each part of a view.
type expiredDocs struct {
	view *View
	docs []roaring.Bitmap
}

func (e *expiredDocs) add(key []byte) error {
	for i, p := range e.view.Parts {
		doc, _, found, err := p.Reader.Lookup(key)
		if err != nil {
			return err
		}
		if found && p.Live.Contains(doc) {
			e.docs[i].Add(doc)
			break
		}
	}
	return nil
}

// apply removes the documents from a later view. It fails if a flush or merge has renumbered them.
func (e *expiredDocs) apply(v *View) bool {
	if v.index != e.view.index {
		return false
	}
	parts := slices.Clone(v.Parts)
	for i, owner := range v.pins.owners {
		if j := slices.Index(e.view.pins.owners, owner); j >= 0 {
			parts[i] = segment.Part{Reader: parts[i].Reader, Live: roaring.AndNot(parts[i].Live, &e.docs[j])}
		} else if owner.memory == nil {
			return false
		}
	}
	v.Parts = parts
	return true
}

// Exclude removes the names in others from names, in place.
func Exclude(names, others [][]byte) [][]byte {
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
