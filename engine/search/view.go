package search

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/segment"
	"github.com/cairndb/cairn/engine/wake"
)

// parts are the segments that a query runs on.
type parts []segment.Part

// errBuilding is the timeout of a query that has waited for the index to be built.
var errBuilding = fmt.Errorf("%w: the index is still being built; wait until FT.INFO reports indexing 0, or raise TIMEOUT", ErrTimeout)

// maxSnapshots limits the attempts of a query whose snapshot is lost.
const maxSnapshots = 4

// openView sets x.parts to the current state of the requested slots: it masks expired keys, and
// replaces the documents that differ in the index. It calls prepare once x.schema is set, which may
// set x.parsed and x.loader, and returns the argument of index.Manager.ViewFields.
func (x *run) openView(ctx context.Context, prepare func() (fields int, err error)) error {
	const retry = 50 * time.Millisecond
	for snapshots := 1; ; x.closeView() {
		switch err := x.tryOpenView(ctx, prepare); {
		case errors.Is(err, errRedefined):
		case errors.Is(err, ErrSnapshot) && snapshots < maxSnapshots:
			snapshots, x.retried = snapshots+1, true
		case errors.Is(err, errExpiredFields):
			x.closeView()
			if err := wake.Sleep(ctx, retry); err != nil {
				return err
			}
		default:
			x.lap(&x.profile.Waiting)
			return err
		}
	}
}

// closeView releases everything that openView and the query have acquired. It is idempotent.
func (x *run) closeView() {
	x.closeSnapshot()
	x.endTurn()
	x.memory.Release()
	if x.view != nil {
		x.view.Release()
	}
	x.view, x.partial = nil, false
}

var (
	// errExpiredFields means that a query must wait until more expired fields have been deleted.
	errExpiredFields = errors.New("too many keys have expired fields")
	errRedefined     = errors.New("the definition has changed")
)

func (x *run) tryOpenView(ctx context.Context, prepare func() (fields int, err error)) error {
	if err := x.define(); err != nil {
		return err
	}
	x.lap(&x.profile.Waiting)
	fields, err := prepare()
	if err != nil {
		return err
	}
	x.lap(&x.profile.Parsing)
	stale, err := x.acquireView(ctx, fields)
	switch {
	case err != nil:
		return err
	case x.view.Schema != x.schema || x.view.Entry.Version != x.entry.Version:
		return errRedefined
	}
	if err = x.correctView(ctx, stale); err != nil {
		return err
	}
	if len(x.q.Exclude) > 0 {
		if x.parts, err = x.parts.without(ctx, x.q.Exclude); err != nil {
			return err
		}
	}
	if x.q.OnView != nil {
		return x.q.OnView(x.parts.keysIn)
	}
	return nil
}

// acquireView sets x.view, and returns the keys whose documents may differ from the state that the
// query reads.
func (x *run) acquireView(ctx context.Context, fields int) (stale [][]byte, err error) {
	indexes := x.shard.indexes
	if !x.ownTxn {
		x.view, stale, err = indexes.ViewLocked(x.txn, x.q.DB, x.q.Index, fields)
		return stale, err
	}
	if err = x.awaitBuilt(ctx, fields); err != nil {
		return nil, err
	}
	if x.schema.On != schema.OnSeries { // a label query checks each series as it reads it
		x.openSnapshot()
	}
	if x.view, err = indexes.ViewFields(ctx, x.q.DB, x.q.Index, fields); err != nil {
		return nil, err
	}
	stale, err = x.snapshot.changed()
	x.snapshot.enter(matching)
	return stale, err
}

func (x *run) awaitBuilt(ctx context.Context, fields int) (err error) {
	indexes := x.shard.indexes
	if indexes.Built(x.q.DB, x.q.Index, fields) {
		return nil
	}
	wait := func() error { return indexes.AwaitBuilt(ctx, x.q.DB, x.q.Index, fields) }
	if x.q.Pause != nil {
		err = x.q.Pause(wait)
	} else {
		err = wait()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return errBuilding
	}
	return err
}

