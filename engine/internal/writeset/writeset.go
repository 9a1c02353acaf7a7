// Package writeset holds the uncommitted writes of a transaction: an ordered list with savepoints,
// a hash index for lookups (writeset.go), and ordered indexes for iterations (index.go). A large
// transaction packs its writes to save memory (pack.go, run.go). The package also encodes writes
// (op.go), and overlays them on a Pebble iterator (merge.go). Nothing in it is safe for concurrent
// use.
package writeset

import (
	"bytes"
	"math/bits"
	"slices"
)

// Set is the ordered list of a transaction's writes, with an index by key.
type Set struct {
	ops []Op // the spare capacity is zeroed
	// table is an open-addressing hash table that maps a key to 1 + the index of its last op. 0
	// marks a free cell, and -1 a rolled-back one.
	table  []int32
	used   int     // entries of table that are not free
	ranges []int32 // indexes of the OpDeleteRange ops
	runs   []*run  // one for each OpRun, in order
	bytes  int     // see Bytes
	flush  int     // 1 + the index of the last OpFlushAll, or 0
	popped bool
	own    ownWrites

	supersededOps, supersededBytes int
}

// Len returns the number of ops, including superseded ones.
func (w *Set) Len() int { return len(w.ops) }

// Ops returns the ops in the order in which they were added, without packed writes; see All. The
// slice is valid until the set changes.
func (w *Set) Ops() []Op { return w.ops }

// Flushed reports whether the set has an OpFlushAll.
func (w *Set) Flushed() bool { return w.flush > 0 }

// Start returns the index of the first op that no OpFlushAll has cancelled.
func (w *Set) Start() int { return w.flush }

// Effective returns the ops from Start onwards.
func (w *Set) Effective() []Op { return w.ops[w.flush:] }

const (
	tableMin = 64

	// MaxRetainedOps is the maximum capacity in ops that a transaction retains between commits. It
	// allows several writes for each of 1000 commands in a commit group.
	MaxRetainedOps = 16 << 10
)

// Get returns the last write of key. written is false if there is none, and exists is false if it
// is a deletion or if a FLUSHALL has cancelled it.
func (w *Set) Get(hash uint64, key []byte) (value []byte, exists, written bool) {
	i := w.find(hash, key)
	if i >= 0 && !w.ops[i].Superseded {
		if o := &w.ops[i]; o.Kind == OpSet && i >= w.flush {
			return o.Val, true, true
		}
		return nil, false, true
	}
	if len(w.runs) == 0 {
		return nil, false, false
	}
	return w.getPacked(key)
}

func (w *Set) getPacked(key []byte) (value []byte, exists, written bool) {
	r, i := w.findPacked(0, key)
	if r == nil || r.at < w.flush {
		return nil, false, r != nil
	}
	var o Op
	r.decode(&o, i)
	return o.Val, o.Kind == OpSet, true
}

// Has reports whether the set has a point write or deletion of key.
func (w *Set) Has(hash uint64, key []byte) bool {
	_, _, written := w.Get(hash, key)
	return written
}

// find returns the index of the last op of key that is not packed, or -1.
func (w *Set) find(hash uint64, key []byte) int {
	if len(w.ops) == 0 || len(w.table) == 0 {
		return -1
	}
	_, i := w.probe(hash, key)
	return i
}

// probe returns the position of key in the table, or its insertion point, and the index of its last
// op or -1.
func (w *Set) probe(hash uint64, key []byte) (pos, index int) {
	mask := len(w.table) - 1
	for pos = int(hash) & mask; ; pos = (pos + 1) & mask {
		switch i := w.table[pos]; {
		case i == 0:
			return pos, -1
		case i > 0 && w.ops[i-1].Hash == hash && bytes.Equal(w.ops[i-1].Key, key):
			return pos, int(i - 1)
		}
	}
}

// Add appends an op, superseding any earlier op of the same key. The caller sets the remaining
// fields.
func (w *Set) Add(kind Kind, slot uint16, hash uint64, key, val []byte) *Op {
	if 2*(w.used+1) > len(w.table) {
		w.grow(1)
	}
	pos, prev := w.probe(hash, key)
	if prev >= 0 {
		w.setSuperseded(&w.ops[prev], true)
	} else {
		w.used++
	}
	n := len(w.ops)
	if n == cap(w.ops) {
		// append alone would copy long lists four times as often.
		w.ops = slices.Grow(w.ops, max(n, 16))
	}
	w.ops = w.ops[:n+1]
	w.table[pos] = int32(n + 1)
	w.bytes += len(key) + len(val)
	o := &w.ops[n]
	o.Kind, o.Slot, o.Hash, o.Key, o.Val, o.prev = kind, slot, hash, key, val, int32(prev)
	return o
}

func (w *Set) setSuperseded(o *Op, superseded bool) {
	if o.Superseded == superseded {
		return
	}
	sign := -1
	if o.Superseded = superseded; superseded {
		sign = 1
	}
	w.supersededOps += sign
	w.supersededBytes += sign * (len(o.Key) + len(o.Val))
}

// Superseded returns the number of superseded ops, and their share of Bytes.
func (w *Set) Superseded() (ops, bytes int) { return w.supersededOps, w.supersededBytes }

// addCopy appends an op that was removed from a write set.
func (w *Set) addCopy(from *Op) {
	if from.Kind > OpDelete {
		w.AddUnindexed(*from)
		return
	}
	o := w.Add(from.Kind, from.Slot, from.Hash, from.Key, from.Val)
	o.Delta, o.Undo, o.Hint = from.Delta, from.Undo, from.Hint
	o.Meta, o.InTrees = from.Meta, from.InTrees
}

