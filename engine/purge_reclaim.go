package engine

import (
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
)

// ReclaimOptions control the removal of links: the names by which values refer to other keys, as a
// time series does in its compaction rules. A link to a missing key retains a deleted name, but
// also lets that key be restored or migrated after the other.
type ReclaimOptions struct {
	// KeepLinks keeps the links to missing keys.
	KeepLinks bool
	// Migrating, if set, reports whether a slot's keys are divided between this store and another.
	// Reclaim removes no link there until that has ended. The slot is locked during the call.
	Migrating func(slot uint16) bool
}

func (o *ReclaimOptions) delays(slot uint16) bool {
	return !o.KeepLinks && o.Migrating != nil && o.Migrating(slot)
}

// Reclaim deletes, through the log, what is logically gone but still stored: expired keys and
// fields, flushed databases, dead sub-keys, and the remains that Options.Scrubber finds in live
// values; see docs/internals/erasure.md for what those may retain. It returns the log offset after
// the deletions, for PurgeTo. A follower gets ErrReplica. It waits for running slot imports, and
// while expiry is paused or suspended, except as DelegateExpiry describes.
func (s *Store) Reclaim(ctx context.Context, o ReclaimOptions, progress func(PurgeProgress)) (Offset, error) {
	err := s.runPurge(ctx, progress, func(p *purge) error {
		p.step, p.reclaim = PurgeReclaim, o
		p.report(0, 0, "")
		// Each of the others may leave dead ids.
		for _, step := range []func() error{p.awaitImports, p.expire, p.awaitFlushedDBs, p.scrub, p.awaitDeadIDs} {
			if err := step(); err != nil {
				return err
			}
		}
		return p.leading()
	})
	return s.log.End(), err
}

// leading returns ErrReplica if the store has started to follow, which stops its own deletions.
func (p *purge) leading() error {
	if p.s.Following() {
		return ErrReplica
	}
	return nil
}

// awaitImports waits for the running slot imports, whose keys neither expire nor are reclaimed.
func (p *purge) awaitImports() error {
	slots := p.s.Importing()
	return p.await("a slot migration", func() (bool, error) {
		slots = slices.DeleteFunc(slots, func(slot uint16) bool { return !p.s.IsImporting(slot) })
		return len(slots) == 0, p.leading()
	})
}

// expire deletes the keys and fields that have expired by now.
func (p *purge) expire() error {
	s, e := p.s, p.s.newExpirer()
	e.purging = true
	now := s.nowMillis()
	for slot := range uint16(keys.Slots) {
		if s.expiries.postponed.Load() && s.expiries.earliest[slot].Load() != 0 {
			e.t.Lock([]uint16{slot}, true) // a read error may have made the time too late
			s.expiries.lower(slot, 1)
			e.t.Discard()
		}
		due := func() bool {
			at := s.expiries.earliest[slot].Load()
			return at != 0 && at < now && !s.expiries.delegated.Load()
		}
		if !due() {
			continue
		}
		err := p.await("expiry to resume", func() (bool, error) {
			if _, err := s.TryAdmitDelete(); err != nil || p.ctx.Err() != nil {
				return false, err
			}
			err := e.expire(slot)
			return !due(), err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitFlushedDBs waits until the reclaimer has removed the databases that are flushed now.
func (p *purge) awaitFlushedDBs() error {
	flushed := p.s.dbs.Load().Dirty
	return p.await("the removal of flushed databases", func() (bool, error) {
		for db, dirty := range p.s.dbs.Load().Dirty {
			flushed[db] = flushed[db] && dirty
		}
		return !slices.Contains(flushed[:], true), p.leading()
	})
}

// maxAwaitedIDs limits the dead ids that a purge holds in memory.
const maxAwaitedIDs = 1 << 16

// awaitDeadIDs waits until the reclaimer has removed the ids that are dead now.
func (p *purge) awaitDeadIDs() error {
	for from := keys.AppendSlot(nil, 0); from != nil; {
		var markers [][]byte
		var err error
		if markers, from, err = p.listGarbage(from); err != nil {
			return err
		}
		err = p.await("the removal of deleted collections", func() (bool, error) {
			for ; len(markers) > 0; markers = markers[1:] {
				if marker, err := p.s.db.GetCopy(markers[0]); err != nil {
					return false, err
				} else if marker != nil {
					return false, p.leading()
				}
			}
			return true, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// listGarbage returns garbage markers from a key on. next is nil if there are no others.
func (p *purge) listGarbage(from []byte) (markers [][]byte, next []byte, err error) {
	it, err := p.s.db.NewIter(&pebble.IterOptions{})
	if err != nil {
		return nil, nil, storeerr.Wrap(err)
	}
	defer it.Close()
	pace := p.newPacer()
	for slot := uint16(from[0])<<8 | uint16(from[1]); slot < keys.Slots; slot++ {
		if !p.hasHadIDs(slot) {
			continue
		}
		if err := pace(); err != nil {
			return nil, nil, err
		}
		it.SetBounds(keys.AppendKind(nil, slot, keys.KindGarbage), keys.AppendKindEnd(nil, slot, keys.KindGarbage))
		for ok := it.SeekGE(from); ok; ok = it.Next() {
			if len(markers) == maxAwaitedIDs {
				return markers, slices.Clone(it.Key()), nil
			}
			markers = append(markers, slices.Clone(it.Key()))
		}
		if err := it.Error(); err != nil {
			return nil, nil, storeerr.Wrap(err)
		}
	}
	return markers, nil, nil
}

// hasHadIDs reports whether a slot has ever committed an id.
func (p *purge) hasHadIDs(slot uint16) bool {
	var c keys.Counters
	p.s.counters.Logged(&c, slot)
	return c.NextID > 1
}

// newPacer returns a function to call between small units of work. It limits them to the share of
// a compaction while the store serves clients, and fails once the purge is canceled.
func (p *purge) newPacer() func() error {
	pace := p.s.db.NewPacer()
	return func() error {
		pace()
		return p.ctx.Err()
	}
}
