package engine

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/keys"
)

// loseTail creates a store in d whose log ends with a delta of k. Pebble has a later value.
func loseTail(t *testing.T) Options {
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
	noError(t, errors.Join(b.Set(meta, record, nil), s.db.ApplyAt(b, keys.ReachedDrainKey, s.End()+1000), b.Close()))
	noError(t, errors.Join(s.db.Flush(), s.CloseUnflushed()))
	return o
}

func TestLostTailVetoesDeltas(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", loseTail(t))
	noError(t, s.Stale())
	wantPrepend(t, s, "after the loss", false) // extends the log past the reach

	s = reopen(t, s, (*Store).Close)
	wantPrepend(t, s, "restart without backups", true)
	noError(t, s.Close())
	s.NoteSnapshot() // the directory may belong to another store by now

	s = reopen(t, s, (*Store).Close)
	s.NoteBackup()
	wantPrepend(t, s, "restart before a snapshot", false)
	s.NoteSnapshot()
	s.deltas.verdict.Store(nil)
	wantPrepend(t, s, "after a snapshot", true)
	if reopen(t, s, (*Store).Close).NeedsSnapshot() {
		t.Error("a restart needs another snapshot")
	}
}

func TestLostTailEndsWithAFullSync(t *testing.T) {
	t.Parallel()
	o := loseTail(t)
	s := openTest(t, "d", o)
	noError(t, errors.Join(s.Close(), o.FS.MkdirAll(s.dir.Join(datadir.NewStoreDir), 0o755), o.FS.MkdirAll(s.dir.Join(datadir.NewLogDir), 0o755)))
	noError(t, Install("d", o))
	if before, after := s.NeedsSnapshot(), openTest(t, "d", o).NeedsSnapshot(); !before || after {
		t.Errorf("needs a snapshot: %v before the sync, and %v after it", before, after)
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
