package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/zeebo/xxh3"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

// A slot's digest covers its records, sub-keys, expiry index and counts, and the logical numbers of
// its databases. It omits the state in which two stores with the same log may differ:
//
//   - Dead ids and their sub-keys. A FLUSHALL skips a slot that has nothing else while the reclaimer
//     is working on it, but a replica with unsaved writes in that slot empties it.
//   - The next id, which advances without a log record in a transaction that is rolled back.
//   - The bytes of the stored counters, which are out of date until the slot is drained.

// ErrSlotBusy indicates that a slot cannot be hashed now, but probably later. For the server.
var ErrSlotBusy = errors.New("engine: the slot is busy")

var (
	errSlotLocked  = fmt.Errorf("%w: a command holds its lock", ErrSlotBusy)
	errSlotUnsaved = fmt.Errorf("%w: it has too many unsaved writes", ErrSlotBusy)
	errSlotImport  = fmt.Errorf("%w: it is being imported", ErrSlotBusy)
)

const (
	// MinDigestCost is the minimum number of bytes that SlotDigest.Sum charges for an entry. The CPU
	// time for a small entry does not depend on its size. For the server.
	MinDigestCost = 1024
	// digestStep is the cost after which SlotDigest.Sum calls its pace function.
	digestStep = 64 << 10
	// maxDigestMemory is the size of the copied writes at which a DigestBatch accepts no more.
	maxDigestMemory = 16 << 20
	// maxLockTimeouts is the number of timeouts after which a DigestBatch stops waiting for locks.
	maxLockTimeouts = 4
)

// DigestBatch limits the total time and memory for the snapshots of several slots. It is not safe
// for concurrent use. For the server.
type DigestBatch struct {
	// LockTimeout limits the wait for a slot's lock.
	LockTimeout time.Duration
	// MaxUnsaved limits the bytes that are copied under a slot's lock. A slot with more unsaved
	// writes is busy, and is drained in the background.
	MaxUnsaved int64

	arena    arena.Arena
	copied   int64
	timeouts int
}

// SlotDigest is a snapshot of a slot that has yet to be hashed. It blocks Store.Close, so its owner
// must call Sum or Discard promptly, and cancel Sum when Store.Closing is closed. For the server.
type SlotDigest struct {
	n      slotSnapshot
	table  *dbtable.Table
	counts keys.Counters
	// countsSaved is set if Pebble's copy of the counters must be current.
	countsSaved bool
}

// BeginDigest takes a snapshot of a slot. On success it calls locked, unless that is nil, with the
// snapshot's offset. No later record that affects the slot is appended before locked returns.
// For the server.
func (s *Store) BeginDigest(b *DigestBatch, slot uint16, locked func(at Offset)) (*SlotDigest, error) {
	if slot >= keys.Slots {
		return nil, fmt.Errorf("engine: no slot %d", slot)
	}
	if err := b.lock(s, slot); err != nil {
		return nil, err
	}
	defer s.readUnlockSlot(slot)
	// A store that has failed may not have applied the end of its log.
	switch err := errors.Join(s.closing(), s.failure.Err()); {
	case err != nil:
		return nil, err
	case s.slots[slot].importing != nil:
		return nil, errSlotImport
	case s.counters.LostLocked(slot):
		return nil, errCountersLost
	}
	limit := b.MaxUnsaved
	if b.copied >= maxDigestMemory {
		limit = 0
	}
	unsaved := s.records.MarkHotAbove(slot, limit)
	if unsaved > limit {
		wake.Notify(s.drainer.wake)
		return nil, errSlotUnsaved
	}
	b.copied += unsaved
	d := &SlotDigest{table: s.dbs.Load(), countsSaved: !s.records.CountersUnsaved(slot)}
	s.counters.Logged(&d.counts, slot)
	d.n = s.snapshotLocked(&b.arena, slot)
	if locked != nil {
		locked(d.n.at)
	}
	return d, nil
}

