package engine

import (
	"bytes"

	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/keys"
)

// A transaction holds its point deletions in memory until it commits. If those of a removal do not
// fit, the data type uses a range deletion where its layout allows that. Otherwise it rebuilds the
// value under a new id, which is written in parts (parts.go). The decision depends on the meter's
// limit and not on the memory that is free, because waiting for memory is cheaper than a rebuild.

const (
	// smallDeletes is the memory up to which deletions always count as fitting.
	smallDeletes = 4 << 10
	// Deletions leave 1/spareShare of the limit to the rest of the request. A rebuild must fit in
	// there, so it uses parts of at most 1/partShare of the limit.
	spareShare = 4
	partShare  = 64
	// A rebuild must save 1/savingShare of the limit. The first one of a value in a transaction may
	// instead save 1/maxRebuildRatio of the value's size.
	savingShare     = 8
	maxRebuildRatio = 256
	// A search of the write set that frees nothing is repeated only after the writes have grown by
	// 1/rescanShare of the limit, so that its cost per write is constant.
	rescanShare = 32
)

// Deletes describes planned calls of DeleteSub: their number, and the total length of the sub-keys.
type Deletes struct{ Count, Bytes int }

// memory returns the amount by which the deletions increase writeMemory, once they are packed.
func (d Deletes) memory() int {
	return packedMemory(d.Count, d.Bytes+d.Count*(subtree.SubPrefixLen+opFrameBytes))
}

// usage is m.Usage, with a limit that also keeps the deletions within MaxTxnBytes.
func usage(m LimitedMeter) (used, limit int) {
	used, limit = m.Usage()
	return used, min(limit, MaxTxnBytes)
}

// DeletesFit reports whether the transaction has the memory for d. That is always the case without
// a LimitedMeter.
func (t *Txn) DeletesFit(d Deletes) bool {
	if d.memory() <= smallDeletes {
		return true
	}
	m, ok := t.meter.(LimitedMeter)
	if !ok {
		return true
	}
	t.packFor(d.memory())
	return t.fits(m, d.memory())
}

// fits reports whether further writes that use this much memory leave the spare share of m's limit.
func (t *Txn) fits(m LimitedMeter, memory int) bool {
	used, limit := usage(m)
	return used+t.uncharged(0)+memory <= limit-limit/spareShare
}

// hasSpaceToRebuild is HasDiskSpace for a copy whose purpose is to save memory.
func (t *Txn) hasSpaceToRebuild(size uint64) bool {
	ok := t.HasDiskSpace(size)
	t.lackedDiskSpace = t.lackedDiskSpace || !ok
	return ok
}

// LackedDiskSpace reports whether, since StartMeter, writes have stayed in memory because the disk
// had no space for a copy of their value. For the server.
func (t *Txn) LackedDiskSpace() bool { return t.lackedDiskSpace }

// ShouldRebuild reports whether to write size bytes under a new id, instead of making the deletions
// d under id. That is the case if d does not fit in memory, the new value fits on the disk, and
// the memory saved justifies the work. It may be called during an iteration.
func (t *Txn) ShouldRebuild(slot uint16, id, size uint64, d Deletes) bool {
	v := subtree.ValueID{Slot: slot, ID: id}
	if t.DeletesFit(d) || !t.writesInParts() || t.pending.ValueID == v || !t.hasSpaceToRebuild(size) {
		return false
	}
	_, limit := usage(t.meter.(LimitedMeter))
	switch {
	case t.savesEnough(v, d, limit):
		t.fold.size = 0 // the next Fold frees the writes under the old id
	case size/maxRebuildRatio > uint64(d.memory()) || t.partialIDs[v]:
		return false
	}
	t.maxPartBytes = limit / partShare
	return true
}

// savesEnough reports whether d and the earlier writes under an id justify a rebuild of any size.
func (t *Txn) savesEnough(v subtree.ValueID, d Deletes, limit int) bool {
	missing := limit/savingShare - d.memory()
	switch {
	case missing <= 0:
		return true
	case t.writeMemory()+d.memory() < t.nextRebuild:
		return false
	case t.writesUnder(v).memory() >= missing:
		return true
	}
	t.nextRebuild = t.writeMemory() + limit/rescanShare
	return false
}

// writesUnder describes the transaction's writes under an id, as if they were deletions.
func (t *Txn) writesUnder(v subtree.ValueID) (d Deletes) {
	prefix, ops := keys.AppendSub(nil, v.Slot, v.ID, nil), t.set.Ops()
	for i := range ops {
		if o := &ops[i]; o.Slot == v.Slot && bytes.HasPrefix(o.Key, prefix) {
			d.Count++
			d.Bytes += len(o.Key) - len(prefix)
		}
	}
	for o := range t.set.LivePacked(v.Bounds(nil, nil)) {
		d.Count++
		d.Bytes += len(o.Key) - len(prefix)
	}
	return d
}
