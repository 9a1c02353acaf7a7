package engine

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	wal "github.com/cairndb/cairn/engine/log"
)

// Log that recovery does not need never causes a write to be rejected. As the disk fills, the store
// gives it up in this order:
//
//  1. Retained log, which no reader is waiting for. See logDropper.maxLogBytes.
//  2. Holds for repairs, whose checkpoints also pin obsolete tables.
//  3. The other holds, oldest first, until enough space is free. The log can only lose a prefix, so
//     revoking a younger hold would free nothing, however cheaply its holder could start again.

// HoldPurpose identifies the holder of a LogHold. For the server.
type HoldPurpose int

// Purposes of a LogHold, and what each holder does after a revocation.
const (
	ForReplica    HoldPurpose = iota // starts a full sync
	ForRepair                        // fails, and is retried
	ForMigration                     // copies its slots again
	ForBackup                        // has a gap until the next snapshot
	ForSearch                        // verifies the indexes against the keys
	ForCheckpoint                    // fails
	ForChanges                       // reports that its position is too old
	holdPurposes
)

// String returns the purpose's name in INFO and in log messages.
func (p HoldPurpose) String() string {
	return [holdPurposes]string{"replica", "repair", "migration", "backup", "search", "checkpoint", "changes"}[p]
}

// ErrHoldRevoked indicates that the store has revoked a LogHold. For the server.
var ErrHoldRevoked = errors.New("engine: held log was released because the disk is nearly full")

// maxHoldMargin limits the free space that is kept for the writes that arrive before a revocation
// has freed any.
const maxHoldMargin = 2 << 30

// LogHold keeps the log from an offset on, until it is released or revoked. It is safe for
// concurrent use. For the server.
type LogHold struct {
	set      *holdSet
	hold     *wal.Hold
	purpose  HoldPurpose
	takenAt  Offset // the end of the log
	onRevoke func()
	err      atomic.Pointer[error]
}

// HoldLog keeps the log from an offset on while disk space permits. It returns wal.ErrDropped if
// that offset is no longer in the log.
//
// onRevoke, which may be nil, is called once if the store revokes the hold. It runs before the log
// is dropped, so it may take a new hold at a later offset. It must not block. For the server.
func (s *Store) HoldLog(from Offset, purpose HoldPurpose, onRevoke func()) (*LogHold, error) {
	hold, err := s.log.Hold(from)
	if err != nil {
		return nil, err
	}
	set := &s.dropper.holds
	h := &LogHold{set: set, hold: hold, purpose: purpose, takenAt: s.log.End(), onRevoke: onRevoke}
	set.mu.Lock()
	defer set.mu.Unlock()
	set.active = append(set.active, h)
	return h, nil
}

// Offset returns the oldest offset that the hold keeps.
func (h *LogHold) Offset() Offset { return h.hold.Offset() }

// Move advances the hold. It never moves it backwards.
func (h *LogHold) Move(to Offset) { h.hold.Move(to) }

// Release ends the hold. It is idempotent.
func (h *LogHold) Release() { h.set.release(func(other *LogHold) bool { return other == h }) }

// Err returns an error that wraps ErrHoldRevoked if the hold has been revoked, and otherwise nil.
func (h *LogHold) Err() error {
	if err := h.err.Load(); err != nil {
		return *err
	}
	return nil
}

// holdSet is the set of a store's holds.
type holdSet struct {
	revocations atomic.Uint64

	mu     sync.Mutex
	active []*LogHold
}

// release ends the matching holds, and returns them.
func (set *holdSet) release(match func(*LogHold) bool) (released []*LogHold) {
	set.mu.Lock()
	defer set.mu.Unlock()
	set.active = slices.DeleteFunc(set.active, func(h *LogHold) bool {
		if !match(h) {
			return false
		}
		h.hold.Release()
		released = append(released, h)
		return true
	})
	return released
}

// heldBytes returns how much of the log before needed is held for each purpose.
func (set *holdSet) heldBytes(needed Offset) (bytes [holdPurposes]uint64) {
	set.mu.Lock()
	defer set.mu.Unlock()
	for _, h := range set.active {
		bytes[h.purpose] = max(bytes[h.purpose], needed-min(h.Offset(), needed))
	}
	return bytes
}

// oldest returns the least offset that is held for a purpose. ok is false without such a hold.
func (set *holdSet) oldest(purpose HoldPurpose) (from Offset, ok bool) {
	set.mu.Lock()
	defer set.mu.Unlock()
	for _, h := range set.active {
		if at := h.Offset(); h.purpose == purpose && (!ok || at < from) {
			from, ok = at, true
		}
	}
	return from, ok
}

// oldestHold returns how much of the log before needed the oldest hold keeps, and where its first
// segment ends. It returns zeros for less than a segment, so that a reader that keeps up is
// unaffected by a full disk.
func (d *logDropper) oldestHold(needed Offset) (bytes uint64, segmentEnd Offset) {
	held := d.holds.heldBytes(needed)
	bytes = slices.Max(held[:])
	if bytes < uint64(d.s.o.LogSegmentBytes) {
		return 0, 0
	}
	for _, s := range d.s.log.Segments() {
		if needed-bytes < s.Start && s.Start <= needed {
			return bytes, s.Start
		}
	}
	return 0, 0 // recovery needs the rest of a large segment
}

// nearlyFull reports whether free space is too close to the reserve for this much log to be held.
func nearlyFull(free, reserve, held uint64) bool {
	return free < reserve || free-reserve < max(reserve/4, min(held/2, maxHoldMargin))
}

// revokeHolds revokes holds until the disk is no longer nearly full, and returns the offset before
// which the log must be dropped for that. avail is the free disk space. d.mu must be held.
func (d *logDropper) revokeHolds(needed Offset, avail uint64) (before Offset) {
	log, reserve := d.s.log, d.s.admission.space.Reserve()
	free := func() uint64 { return avail + uint64(log.DroppableBytes(needed)) }
	if held, _ := d.oldestHold(needed); nearlyFull(free(), reserve, held) {
		// Without writes, no more tables become obsolete.
		d.revoke(avail, func(h *LogHold) bool { return h.purpose == ForRepair && log.End() > h.takenAt })
	}
	for {
		held, end := d.oldestHold(needed)
		if end <= before || !nearlyFull(free(), reserve, held) {
			return before
		}
		before = end
		d.revoke(avail, func(h *LogHold) bool { return h.Offset() < before })
	}
}

func (d *logDropper) revoke(avail uint64, match func(*LogHold) bool) {
	for _, h := range d.holds.release(match) {
		h.err.Store(new(fmt.Errorf("%w (%d MiB free)", ErrHoldRevoked, avail>>20)))
		d.holds.revocations.Add(1)
		d.s.o.Logger.Warn("store: the disk is nearly full; releasing held log",
			"holder", h.purpose.String(), "offset", h.Offset(), "available", avail)
		if h.onRevoke != nil {
			h.onRevoke()
		}
	}
}