// lock read-locks a slot. It queues for the lock, because polling might never find a hot slot free.
func (b *DigestBatch) lock(s *Store, slot uint16) error {
	if s.world.TryRLock() {
		if s.slots[slot].mu.TryRLock() {
			return nil
		}
		s.world.RUnlock()
	}
	if b.timeouts >= maxLockTimeouts {
		return errSlotLocked
	}
	acquired, abandoned := make(chan struct{}), make(chan struct{})
	defer close(abandoned)
	go func() {
		s.world.RLock()
		s.slots[slot].mu.RLock()
		select {
		case acquired <- struct{}{}:
		case <-abandoned:
			s.readUnlockSlot(slot)
		}
	}()
	select {
	case <-acquired:
		return nil
	case <-s.stop:
		return ErrClosed
	case <-time.After(b.LockTimeout):
		b.timeouts++
		return errSlotLocked
	}
}

func (s *Store) readUnlockSlot(slot uint16) {
	s.slots[slot].mu.RUnlock()
	s.world.RUnlock()
}

// Discard releases the snapshot without hashing it.
func (d *SlotDigest) Discard() { _ = d.n.close() }

// Sum hashes and releases the snapshot. It holds no locks, and regularly calls pace with the bytes
// that it has read. Nodes of different releases compare the result, so its definition is fixed.
func (d *SlotDigest) Sum(ctx context.Context, pace func(ctx context.Context, bytes int) error) (sum [16]byte, err error) {
	defer d.Discard()
	if err := context.Cause(ctx); err != nil {
		return sum, err
	}
	h, cost := slotHasher{snap: d.n.snap}, 0
	err = d.n.each(keys.AppendSlot(nil, int(d.n.slot)), func(p keys.Parsed, key, value []byte) error {
		if cost += max(len(key)+len(value), MinDigestCost); cost >= digestStep {
			if err := pace(ctx, cost); err != nil {
				return err
			}
			cost = 0
		}
		return h.entry(&p, key, value)
	})
	if err != nil {
		return sum, err
	}
	for _, db := range d.counts.DBs {
		h.addNumbers(uint64(db.DB), uint64(slices.Index(d.table.Physical[:], db.DB)+1), db.Keys, db.Expires, db.Bytes)
	}
	if d.countsSaved && !slices.Equal(h.stored.DBs, d.counts.DBs) {
		h.addNumbers(0) // the counts would change in a restart
	}
	return h.hash.Sum128().Bytes(), pace(ctx, cost)
}

// slotHasher hashes the entries of a slot in key order.
type slotHasher struct {
	snap   *lsm.Snapshot
	hash   xxh3.Hasher
	buf    []byte
	stored keys.Counters
	// maxDead is the highest dead id. Its marker precedes all sub-keys.
	maxDead uint64
	id      uint64 // owner of the last sub-key
	dead    bool   // id is dead
}

func (h *slotHasher) entry(p *keys.Parsed, key, value []byte) error {
	switch p.Kind {
	case keys.KindCounters:
		if _, err := h.stored.Decode(value); err != nil {
			return storeerr.CorruptRecord(p.Slot, err)
		}
		return nil
	case keys.KindGarbage:
		h.maxDead = p.ID
		return nil
	case keys.KindSub:
		if err := h.enterID(p.Slot, p.ID); err != nil || h.dead {
			return err
		}
	}
	h.addNumbers(uint64(len(key)), uint64(len(value)))
	_, _ = h.hash.Write(key)
	_, _ = h.hash.Write(value)
	return nil
}

// enterID determines whether an id is dead. It reads the marker again, because a list of all dead
// ids would be unbounded. Markers are never unsaved.
func (h *slotHasher) enterID(slot uint16, id uint64) error {
	if id == h.id {
		return nil
	}
	if h.id, h.dead = id, false; id > h.maxDead {
		return nil
	}
	_, closer, err := h.snap.Get(keys.AppendGarbage(nil, slot, id))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err == nil {
		h.dead, err = true, closer.Close()
	}
	return storeerr.Wrap(err)
}

func (h *slotHasher) addNumbers(numbers ...uint64) {
	h.buf = h.buf[:0]
	for _, n := range numbers {
		h.buf = binary.AppendUvarint(h.buf, n)
	}
	_, _ = h.hash.Write(h.buf)
}
