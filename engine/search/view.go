package search

import (
	"context"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search/segment"
)

// parts are the segments that a query runs on.
type parts []segment.Part

// openView sets x.parts to the current state of the requested slots: it masks expired keys, and
// replaces the documents that are out of date in the index.
func (x *run) openView(ctx context.Context) (err error) {
	var stale [][]byte
	if x.ownTxn {
		x.view, err = x.shard.indexes.View(ctx, x.q.DB, x.q.Index)
	} else {
		x.view, stale, err = x.shard.indexes.ViewLocked(x.txn, x.q.DB, x.q.Index)
	}
	if err != nil {
		return err
	}
	if err = x.define(&x.view.Entry, x.view.Schema); err != nil {
		return err
	}
	x.barrier, x.parts = x.view.Barrier, x.view.Parts
	if x.q.Slots != nil {
		if x.parts, err = x.view.Masked(x.q.Slots); err != nil {
			return err
		}
	}
	expired, withExpiredFields := x.view.Expired()
	if len(stale)+len(expired)+len(withExpiredFields) == 0 {
		return nil
	}
	stale = slices.Concat(stale, withExpiredFields)
	if !x.ownTxn {
		// Expiry follows the transaction's clock, which does not advance.
		stale, expired = append(stale, expired...), nil
	}
	if x.parts, err = x.parts.without(ctx, slices.Concat(stale, expired)); err != nil {
		return err
	}
	return x.addCurrent(ctx, stale)
}

// without returns a copy of ps in which the keys are dead.
func (ps parts) without(ctx context.Context, names [][]byte) (parts, error) {
	ps = slices.Clone(ps)
	for i := range ps {
		p, dead := &ps[i], roaring.New()
		for _, name := range names {
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			doc, _, ok, err := p.Reader.Lookup(name)
			if err != nil {
				return nil, err
			}
			if ok {
				dead.Add(doc)
			}
		}
		if dead.Intersects(p.Live) {
			p.Live = roaring.AndNot(p.Live, dead)
		}
	}
	return ps, nil
}

// addCurrent indexes the current state of keys into a temporary segment.
func (x *run) addCurrent(ctx context.Context, names [][]byte) error {
	mem, live := segment.NewMemory(x.schema), roaring.New()
	seen := make(map[string]bool, len(names))
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return err
		}
		if seen[string(name)] || !x.inRequestedSlots(name) || !x.schema.Covers(name) {
			continue
		}
		seen[string(name)] = true
		doc, err := x.read(name, nil)
		if err != nil {
			return err
		}
		d, err := x.analyze(name, doc)
		if err != nil {
			return err
		}
		before := mem.Bytes()
		if d != nil {
			live.Add(mem.Add(d, keys.Slot(name)))
		}
		if err := x.memory.Charge(int64(mem.Bytes() - before)); err != nil {
			return fmt.Errorf("too many keys are not indexed yet: %w", err)
		}
	}
	if !live.IsEmpty() {
		x.parts = append(x.parts, segment.Part{Reader: mem.Snapshot(), Live: live})
	}
	return nil
}

// inRequestedSlots reports whether the key is in the requested slots.
func (x *run) inRequestedSlots(name []byte) bool {
	return x.q.Slots == nil || x.q.Slots.Has(keys.Slot(name))
}
