package names

import (
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// applyBytes is the size of the changes at which they are applied in the background.
	applyBytes = 64 << 10
	// maxReaderBacklog limits the changes that a reader applies or waits for.
	maxReaderBacklog = 4 * applyBytes
	// maxMemTables limits the unflushed memtables. maxPendingMemTables limits, in the same unit, the
	// changes that wait for them. Writes never wait for the index, so it fails beyond that.
	maxMemTables, maxPendingMemTables = 4, 4
)

var errBehind = errors.New("it cannot keep up with the writes")

// instance is an index from its creation until it is discarded. The lock order is use, mu,
// pendingMu.
type instance struct {
	o       *Options
	db      *pebble.DB
	failure *storeerr.Failure
	wake    chan<- struct{}
	slots   slotTable

	use     wake.Mutex    // held shared by readers, so that db stays open
	closing chan struct{} // closed before use is locked exclusively

	mu    sync.Mutex // serializes apply, and guards large
	large largePrefixes

	pendingMu  sync.Mutex    // guards the changes of slots, and the following
	pending    *pebble.Batch // nil if there are no changes
	unnotified int           // bytes recorded since the worker was last woken
	keyBuf     []byte

	backlog   atomic.Int64 // bytes that are pending or being applied
	congested atomic.Bool  // set while Pebble has too many memtables
	diskBytes atomic.Int64

	build  builder
	pacing pacing
}

// add appends a change to the pending ones. A generation of 0 deletes the name. pendingMu must be
// held.
func (in *instance) add(db uint8, name []byte, generation uint32) {
	if len(name) == 0 { // it has no prefix; see stateKey
		return
	}
	if in.pending == nil {
		in.pending = in.db.NewBatch()
	}
	size := -in.pending.Len()
	in.keyBuf = append(append(in.keyBuf[:0], db), name...)
	// Writes to a batch without an index cannot fail.
	if generation == 0 {
		_ = in.pending.Delete(in.keyBuf, nil)
	} else {
		var value [binary.MaxVarintLen32]byte
		_ = in.pending.Set(in.keyBuf, binary.AppendUvarint(value[:0], uint64(generation)), nil)
	}
	if cap(in.keyBuf) > applyBytes {
		in.keyBuf = nil
	}
	size += in.pending.Len()
	in.backlog.Add(int64(size))
	if in.unnotified += size; in.unnotified >= applyBytes {
		in.unnotified = 0
		wake.Notify(in.wake)
	}
}

// generationOf decodes the value of an entry. It returns 0 for a deletion.
func generationOf(value []byte) uint32 {
	generation, _ := binary.Uvarint(value)
	return uint32(generation)
}

// apply moves the pending changes to Pebble and to the windows. mu must be held.
func (in *instance) apply() error {
	in.pendingMu.Lock()
	b, size := in.pending, in.backlog.Load()
	in.pending = nil
	in.pendingMu.Unlock()
	if b != nil {
		in.failOn(errors.Join(in.large.update(b), in.db.Apply(b, pebble.NoSync), b.Close()))
		in.backlog.Add(-size)
	}
	return in.failure.Err()
}

// maintain applies the pending changes and continues the build. It returns the time until there may
// be more work.
func (in *instance) maintain() (time.Duration, error) {
	if err := in.failure.Err(); err != nil {
		return 0, err
	}
	m := in.db.Metrics()
	in.diskBytes.Store(int64(m.DiskSpaceUsage()))
	if !in.o.Source.HasRoom(in.diskBytes.Load()) {
		return 0, errNoRoom
	}
	memTables := float64(m.MemTable.Size) / float64(in.o.MemTableBytes)
	in.pacing.hurried.Store(m.Levels[0].Sublevels >= hurryDepth || memTables > maxMemTables-1)
	// Pebble's own limit would block readers, and would block indefinitely if flushes fail.
	if in.congested.Store(memTables > maxMemTables); in.congested.Load() {
		return flushPoll, nil
	}
	in.mu.Lock()
	err := in.apply()
	in.mu.Unlock()
	if err != nil || in.slots.missing.Load() == 0 {
		return roomPoll, err
	}
	if in.buildWaits(m) {
		return buildPoll, nil
	}
	return 0, in.build.step(in)
}

// close waits for the readers, and closes Pebble without flushing it. Changes may still be recorded.
func (in *instance) close() {
	close(in.closing)
	in.pacing.hurried.Store(true)
	in.use.Lock()
	defer in.use.Unlock()
	in.failOn(in.db.Close())
}

// failOn fails the index unless err is nil.
func (in *instance) failOn(err error) {
	if err != nil {
		in.failure.Set(err)
	}
}

// acquire keeps Pebble open until release is called. It returns false if it is being closed.
func (in *instance) acquire() bool {
	if in.isClosing() {
		return false
	}
	if in.use.RLock(); in.isClosing() {
		in.use.RUnlock()
		return false
	}
	return true
}

func (in *instance) release() { in.use.RUnlock() }

func (in *instance) isClosing() bool {
	select {
	case <-in.closing:
		return true
	default:
		return false
	}
}

// builder adds the names of the slots that are not covered.
type builder struct {
	slot       uint16
	position   uint64 // see Source.ReadNames
	generation uint32 // of the slot, when position was 0
	pace       func()
}

// step reads names until there are enough to apply, or all slots are covered.
func (b *builder) step(in *instance) (err error) {
	add := func(db uint8, name []byte) {
		in.pendingMu.Lock()
		defer in.pendingMu.Unlock()
		// A flush may have advanced the generation while ReadNames waited for its lock.
		in.add(db, name, in.slots.all[b.slot].generation.Load())
	}
	for in.slots.missing.Load() > 0 && in.backlog.Load() < applyBytes {
		s := &in.slots.all[b.slot]
		if !s.uncovered.Load() {
			b.slot, b.position = (b.slot+1)%keys.Slots, 0
			continue
		}
		if generation := s.generation.Load(); generation != b.generation || b.position == 0 {
			b.generation, b.position = generation, 0
		}
		if b.position, err = in.o.Source.ReadNames(b.slot, b.position, add); err != nil {
			return err
		}
		in.pendingMu.Lock()
		if b.position == 0 && s.generation.Load() == b.generation {
			in.slots.setCovered(b.slot, true)
		}
		in.pendingMu.Unlock()
		b.pace()
	}
	return nil
}
