package engine

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/counters"
	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/recordcache"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// publish applies a batch to all in-memory state. The locks of its slots and the publish lock are
// held until all parts are done, so no reader sees part of a transaction.
func (a *applier) publish(batch []logrecord.Record) error {
	s, first := a.s, &batch[0]
	if first.Kind == wal.KindFlushAll {
		s.resetMemoryState()
		for db := range s.o.Databases {
			s.hooks.modified(s.DB(db), nil)
		}
	}
	if len(first.Drops) > 0 {
		a.resetSlotState(first.Drops)
		s.hooks.slotsChanged(first.Drops...)
	}
	if err := a.runParts(batch); err != nil {
		return err
	}
	if first.World {
		s.worldOffset = first.End
		s.noteMapping(first.End)
	}
	published := s.published.Load()
	for i := range batch {
		if r := &batch[i]; r.Kind != wal.KindTerm {
			if err := a.notifyReplicated(r); err != nil {
				return err
			}
			published = r.End
		}
	}
	s.published.Store(published)
	return nil
}

// runParts applies the operations of a batch.
func (a *applier) runParts(batch []logrecord.Record) error {
	n := 1
	if first := &batch[0]; !first.Barrier && first.Index != nil {
		n = a.partsFor(batch)
	}
	err := inParallel(n, func(i int) error { return a.parts[i].run(a, batch, slotPart{uint16(i), uint16(n - 1)}) })
	if err != nil {
		return err
	}
	var counted [maxApplyParts][]counters.Stored
	for i := range n {
		counted[i] = a.parts[i].counted
	}
	a.s.counters.LoadAll(counted[:n])
	if err := a.recordNames(batch, a.parts[:n]); err != nil {
		return err
	}
	// A scan skips a slot whose counters are empty, so IsImporting must hold until now.
	for i := range n {
		for _, slot := range a.parts[i].imported {
			a.s.setImport(slot, a.s.slots[slot].importing)
		}
	}
	return nil
}

// applyPart applies the operations on some of a batch's slots, in log order.
type applyPart struct {
	a *applier
	w recordcache.Writer
	// pending holds a few operations, so that their CPU cache misses overlap.
	pending  []replicatedOp
	counted  []counters.Stored // the new counters
	imported []uint16          // the slots whose import has ended
	_        [64]byte          // keeps the parts in separate cache lines
}

type replicatedOp struct {
	kind       pebble.InternalKeyKind
	key, value []byte
	hash       uint64 // set for a meta record
}

func (p *applyPart) run(a *applier, batch []logrecord.Record, slots slotPart) error {
	s := a.s
	p.a, p.w, p.counted, p.imported = a, s.records.NewWriter(), p.counted[:0], p.imported[:0]
	defer p.w.End()
	for i := range batch {
		r := &batch[i]
		for _, slot := range r.Slots {
			if slots.has(slot) {
				s.slots[slot].offset = r.End
				s.derived.Drop(slot)
			}
		}
		if err := p.addRecord(r, slots); err != nil {
			return err
		}
	}
	return p.flush()
}

func (p *applyPart) addRecord(r *logrecord.Record, slots slotPart) error {
	if slots == (slotPart{}) { // the store's own records have no index
		return r.Each(p.add)
	}
	for _, ref := range r.Index {
		if !slots.has(ref.Slot) {
			continue
		}
		if err := p.add(r.Op(ref)); err != nil {
			return err
		}
	}
	return nil
}

func (p *applyPart) add(kind pebble.InternalKeyKind, key, value []byte) error {
	if p.pending = append(p.pending, replicatedOp{kind: kind, key: key, value: value}); len(p.pending) < btree.MaxLocated {
		return nil
	}
	return p.flush()
}

// flush applies the pending operations.
func (p *applyPart) flush() (err error) {
	p.prefetch()
	for i := 0; i < len(p.pending) && err == nil; i++ {
		switch o := &p.pending[i]; {
		case o.kind == delta.Kind: // its key is stale
		case o.kind == pebble.InternalKeyKindRangeDelete:
			p.a.s.deleteSubRange(&p.w, o.key, o.value)
		case binary.BigEndian.Uint16(o.key) < keys.Slots:
			err = p.publishOp(o)
		default:
			err = p.a.publishStoreWide(o.key, o.value)
		}
	}
	clear(p.pending)
	p.pending = p.pending[:0]
	return err
}

