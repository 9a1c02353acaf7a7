package tables

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/cairndb/cairn/engine/keys"
)

// generation records the keys that one or more batches have written. It is kept until a view
// includes the tables that those batches were flushed to. It keeps 32-bit fingerprints rather than
// a Bloom filter, because a false positive makes Pebble read whole filter blocks.
type generation struct {
	fingerprints []atomic.Uint32 // open addressing; 0 is free
	// A bit per slot marks range deletions: of any keys, and of sub-keys only.
	deletedAny, deletedSubs [keys.Slots / 64]atomic.Uint64
	// A bit per slot marks writes and deletions: of records, and of sub-keys.
	records, subs [keys.Slots / 64]atomic.Uint64

	// Set.mu guards the rest.
	capacity int    // operations that may still be added
	writers  int    // batches that are being applied
	seqNum   uint64 // sequence number of the latest batch
}

const (
	// sharedOps is the capacity of a generation that small batches share.
	sharedOps = 32 << 10
	// largeBatch is the number of operations at which a batch gets a separate generation.
	largeBatch = sharedOps / 4
)

var seed = maphash.MakeSeed()

func hashKey(key []byte) uint64 { return maphash.Bytes(seed, key) }

func newGeneration(ops int) *generation {
	return &generation{fingerprints: make([]atomic.Uint32, 1<<bits.Len(uint(2*ops-1))), capacity: ops}
}

// probe returns the position of a hash's fingerprint, or the free position where it belongs.
func (g *generation) probe(hash uint64) (position *atomic.Uint32, fingerprint uint32) {
	fingerprint = uint32(hash>>32) | 1
	for i := int(uint32(hash) >> 1); ; i++ {
		position = &g.fingerprints[i&(len(g.fingerprints)-1)]
		if f := position.Load(); f == 0 || f == fingerprint {
			return position, fingerprint
		}
	}
}

// searchable reports whether lookups support a key: only records and sub-keys are tracked.
func searchable(key []byte) bool {
	return len(key) > 2 && key[0] < keys.Slots>>8 && (keys.Kind(key[2]) == keys.KindMeta || isSub(key))
}

func isSub(key []byte) bool { return len(key) > 2 && keys.Kind(key[2]) == keys.KindSub }

// slotOf returns the slot of a key or of a range's bound.
func slotOf(key []byte) int {
	var prefix [2]byte
	copy(prefix[:], key)
	return min(int(binary.BigEndian.Uint16(prefix[:])), keys.Slots-1)
}

// add records the operations of a batch. One goroutine adds at a time.
func (g *generation) add(repr []byte) error {
	for reader := batchrepr.Read(repr); ; {
		kind, key, end, ok, err := reader.Next()
		switch {
		case !ok:
			return err
		case kind == pebble.InternalKeyKindRangeDelete:
			first, last, marks := slotOf(key), slotOf(end), &g.deletedAny
			if len(end) == 2 && last > first && last < keys.Slots-1 {
				last-- // the range ends where that slot begins
			}
			if first == last && isSub(key) {
				marks = &g.deletedSubs
			}
			for slot := first; slot <= last; slot++ {
				marks[slot/64].Or(1 << (slot % 64))
			}
		case searchable(key):
			position, fingerprint := g.probe(hashKey(key))
			position.Store(fingerprint)
			marks := &g.records
			if isSub(key) {
				marks = &g.subs
			}
			if slot := slotOf(key); marks[slot/64].Load()&(1<<(slot%64)) == 0 {
				marks[slot/64].Or(1 << (slot % 64))
			}
		}
	}
}

// covers reports whether a recorded operation may affect a key.
func (g *generation) covers(key []byte, hash uint64) bool {
	slot := slotOf(key)
	marks := g.deletedAny[slot/64].Load()
	if isSub(key) {
		marks |= g.deletedSubs[slot/64].Load()
	}
	position, fingerprint := g.probe(hash)
	return marks&(1<<(slot%64)) != 0 || position.Load() == fingerprint
}

// changesRecords reports whether a recorded operation may affect any record of a slot.
func (g *generation) changesRecords(slot int) bool {
	return (g.deletedAny[slot/64].Load()|g.records[slot/64].Load())&(1<<(slot%64)) != 0
}

// changesSubs reports whether a recorded operation may affect any sub-key of a slot.
func (g *generation) changesSubs(slot int) bool {
	return (g.deletedAny[slot/64].Load()|g.deletedSubs[slot/64].Load()|g.subs[slot/64].Load())&(1<<(slot%64)) != 0
}

// Apply applies a batch to the database without syncing, and records its keys first.
func (s *Set) Apply(db *pebble.DB, b *pebble.Batch) error {
	repr := b.Repr()
	g, err := s.record(repr, int(b.Count()))
	if err == nil {
		err = db.Apply(b, pebble.NoSync)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	g.writers--
	// Read the sequence number from the header in repr, where Pebble has written it, because Pebble
	// empties a large batch when it applies it. A flush includes a batch entirely or not at all.
	g.seqNum = max(g.seqNum, uint64(batchrepr.ReadSeqNum(repr)))
	if g.seqNum <= s.flushed.Load() {
		s.Changed() // the batch has already been flushed
	}
	return err
}

// record adds a batch to a generation of the current view.
func (s *Set) record(repr []byte, ops int) (g *generation, err error) {
	if ops >= largeBatch {
		g = newGeneration(ops)
		err = g.add(repr)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.addGeneration(g)
	} else {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.open == nil || s.open.capacity < ops {
			s.open = newGeneration(sharedOps)
			s.addGeneration(s.open)
		}
		g = s.open
		err = g.add(repr)
	}
	g.capacity -= ops
	g.writers++
	return g, err
}

func (s *Set) addGeneration(g *generation) {
	v := s.view.Load()
	s.view.Store(&view{layout: v.layout, generations: append(slices.Clip(v.generations), g)})
}

// publish installs a layout that holds every write up to a sequence number, and drops the
// generations that it makes unnecessary.
func (s *Set) publish(l *layout, flushed uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if flushed != s.published {
		// Start a new shared generation. Otherwise a stream of small batches would keep the current
		// one from ever being dropped.
		s.open, s.published = nil, flushed
	}
	s.view.Store(&view{layout: l, generations: slices.DeleteFunc(slices.Clone(s.view.Load().generations), func(g *generation) bool {
		return g != s.open && g.writers == 0 && g.seqNum <= flushed
	})})
}
