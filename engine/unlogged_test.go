package engine

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/keys"
)

// loseTail creates a store in d whose log ends with a delta of k. Pebble has a later value.
func loseTail(t *testing.T) Options { return loseWrite(t, false) }

// loseWrite is like loseTail, but the lost write may be a deletion.
func loseWrite(t *testing.T, deletion bool) Options {
	o, k := testOptions(vfs.NewMem()), key("k")
	s := openTest(t, "d", o)
	mustSet(t, s, "k", largeText(1, 4000))
	noError(t, s.Flush(t.Context()))
	wantPrepend(t, s, "before the loss", true)
	noError(t, s.drainer.drainSlots(k.Slot))
	meta, b := keys.AppendMeta(nil, k.Slot, k.DB, k.Name), s.db.NewBatch()
	record, err := s.db.GetCopy(meta)
	noError(t, err)
	copy(record[100:], "unlogged")
	if noError(t, b.Set(meta, record, nil)); deletion {
		noError(t, b.Delete(meta, nil))
	}
	noError(t, errors.Join(s.db.ApplyAt(b, keys.ReachedDrainKey, s.End()+1000), b.Close()))
	noError(t, errors.Join(s.db.Flush(), s.CloseUnflushed()))
	return o
}

func TestLostTailVetoesDeltas(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", loseTail(t))
	noError(t, s.Stale())
	lostAt := s.recovery.To
	s.NoteBackup()
	wantPrepend(t, s, "after the loss", false) // extends the log past the reach

	s = reopen(t, s, (*Store).Close)
	s.NoteBackup()
	s.NoteSnapshot(lostAt)
	wantPrepend(t, s, "with a snapshot from before the loss", false)
	if s.HasUnrestorableDeltas(0) {
		t.Error("the delta from before the loss counts as unrestorable")
	}
	s.NoteSnapshot(s.End())
	s.deltas.verdict.Store(nil)
	wantPrepend(t, s, "after a snapshot", true)
	wantPrepend(t, reopen(t, s, (*Store).Close), "without backups", true)
}

// TestLostTailBeginsARepairTerm writes nothing, so the log stays short of the old reach.
func TestLostTailBeginsARepairTerm(t *testing.T) {
	t.Parallel()
	for _, follow := range []bool{false, true} {
		o := loseTail(t)
		o.Follow = follow
		s := openTest(t, "d", o)
		lostAt := s.recovery.To
		if noError(t, s.Promote()); s.Published() < s.RepairEnd() {
			t.Errorf("a resync in place would start at %d, before the repair term", s.Published())
		}
		if s.AheadOfLog() {
			t.Error("a demotion would cause a full sync")
		}
		if s = reopen(t, s, (*Store).Close); s.AheadOfLog() || s.RepairEnd() != lostAt+1 {
			t.Errorf("ahead of the log: %v; the repair ends at %d, want %d", s.AheadOfLog(), s.RepairEnd(), lostAt+1)
		}
		if _, err := s.Divergent(lostAt); !errors.Is(err, ErrNoRepair) {
			t.Errorf("slot repair across the loss: got %v, want ErrNoRepair", err)
		}
	}
}

// TestLostTailLeavesNoStaleKeys crashes once the log has grown past the old reach.
func TestLostTailLeavesNoStaleKeys(t *testing.T) {
	t.Parallel()
	for _, deletion := range []bool{false, true} {
		o := loseWrite(t, deletion)
		for start := range 2 {
			s, err := Open("d", o)
			noError(t, err)
			if err := s.Stale(); err != nil {
				t.Errorf("deletion %v, start %d: %v", deletion, start, err)
			}
			mustSet(t, s, "other", largeText(2, 4000))
			noError(t, s.CloseUnflushed())
		}
	}
}

func TestUnloggedFileBeginsOneRepairTerm(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	noError(t, fsutil.WriteFile(s.o.FS, "d/UNLOGGED", nil))
	want := s.End() + 1
	for range 2 {
		if s = reopen(t, s, (*Store).Close); s.RepairEnd() != want {
			t.Errorf("the repair ends at %d, want %d", s.RepairEnd(), want)
		}
	}
}

// TestFilteredLogIsNoLostTail relies on a filtered log ending before the reach, as a cut one does.
func TestFilteredLogIsNoLostTail(t *testing.T) {
	t.Parallel()
	o := loseTail(t)
	o.ReadOnly = true
	for slot, want := range map[uint16]error{key("k").Slot: ErrCorrupt, 0: nil} {
		o.OnlySlots = []uint16{slot}
		s := openTest(t, "d", o)
		if err := s.Stale(); !errors.Is(err, want) {
			t.Errorf("slot %d: got %v, want %v", slot, err, want)
		}
		noError(t, s.Close())
	}
}