// correctView sets x.parts to the view, with the stale and the expired keys corrected.
func (x *run) correctView(ctx context.Context, stale [][]byte) (err error) {
	x.barrier, x.parts = x.view.Barrier, x.view.Parts
	if x.q.Slots != nil {
		if x.parts, err = x.view.Masked(x.q.Slots); err != nil {
			return err
		}
	}
	expired, withExpiredFields := x.view.Expired()
	handled := slices.Concat(stale, expired, withExpiredFields)
	if err = x.checkOmitted(handled); err != nil || len(handled) == 0 {
		return err
	}
	expired = index.Exclude(slices.Clone(expired), stale) // they may have expired only in a later state
	stale = slices.Concat(stale, withExpiredFields)
	if !x.ownTxn {
		// Expiry follows the transaction's clock, which does not advance.
		stale, expired = append(stale, expired...), nil
	}
	current, changed, err := x.indexCurrent(ctx, stale)
	if err != nil {
		return err
	}
	if x.parts, err = x.parts.without(ctx, slices.Concat(changed, expired)); err != nil {
		return err
	}
	if !current.Live.IsEmpty() {
		x.parts = append(x.parts, current)
	}
	return nil
}

// has reports whether the live document of a key was made from the given state.
func (ps parts) has(name []byte, state *stored) (bool, error) {
	for _, p := range ps {
		doc, fingerprint, ok, err := p.Reader.Lookup(name)
		if err != nil || ok && p.Live.Contains(doc) {
			return err == nil && state.has(fingerprint), err
		}
	}
	return false, nil
}

// keysIn is a KeyLister.
func (ps parts) keysIn(slots *index.SlotSet, limit int) (names [][]byte, ok bool, err error) {
	for _, p := range ps {
		docs, err := p.Reader.InSlots(slots.Has)
		if err != nil {
			return nil, false, err
		}
		if docs = roaring.And(docs, p.Live); len(names)+int(docs.GetCardinality()) > limit {
			return nil, false, nil
		}
		columns := p.Reader.Columns()
		for it := docs.Iterator(); it.HasNext(); {
			key, err := columns.Key(it.Next())
			if err != nil {
				return nil, false, err
			}
			names = append(names, bytes.Clone(key))
		}
	}
	return names, true, nil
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

// The temporary segment of a query takes only matching documents once it has reached
// 1/unfilteredShare of the query's memory. At 1/temporaryShare, the query waits if it can.
const unfilteredShare, temporaryShare = 4, 2

// indexCurrent indexes the keys as the query reads them into a temporary segment. It skips those
// whose documents are up to date, and returns the names of the others.
func (x *run) indexCurrent(ctx context.Context, names [][]byte) (current segment.Part, changed [][]byte, err error) {
	mem, live := segment.NewMemory(x.schema), roaring.New()
	exceeds := func(share int64) bool { return x.limits.MaxBytes > 0 && int64(mem.Bytes()) > x.limits.MaxBytes/share }
	seen := make(map[string]bool, len(names))
	for _, name := range names {
		if seen[string(name)] || !x.inRequestedSlots(name) || !x.schema.Covers(name) {
			continue
		}
		seen[string(name)] = true
		d, same, err := x.currentDocument(ctx, name)
		if err != nil {
			return current, nil, err
		}
		if !same {
			changed = append(changed, name)
		}
		needed := d != nil
		if needed && x.parsed != nil && exceeds(unfilteredShare) && !x.parsed.Undecided(d) {
			if needed, err = plan.Evaluate(ctx, x.parsed, d, &x.memory); err != nil {
				return current, nil, err
			}
		}
		if !needed {
			continue
		}
		if x.ownTxn && exceeds(temporaryShare) {
			return current, nil, errExpiredFields
		}
		before := mem.Bytes()
		live.Add(mem.Add(d, keys.Slot(name)))
		if err := x.memory.Charge(int64(mem.Bytes() - before)); err != nil {
			return current, nil, fmt.Errorf("too many keys are not indexed yet: %w", err)
		}
	}
	return segment.Part{Reader: mem.Snapshot(), Live: live}, changed, nil
}

// currentDocument analyzes the current state of a key, unless the view has the same state. d is nil
// if the index would exclude the key.
func (x *run) currentDocument(ctx context.Context, name []byte) (d *schema.Document, same bool, err error) {
	if err = ctx.Err(); err != nil {
		return nil, false, err
	}
	doc, err := x.read(name, nil)
	if err == nil {
		same, err = x.parts.has(name, &doc)
	}
	if err != nil || same && !(x.usesShapes && x.schema.MayExceedShapeLimit(doc.raw)) {
		return nil, same, err
	}
	if d, err = x.analyze(name, doc); d != nil && errors.Is(d.Failure, schema.ErrShapeLimit) {
		err = x.omitKey(name, d.Failure)
	}
	return d, false, err
}

// inRequestedSlots reports whether the key is in the requested slots.
func (x *run) inRequestedSlots(name []byte) bool {
	return x.q.Slots == nil || x.q.Slots.Has(keys.Slot(name))
}
