package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"

	"github.com/cairndb/cairn/engine/internal/damage"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// SlotRange is an inclusive range of slots. For the server.
type SlotRange struct{ First, Last uint16 }

// Damage describes a file that is corrupt, truncated, missing or unreadable. For the server.
type Damage struct {
	// File is relative to the data directory, such as store/000012.sst. It is "store" if slots lost
	// their counters at startup, and no damaged file accounts for that, or if keys have missed a
	// logged delta.
	File string
	// Slots may have unreadable keys. They are sorted and disjoint, and empty if all keys are
	// intact, as with a log segment, a search index, the MANIFEST or a Bloom filter.
	Slots []SlotRange
}

// Health is the condition of a store's files and disk. For the server.
type Health struct {
	// Damage lists the files in use whose damage a second read has confirmed. It survives restarts.
	Damage []Damage
	// Unwritable is set while the disk is full or failing. The size limit, the store's role, Close
	// and write stalls do not set it.
	Unwritable error
	// NearlyFull is set while free space is below 1.25 times the reserve.
	NearlyFull bool
}

// Health returns the store's health. It never waits for the disk, and may be called after Close.
// For the server.
func (s *Store) Health() Health {
	free, reserve := s.DiskSpace()
	h := Health{Unwritable: s.unwritable(), NearlyFull: nearlyFull(free, reserve, 0)}
	unexplained := s.lostCounters && s.damage.Settled()
	all := s.damage.Damage()
	lost := s.staleSlots()
	if unexplained && !slices.ContainsFunc(all, func(d damage.Damage) bool { return len(d.Slots) > 0 }) {
		lost = append(lost, s.slotsWithoutCounters()...)
	}
	if len(lost) > 0 {
		all = append(all, damage.Damage{File: datadir.StoreDir, Slots: damage.Merge(lost)})
	}
	for _, d := range all {
		var slots []SlotRange
		for _, r := range d.Slots {
			slots = append(slots, SlotRange(r))
		}
		h.Damage = append(h.Damage, Damage{File: d.File, Slots: slots})
	}
	return h
}

func (s *Store) slotsWithoutCounters() (lost []damage.SlotRange) {
	for slot := range uint16(keys.Slots) {
		if s.counters.Lost(slot) {
			lost = append(lost, damage.SlotRange{First: slot, Last: slot})
		}
	}
	return damage.Merge(lost)
}

// Stale returns an ErrCorrupt if a key has missed a logged delta, and otherwise nil.
// For the server.
func (s *Store) Stale() error { return s.stale.Err() }

func (s *Store) staleSlots() (ranges []damage.SlotRange) {
	for _, slot := range s.stale.Slots() {
		ranges = append(ranges, damage.SlotRange{First: slot, Last: slot})
	}
	return ranges
}

// vacant implements damage.Options.Vacant. The publish lock must be held.
func (s *Store) vacant(slot uint16) bool {
	if !s.counters.EmptyLocked(slot) || s.records.HasUnsaved(slot) || s.slots[slot].importing != nil {
		return false
	}
	var c keys.Counters
	s.counters.Logged(&c, slot)
	return c.NextID <= 1 // without ids, it has no dead or unfinished values either
}

// unwritable returns Health.Unwritable.
func (s *Store) unwritable() error {
	a, fs := &s.admission, s.db.FS()
	err := s.log.Err()
	if a.space.Low() || fs.Full() {
		err = a.diskFullError()
	} else if err == nil && (fs.FailedRecently() || a.stalled.active.Load()) {
		err = fs.Unwritable()
	}
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		err = nil
	}
	if err = cmp.Or(s.failure.Err(), err); s.closed.Load() || s.o.ReadOnly {
		return nil
	}
	return err
}

// maxListedFiles limits Stats.CorruptFiles.
const maxListedFiles = 8

// healthStats sets st.Health and st.CorruptFiles.
func (s *Store) healthStats(st *Stats) {
	h := s.Health()
	var names []string
	for _, d := range slices.Backward(h.Damage) { // store/ matters most
		names = append(names, d.File)
	}
	st.CorruptFiles = strings.Join(names[:min(len(names), maxListedFiles)], ",")
	switch {
	case len(names) > 0:
		st.Health = "corrupt"
	case h.Unwritable != nil:
		st.Health = "unwritable"
	default:
		st.Health = "ok"
	}
}

// retireSegment implements damage.Options.RetireSegment. Once the store has flushed the segment's
// records, a start skips its damage, and dropping it is the whole repair.
func (s *Store) retireSegment(ctx context.Context, segment wal.SegmentInfo) error {
	s.publishMu.Lock()
	err := s.log.Seal(segment)
	s.publishMu.Unlock()
	if err := errors.Join(err, s.Flush(ctx)); err != nil {
		return err
	}
	all := s.log.Segments()
	next := slices.IndexFunc(all, func(other wal.SegmentInfo) bool { return other.Start > segment.Start })
	if next < 0 { // the segment was empty, so Seal has replaced its file
		s.damage.Suspect(s.o.FS.PathJoin(datadir.LogDir, segment.Name))
		return nil
	}
	s.dropper.retire(all[next].Start)
	return nil
}
