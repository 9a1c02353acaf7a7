package engine

import (
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// A transaction accumulates memory that its commit does not need: the results of reads, superseded
// writes, and writes to values that it has since replaced. Folding removes such writes after the
// newest savepoint, and moves the others to new chunks of the arena. The old chunks are left to the
// garbage collector, so slices that callers hold remain valid.
//
// A fold takes time proportional to the transaction's size. It therefore waits until it can free a
// fixed share of that size, which makes its cost per write constant.

const (
	// minFoldBytes is the least memory that is worth a fold.
	minFoldBytes = 256 << 10
	// A fold is due if it frees 1/foldShare of the memory, or 1/urgentFoldShare if the command
	// would otherwise run out of memory.
	foldShare       = 3
	urgentFoldShare = 16
)

// foldState determines when a fold is due, and which writes it may remove.
type foldState struct {
	savepoint int // the newest mark that Rollback may target
	// retained is the memory of the superseded writes that the last fold kept, because they precede
	// the index from.
	from, retained int
	// deadIDs is set if an id has died since the writes under dead ids were last removed, and size
	// is the memory that remained then.
	deadIDs bool
	size    int
}

// Fold declares that no Rollback will target a savepoint between mark and now, and that values
// which were replaced or deleted will not be read again. A script or a transaction calls it before
// each command, so that its memory depends on the data that it changes, and not on how often it
// reads or changes them. Close to the memory limit, it may copy values (spill.go), which would be
// wasted after the last command. For the server.
func (t *Txn) Fold(mark int) {
	f := &t.fold
	f.savepoint = mark
	if t.worthFolding(t.foldable(), foldShare) || f.deadIDs && t.worthFolding(t.footprint()-f.size, foldShare) {
		t.foldWrites(t.deadIDs())
		f.deadIDs, f.size = false, t.footprint()
		t.accessed = t.accessed[:0]
	}
	if t.writes > 0 {
		t.packFor(0)
		t.spill()
		t.refundWrites()
	}
}

// foldInCommand folds the writes of the running command, if that frees 1/share of the memory.
func (t *Txn) foldInCommand(share int) {
	if !t.iter.busy && t.worthFolding(t.foldable(), share) { // an iterator refers to writes by index
		t.foldWrites(nil)
	}
}

func (t *Txn) worthFolding(freed, share int) bool {
	return freed >= minFoldBytes && freed*share >= t.footprint()
}

// footprint returns the memory of the transaction's reads and writes.
func (t *Txn) footprint() int {
	packedOps, packedBytes := t.set.Packed()
	return t.arena.Used() + t.set.Len()*opBytes + packedBytes + packedOps*packedOpBytes
}

func (t *Txn) supersededMemory() int {
	ops, bytes := t.set.Superseded()
	return bytes + ops*opBytes
}

// foldStart returns the index of the first write that a fold may remove.
func (t *Txn) foldStart() int {
	return min(max(t.fold.savepoint, t.pending.from, t.set.Start()), t.set.Len())
}

// foldable estimates the memory of the reads and the superseded writes that a fold would free.
func (t *Txn) foldable() int {
	n := t.arena.Used() - t.set.Bytes() + t.supersededMemory()
	if t.foldStart() >= t.fold.from {
		n -= t.fold.retained
	}
	return n
}

// deadIDs returns the ids that have died since foldStart.
func (t *Txn) deadIDs() map[subtree.ValueID]bool {
	dead := map[subtree.ValueID]bool{}
	for _, o := range t.set.All(t.foldStart()) {
		if o.Kind == writeset.OpSet && !o.Superseded && o.IsPoint(keys.KindGarbage) {
			if p, ok := keys.Parse(o.Key); ok {
				dead[subtree.ValueID{Slot: p.Slot, ID: p.ID}] = true
			}
		}
	}
	return dead
}

// changesSubs reports whether o writes a sub-key, or deletes a range of one id's sub-keys.
func changesSubs(o *writeset.Op) bool {
	if o.Kind != writeset.OpDeleteRange {
		return o.IsPoint(keys.KindSub)
	}
	p, ok := keys.Parse(o.Key)
	return ok && p.Kind == keys.KindSub
}

// foldWrites frees the results of reads, the superseded writes and the writes under dead ids.
func (t *Txn) foldWrites(dead map[subtree.ValueID]bool) {
	t.rewriteSet(dead, t.set.PackedSince(t.foldStart()))
}

// rewriteSet implements foldWrites, and packs the remaining writes if pack is set.
func (t *Txn) rewriteSet(dead map[subtree.ValueID]bool, pack bool) {
	from := t.foldStart()
	obsolete := func(o *writeset.Op) bool { return len(dead) > 0 && changesSubs(o) && dead[subtree.OwnerOf(o)] }
	if pack {
		t.set.Pack(from, obsolete, t.isPending)
	} else {
		t.set.Compact(from, obsolete)
	}
	t.fold.from, t.fold.retained = from, t.supersededMemory()
	t.nextRebuild, t.nextSpill, t.nextPack = 0, 0, 0
	ops := t.set.Ops()
	t.memo.written = nil
	t.arena.Release(t.arena.Used())
	for i := range ops {
		ops[i].Key, ops[i].Val = t.arena.Move(ops[i].Key), t.arena.Move(ops[i].Val)
	}
	// The events must survive a rollback to any later savepoint.
	for i := t.EventCount() - 1; i >= 0 && int(t.events.list[i].ops) > len(ops); i-- {
		t.events.list[i].ops = int32(len(ops))
	}
}
