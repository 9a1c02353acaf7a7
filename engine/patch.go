package engine

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/cairndb/cairn/engine/internal/damage"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/diskio"
	"github.com/cairndb/cairn/engine/internal/offline"
)

// This file is the engine's side of the repair of damaged slots; see replication/repair_ranges.go.

// MayFailToReopen reports whether the store has damage that Open might not tolerate.
// For the server.
func (s *Store) MayFailToReopen() bool { return s.damage.MayPreventOpen() }

// DamagedRanges returns the slots whose replacement takes the store's damaged tables and blob files
// out of use. For the server.
func (s *Store) DamagedRanges() (ranges []SlotRange) {
	for _, r := range damage.Merge(slices.Concat(s.damage.SlotsToReplace(), s.slotsWithoutCounters(), s.staleSlots())) {
		ranges = append(ranges, SlotRange(r))
	}
	return ranges
}

// RetiresDamage reports whether a damaged file is about to go out of use. For the server.
func (s *Store) RetiresDamage() bool { return s.damage.Retiring() }

// UnreadableSlots reads slots, and returns those that are corrupt. For the server.
func (s *Store) UnreadableSlots(ctx context.Context, ranges []SlotRange) (slots []uint16, err error) {
	discard := s.newBatchWriter(ctx, func(SlotBatch) error { return nil })
	for _, r := range ranges {
		for slot := r.First; slot <= r.Last; slot++ {
			if _, err := s.copySlot(slot, discard); errors.Is(err, ErrCorrupt) || diskio.IsMediaError(err) {
				slots = append(slots, slot)
			} else if err != nil {
				return nil, err
			}
		}
	}
	return slots, nil
}

// Patch stages copies of slot ranges in the directories of Incoming. For the server.
type Patch struct {
	s      *Store
	copies []offline.RangeCopy
}

// NewPatch returns an empty patch for the store. For the server.
func (s *Store) NewPatch() *Patch { return &Patch{s: s} }

// Add writes output of CopyRange that covers the slots to the disk, and syncs and verifies it.
func (p *Patch) Add(ctx context.Context, slots SlotRange, in io.Reader) error {
	c, err := offline.StageRange(ctx, p.s.dir, p.s.db, slots.First, slots.Last, in)
	if err == nil {
		p.copies = append(p.copies, c)
	}
	return err
}

// Apply replaces the slots of the store, which must be closed by now. The copies must have been
// made between the offsets from and until of its own history. After an error or a crash the store
// has the same contents, and some of its damage may remain.
func (p *Patch) Apply(dir string, o Options, from, until Offset) error {
	return modifyOffline(dir, &o, func(d datadir.Dir) error { return o.offline(d).Patch(p.copies, from, until) })
}
