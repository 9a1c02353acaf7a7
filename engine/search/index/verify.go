package index

import (
	"errors"
	"fmt"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// To verify a slot, the follower refreshes all of its keys, and then the documents whose keys the
// scan did not return. Finding a slot's documents reads a column of each segment, so one pass
// verifies many slots together.

const (
	// passSlots is the number of slots in a pass over a large database. After a restart, the
	// current pass is repeated.
	passSlots = 512
	scanKeys  = 256
)

// pass is the verification of some slots.
type pass struct {
	slots *roaring.Bitmap
	// cursor is the position of the scan, or keys.CursorEnd. While bySlot is set, each call scans
	// one slot, to find the one that is corrupt.
	cursor uint64
	bySlot bool
	// unseen holds the documents that were live at the start, and whose keys the scan has not
	// returned.
	unseen  pinned
	pending []string // names to refresh
}

// markStale schedules the verification of slots that have been complete.
func (f *follower) markStale(ix *index, slots *roaring.Bitmap) {
	if ix.pass != nil && ix.pass.slots.Intersects(slots) {
		f.cancelPass(ix)
	}
	f.lock()
	ix.unverified.Or(slots)
	ix.stale.Or(slots)
	f.unlock()
	f.noteWrite(ix)
	f.flusher.unflushed.markDirty()
	f.scheduleVerification(ix)
}

func (f *follower) scheduleVerification(ix *index) {
	if !ix.verifying && !ix.unverified.IsEmpty() {
		ix.verifying, f.verifying = true, append(f.verifying, ix)
	}
}

func (f *follower) cancelPass(ix *index) {
	if ix.pass != nil {
		f.lock()
		defer f.unlock()
		ix.pass.unseen.release()
		ix.pass = nil
	}
}

// verifyNext continues the first index's pass. The indexes take turns between passes.
func (f *follower) verifyNext() (bool, error) {
	if len(f.verifying) == 0 || !f.flusher.mayVerify() {
		return false, nil
	}
	ix := f.verifying[0]
	_, err := f.verify(ix)
	if ix.pass == nil {
		f.verifying[0], f.verifying, ix.verifying = nil, f.verifying[1:], false
		if !ix.closed {
			f.scheduleVerification(ix)
		}
	}
	return true, err
}

// verify does one step of an index's verification.
func (f *follower) verify(ix *index) (did bool, err error) {
	if ix.closed || ix.unverified.IsEmpty() || !f.flusher.mayVerify() {
		return false, nil
	}
	if ix.pass == nil {
		if ix.pass, err = f.newPass(ix, f.nextSlots(ix)); err != nil {
			return false, err
		}
	}
	p := ix.pass
	more, err := f.fill(ix, p)
	if err == nil && len(p.pending) > 0 {
		var n int
		n, err = f.refresh(ix, p.pending)
		p.pending = p.pending[n:]
	}
	if err == nil && !more {
		f.finishPass(ix)
	}
	return true, err
}

// nextSlots chooses the slots of a pass. Stale slots come first, because queries wait for them.
func (f *follower) nextSlots(ix *index) *roaring.Bitmap {
	slots := ix.stale.Clone()
	if slots.IsEmpty() {
		slots = ix.unverified.Clone()
	}
	if end, err := slots.Select(passSlots); err == nil && f.store.DBCounts(ix.physical).Keys > f.m.o.smallDB {
		slots.RemoveRange(uint64(end), keys.Slots)
	}
	return slots
}

func (f *follower) newPass(ix *index, slots *roaring.Bitmap) (*pass, error) {
	p, set := &pass{slots: slots}, slotSetOf(slots)
	f.lock()
	ix.omitted.dropSlots(set) // the scan finds those that remain, and queries wait for it
	p.unseen = pin(ix.parts)
	f.unlock()
	for i := range p.unseen.parts {
		part := &p.unseen.parts[i]
		docs, err := part.Reader.InSlots(set.Has)
		if err != nil {
			return nil, segmentError(err)
		}
		docs.And(part.Live)
		part.Live = docs
	}
	return p, nil
}

// fill looks for more names to refresh, unless some are pending. It returns false once the pass is
// complete.
func (f *follower) fill(ix *index, p *pass) (more bool, err error) {
	if len(p.pending) > 0 {
		return true, nil
	}
	if p.cursor < keys.CursorEnd {
		began := time.Now()
		err := f.scan(ix, p)
		f.flusher.unflushed.work += time.Since(began)
		if err != nil || len(p.pending) > 0 || p.cursor < keys.CursorEnd {
			return true, err
		}
	}
	for _, part := range p.unseen.parts {
		if part.Live.IsEmpty() {
			continue
		}
		columns, last := part.Reader.Columns(), uint32(0)
		for it := part.Live.Iterator(); it.HasNext() && len(p.pending) < batchKeys; {
			last = it.Next()
			key, err := columns.Key(last)
			if err != nil {
				return false, segmentError(err)
			}
			p.pending = append(p.pending, string(key))
		}
		part.Live.RemoveRange(0, uint64(last)+1)
		return true, nil
	}
	return false, nil
}

// scan adds the next keys of the pass's slots to the pending names.
func (f *follower) scan(ix *index, p *pass) error {
	at, _ := keys.ParseCursor(p.cursor)
	it := p.slots.Iterator()
	if it.AdvanceIfNeeded(uint32(at)); !it.HasNext() {
		p.cursor = keys.CursorEnd
		return nil
	}
	slot, only := uint16(it.Next()), -1
	if p.cursor = max(p.cursor, keys.Cursor(slot, 0)); p.bySlot {
		only = int(slot)
	}
	covered := engine.ScanFilter{Match: ix.schema.Covers}
	next, err := f.store.ScanFiltered(f.txn(0), ix.physical, p.cursor, scanKeys, only, covered, func(key []byte, _ engine.Record) {
		if p.slots.Contains(uint32(keys.Slot(key))) {
			p.pending = append(p.pending, string(key))
		}
	})
	switch corrupt := errors.Is(err, engine.ErrCorrupt); {
	case corrupt && !p.bySlot:
		p.bySlot, p.pending = true, nil
		return nil
	case corrupt:
		f.m.o.Logger.Error("search: failed to read a slot; some of its keys are not indexed", "slot", slot, "index", ix.name.name, "err", err)
		f.lock()
		ix.failures.add("", fmt.Errorf("slot %d: %w", slot, err))
		ix.omitted.addSlot(slot)
		f.unlock()
		p.bySlot, p.cursor = false, keys.Cursor(slot+1, 0)
	case err != nil:
		return err
	case next != 0:
		p.cursor = next
	case p.bySlot:
		p.cursor = keys.Cursor(slot+1, 0)
	default:
		p.cursor = keys.CursorEnd
	}
	return p.markSeen()
}

func (p *pass) markSeen() error {
	for _, part := range p.unseen.parts {
		for i := 0; i < len(p.pending) && !part.Live.IsEmpty(); i++ {
			doc, _, found, err := part.Reader.Lookup([]byte(p.pending[i]))
			if err != nil {
				return segmentError(err)
			}
			if found {
				part.Live.Remove(doc)
			}
		}
	}
	return nil
}

func (f *follower) finishPass(ix *index) {
	slots := ix.pass.slots
	f.cancelPass(ix)
	f.lock()
	ix.unverified.AndNot(slots)
	ix.stale.AndNot(slots)
	f.unlock()
	f.flusher.unflushed.markDirty()
	if ix.unverified.IsEmpty() && ix.previous != nil {
		f.closeIndex(ix.previous)
	}
}
