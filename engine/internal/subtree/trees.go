package subtree

import (
	"bytes"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/internal/btree"
)

// Layers holds the in-memory sub-keys of an id. Any tree may be nil.
type Layers struct {
	resident               bool // live has all sub-keys
	oldResident            bool // oldLive had all sub-keys, so the layers below it add nothing
	live, tombstones       *btree.Tree
	oldLive, oldTombstones *btree.Tree
	gaps                   []gap // gaps in Pebble, sorted; the slice is copy-on-write
}

// EmptyLayers returns the layers of an id that is known to have no sub-keys.
func EmptyLayers() Layers { return Layers{resident: true} }

// Resident reports whether Live has all sub-keys.
func (l *Layers) Resident() bool { return l.resident }

// Live returns the tree that receives the writes, or nil. The caller must not modify it.
func (l *Layers) Live() *btree.Tree { return l.live }

// HasGaps reports whether iterations skip any range of Pebble.
func (l *Layers) HasGaps() bool { return len(l.gaps) > 0 }

// Complete reports whether reads can skip Pebble.
func (l *Layers) Complete() bool { return l.resident || l.oldResident }

// Trees holds the trees of an id. The fields that lookups need come first, within two cache
// lines. The methods that modify the trees may be called only between Set.Edit and Set.EndEdit.
type Trees struct {
	ValueID
	mu sync.Mutex
	Layers
	used  atomic.Bool // accessed since the last eviction pass
	round uint32      // last round with a write; guarded by the publish lock
	taken *btree.Tree // the tree being drained
	// The drainer writes the entries of taken whose rounds are in (savedUpTo, takenRound].
	savedUpTo, takenRound uint32
	// inFlight is the range of taken that may be in a batch that the drainer has not applied yet.
	inFlight inFlightRange
	// deleted and oldDeleted replace tombstones and oldTombstones for deletions made
	// while the id is resident.
	deleted, oldDeleted *subList
	bytes               int64  // guarded by the publish lock
	copied              bool   // the record cache may have copies of sub-keys
	dropped             bool   // the slot was dropped; guarded by the publish lock
	prev, next          *Trees // links in treeLRU
}

// mark returns the mark for an entry written in a round. created specifies that the entry did not
// exist before.
func mark(round uint32, created bool) uint32 {
	if created {
		return round<<1 | 1
	}
	return round << 1
}

// writable returns the live tree, creating one if the drainer has taken the previous one.
func (x *Trees) writable() *btree.Tree {
	if x.live == nil {
		x.live = &btree.Tree{}
	}
	return x.live
}

// LastRound returns the last round with a write, or 0. The publish lock must be held.
func (x *Trees) LastRound() uint32 { return x.round }

// Touch records a write in a round. If it is the round's first, the caller must list the trees for
// the drainer, and add overhead to the unsaved bytes.
func (x *Trees) Touch(round uint32) (first bool, overhead int64) {
	if x.round == round {
		return false, 0
	}
	if x.round == 0 { // count the overhead, which dominates for small collections
		overhead = idTreesBytes + x.live.Bytes()
	}
	x.round = round
	return true, overhead
}

// MayBeCopied reports whether the record cache may have copies of the sub-keys.
func (x *Trees) MayBeCopied() bool { return x.copied && !x.isExpiryIndex() }

// Join takes over a tree of new sub-keys, and returns the increase in unsaved bytes.
func (x *Trees) Join(tree *btree.Tree, round uint32) int64 {
	size := tree.Bytes()
	x.writable().Join(tree, mark(round, x.resident))
	return size
}

// Bypass records that sub-keys were written directly to Pebble. The trees can still be evicted.
func (x *Trees) Bypass() {
	x.resident, x.oldResident, x.copied = false, false, true
	x.gaps = nil
}

// Put writes a sub-key, and returns the increase in unsaved bytes.
func (x *Trees) Put(at btree.Hint, sub, value []byte, round uint32) int64 {
	before := x.writable().Bytes()
	old, replaced := x.live.PutFrom(at, sub, value, mark(round, x.resident), mark(round, false))
	if replaced && old>>1 == round {
		return max(x.live.Bytes()-before, 0) // already counted, but it may have grown
	}
	return unsavedSub(sub, value)
}