// AddUnindexed appends an op that has no single key.
func (w *Set) AddUnindexed(o Op) {
	o.prev = -1
	if o.Kind == OpFlushAll {
		o.prev = int32(w.flush) - 1
		w.flush = len(w.ops) + 1
	}
	if o.Kind == OpDeleteRange {
		w.ranges = append(w.ranges, int32(len(w.ops)))
	}
	w.bytes += len(o.Key) + len(o.Val)
	w.ops = append(w.ops, o)
}

// Reserve preallocates space for n more ops.
func (w *Set) Reserve(n int) {
	w.ops = slices.Grow(w.ops, n)
	if 2*(w.used+n) > len(w.table) {
		w.grow(n)
	}
}

// Bytes returns the total size of the ops' keys and values, without packed writes.
func (w *Set) Bytes() int { return w.bytes }

// Size returns the approximate size of the ops in a log record, without packed writes.
func (w *Set) Size() int {
	const frame = 8 // kind and lengths
	return w.bytes - w.supersededBytes + frame*(len(w.ops)-w.supersededOps)
}

// grow rebuilds the table with capacity for n more entries.
func (w *Set) grow(n int) {
	live := 0
	for _, i := range w.table {
		if i > 0 {
			live++
		}
	}
	old := w.table
	w.table = make([]int32, max(tableMin, 1<<bits.Len(uint(4*live+2*n+1))))
	w.used = live
	for _, i := range old {
		if i > 0 {
			pos, _ := w.probe(w.ops[i-1].Hash, w.ops[i-1].Key)
			w.table[pos] = i
		}
	}
}

// Pop removes and returns the last op, and restores the ops that it superseded.
func (w *Set) Pop() Op {
	o := w.pop()
	if o.Kind == OpRun {
		w.runs = slices.Delete(w.runs, len(w.runs)-1, len(w.runs))
		w.indexRuns()
	}
	return o
}

// pop is like Pop, but keeps the run of an OpRun.
func (w *Set) pop() Op {
	last := len(w.ops) - 1
	o := w.ops[last]
	w.bytes -= len(o.Key) + len(o.Val)
	w.popped = true
	w.own.reset()
	switch o.Kind {
	case OpFlushAll:
		w.flush = int(o.prev) + 1
	case OpDeleteRange:
		w.ranges = w.ranges[:len(w.ranges)-1]
	case OpRun:
	default:
		if o.Superseded { // by a run that MoveTo is about to add again
			w.setSuperseded(&o, false)
		}
		pos, _ := w.probe(o.Hash, o.Key)
		w.table[pos] = o.prev + 1
		if o.prev >= 0 {
			w.setSuperseded(&w.ops[o.prev], w.packedAfter(int(o.prev), o.Key))
		} else {
			w.table[pos] = -1
		}
	}
	w.ops[last] = Op{}
	w.ops = w.ops[:last]
	return o
}

// Compact removes the ops at or after index from that are superseded, or for which obsolete returns
// true. Savepoints up to from remain valid. from must not be less than Start, because counter
// deltas do not carry across a FLUSHALL. If PackedSince(from) is true, use Pack instead.
func (w *Set) Compact(from int, obsolete func(*Op) bool) {
	ops := w.ops
	w.carryDeltas(from)
	w.truncate()
	for i, o := range ops {
		ops[i] = Op{}
		if i < from || o.Undo != nil || !o.Superseded && !obsolete(&o) {
			w.addCopy(&o)
		}
	}
	if len(w.runs) > 0 {
		w.indexRuns()
	}
}

// carryDeltas adds the delta of each op at or after index from to the op that supersedes it.
func (w *Set) carryDeltas(from int) {
	for i := from; i < len(w.ops); i++ {
		if o := &w.ops[i]; int(o.prev) >= from {
			o.Delta.Add(w.ops[o.prev].Delta)
		}
	}
}

// Reset removes all ops, and releases unusually large buffers.
func (w *Set) Reset() {
	if len(w.ops) == 0 && cap(w.ops) <= MaxRetainedOps {
		return
	}
	ops := w.ops
	w.truncate()
	clear(ops)
	w.runs = nil
	if cap(w.ops) > MaxRetainedOps {
		w.ops = nil
	}
}

// truncate empties the set, except for its runs. The caller must zero the ops.
func (w *Set) truncate() {
	w.own.reset()
	w.clearTable()
	w.ops, w.ranges = w.ops[:0], nil
	w.used, w.flush, w.bytes, w.supersededOps, w.supersededBytes = 0, 0, 0, 0, 0
}

// clearTable empties the table. If the table is large and sparse, it clears only the probe
// sequences of the keys in use.
func (w *Set) clearTable() {
	switch {
	case len(w.table) > 4*MaxRetainedOps:
		w.table = nil
	case w.popped || 16*len(w.ops) > len(w.table):
		clear(w.table)
	default:
		for i := range w.ops {
			for pos := int(w.ops[i].Hash) & (len(w.table) - 1); w.table[pos] != 0; pos = (pos + 1) & (len(w.table) - 1) {
				w.table[pos] = 0
			}
		}
	}
	w.popped = false
}

// MoveTo moves the ops at or after index from whose keys start with prefix to another write set. It
// returns the total size of their keys and values. No packed write may have the prefix.
func (w *Set) MoveTo(to *Set, from int, prefix []byte) (size int) {
	last, movesRuns := slices.Clone(w.ops[from:]), w.PackedSince(from)
	for len(w.ops) > from {
		w.pop()
	}
	for _, o := range last {
		if bytes.HasPrefix(o.Key, prefix) {
			size += len(o.Key) + len(o.Val)
			to.addCopy(&o)
		} else {
			w.addCopy(&o)
		}
	}
	if movesRuns {
		w.indexRuns()
	}
	return size
}