// prefetch hashes the keys of the pending meta records, and prefetches what the operations change.
func (p *applyPart) prefetch() {
	records := p.a.s.records
	hashes, ids := make([]uint64, 0, btree.MaxLocated), make([]subtree.ValueID, 0, btree.MaxLocated)
	for i := range p.pending {
		o := &p.pending[i]
		slot := binary.BigEndian.Uint16(o.key)
		if slot >= keys.Slots || o.kind == pebble.InternalKeyKindRangeDelete {
			continue
		}
		if keys.Kind(o.key[2]) == keys.KindMeta {
			o.hash = writeset.Hash(o.key)
			hashes = append(hashes, o.hash)
			records.PrefetchSlot(slot)
		} else if v, ok := subtree.OwnerOfKey(o.key); ok && (len(ids) == 0 || ids[len(ids)-1] != v) {
			ids = append(ids, v)
		}
	}
	if records.Prefetch(hashes); len(ids) > 1 {
		records.Trees().Prefetch(ids)
	}
}

// publishOp applies a point operation on a slot.
func (p *applyPart) publishOp(o *replicatedOp) error {
	s := p.a.s
	k, _ := keys.Parse(o.key)
	if k.Kind == keys.KindImport || s.slots[k.Slot].importing != nil {
		return p.publishImport(&k, o.kind, o.value)
	}
	set := o.kind == pebble.InternalKeyKindSet
	if v, ok := subtree.OwnerOfKey(o.key); ok {
		p.w.Write(v, v.ID >= s.slots[v.Slot].nextID, btree.Hint{}, o.key, o.value, set)
	}
	switch k.Kind {
	case keys.KindMeta:
		if !set {
			o.value = nil
		}
		p.w.Put(k.Slot, o.hash, o.key, o.value)
		s.hooks.modified(k.DB, k.Name)
	case keys.KindExpiry:
		if set {
			s.expiries.lower(k.Slot, k.ExpireAt)
		}
		if k.Expiry == keys.ExpireField {
			s.fieldKeys.MarkStale(k.Slot)
		}
	case keys.KindGarbage:
		if set {
			s.reclaimer.add(k.Slot)
		}
	case keys.KindCounters:
		return p.addCounters(k.Slot, o.value)
	}
	return nil
}

func (p *applyPart) addCounters(slot uint16, value []byte) error {
	s, n := p.a.s, len(p.counted)
	p.counted = slices.Grow(p.counted, 1)[:n+1] // reuses the element's buffer
	c := &p.counted[n]
	if _, err := c.Decode(value); err != nil {
		return fmt.Errorf("%w: slot %d: %w", ErrCorrupt, slot, err)
	}
	if s.counters.LostLocked(slot) { // the slot has not been checked for expiring keys or dead ids
		s.expiries.lower(slot, 1)
		s.fieldKeys.MarkStale(slot)
		s.reclaimer.add(slot)
	}
	c.Slot, s.slots[slot].nextID = slot, c.NextID
	p.w.CountersChanged(slot)
	return nil
}

// publishStoreWide applies an operation on data outside of the slots. The world lock must be held.
func (a *applier) publishStoreWide(key, value []byte) error {
	switch string(key) {
	case string(keys.DatabasesKey):
		return a.replaceTable(value)
	case string(keys.FormatKey):
		return a.s.publishFormat(value)
	case string(keys.LibrariesKey):
		text := slices.Clone(value)
		a.s.libraries.Store(&text)
	case string(keys.StandbyKey):
		a.s.standby.Store(new(slices.Clone(value)))
	default:
		a.s.catalogChanged(key, slices.Clone(value))
	}
	return nil
}

// replaceTable installs a database table from the primary (FLUSHDB, SWAPDB).
func (a *applier) replaceTable(value []byte) error {
	next, err := dbtable.Decode(value)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	old := a.s.dbs.Swap(next)
	for db := range a.s.o.Databases {
		if old.Physical[db] != next.Physical[db] {
			a.s.hooks.modified(next.Physical[db], nil)
		}
	}
	return nil
}