// unsavedSub returns the approximate memory that a sub-key uses until it is drained.
func unsavedSub(sub, value []byte) int64 { return int64(32 + len(sub) + len(value)) }

// Remove deletes a sub-key, and returns the increase in unsaved bytes.
func (x *Trees) Remove(at btree.Hint, sub []byte, round uint32) int64 {
	old, found := x.live.DeleteFrom(at, sub)
	if x.resident && !found || found && old == mark(round, true) {
		return 0
	}
	return x.addTombstone(sub, round)
}

// addTombstone records a tombstone for a deleted sub-key that Pebble may have or may yet receive.
func (x *Trees) addTombstone(sub []byte, round uint32) int64 {
	if x.resident {
		if x.deleted == nil {
			x.deleted = &subList{}
		}
		x.deleted.add(sub)
		return unsavedSub(sub, nil)
	}
	if x.tombstones == nil {
		x.tombstones = &btree.Tree{}
	}
	if _, again := x.tombstones.Put(sub, nil, mark(round, false), mark(round, false)); again {
		return 0
	}
	return unsavedSub(sub, nil)
}

// RemoveRange deletes the sub-keys in [from, to); a nil to means no upper bound. The range may hold
// millions of sub-keys and later commits wait for this one, so entire leaves are
// unlinked immediately. The range deletion itself goes directly to Pebble.
func (x *Trees) RemoveRange(from, to []byte, round uint32) (size int64) {
	size = x.tombstoneInFlight(from, to, round)
	x.live.DeleteRange(from, to)
	if c := x.oldLive.Cursor(); c.SeekGE(from) && (to == nil || bytes.Compare(c.Key(), to) < 0) {
		x.oldLive = x.oldLive.Clone() // readers without locks may be using the tree
		x.oldLive.DeleteRange(from, to)
		x.taken = x.oldLive
	}
	return size
}

// RemoveAll is RemoveRange for all sub-keys. It simply releases the trees.
func (x *Trees) RemoveAll(round uint32) (size int64) {
	x.Layers = Layers{resident: true, tombstones: x.tombstones}
	size = x.tombstoneInFlight(nil, nil, round)
	x.taken, x.oldDeleted = nil, nil
	return size
}

// tombstoneInFlight records tombstones for the sub-keys in a deleted range that may reach Pebble
// after the range deletion, and returns the increase in unsaved bytes. These are at most one drain
// batch, plus the sub-keys written within its range during the drain.
func (x *Trees) tombstoneInFlight(from, to []byte, round uint32) (size int64) {
	if !x.inFlight.any {
		return 0
	}
	if bytes.Compare(x.inFlight.from, from) > 0 {
		from = x.inFlight.from
	}
	if to == nil || x.inFlight.to != nil && bytes.Compare(x.inFlight.to, to) < 0 {
		to = x.inFlight.to
	}
	c, minMark := x.taken.Cursor(), mark(x.savedUpTo+1, false)
	for ok := c.SeekGE(from) && c.NextMarked(minMark); ok; ok = c.Next() && c.NextMarked(minMark) {
		if to != nil && bytes.Compare(c.Key(), to) >= 0 {
			break
		}
		if c.Mark() != mark(round, true) {
			size += x.addTombstone(c.Key(), round)
		}
	}
	return size
}

// resize updates x.bytes and returns the growth since the last call.
func (x *Trees) resize() (grown int64) {
	size := idTreesBytes + x.deleted.size() + x.oldDeleted.size() + gapsBytes(x.gaps)
	for _, tree := range [...]*btree.Tree{x.live, x.tombstones, x.oldLive, x.oldTombstones} {
		size += tree.Bytes()
	}
	grown, x.bytes = size-x.bytes, size
	return grown
}

// Get looks up a sub-key. known is false if Pebble must be read. The value is nil if the sub-key
// does not exist, and is otherwise valid while the slot's lock is held. at is an optional hint for
// the position in live.
func (l *Layers) Get(at btree.Hint, sub []byte) (value []byte, known bool) {
	if value, _, found := l.live.GetFrom(at, sub); found {
		return value, true
	}
	if l.resident {
		return nil, true
	}
	if _, _, found := l.tombstones.Get(sub); found {
		return nil, true
	}
	if value, _, found := l.oldLive.Get(sub); found || l.oldResident {
		return value, true
	}
	_, _, found := l.oldTombstones.Get(sub)
	return nil, found
}
