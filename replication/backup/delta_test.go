package backup

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
)

// TestLostTailForcesASnapshot restarts a primary that leaves scheduled snapshots to a replica.
func TestLostTailForcesASnapshot(t *testing.T) {
	t.Parallel()
	n := newNode(t, memory())
	n.write(200)
	n.archived()
	o, role := n.m.o, n.m.o.Line.BackupRole()
	n.stop()
	n.fatal(fsutil.WriteFile(n.fs, "data/UNLOGGED", nil))
	store, err := engine.Open("data", n.o)
	n.fatal(err)
	from := store.End()
	start := func(role Role) {
		n.store, o.Line, o.Store = store, member(role), func() *engine.Store { return store }
		n.m, err = New(o)
		n.fatal(err)
		n.m.Adopt(store)
	}
	start(Role{}) // takes no snapshot
	if n.write(200); store.DeltasEnd() > from {
		t.Error("logged a delta before the snapshot")
	}
	n.m.Close()
	role.Snapshots = false
	start(role)
	poll.Until(t, "the primary has taken a snapshot", func() bool {
		n.m.snapshots.wake()
		return !store.NeedsSnapshot()
	})
	poll.Until(t, "deltas resume", func() bool {
		n.write(20)
		return store.DeltasEnd() > from
	})
	n.archived()
	last := n.points[len(n.points)-1]
	plan := planFor(t, n.b, role.Line, last)
	if until := plan.Lines[0].Snapshot.Until; until < from {
		t.Errorf("the snapshot ends at %d, before the restart at %d", until, from)
	}
	restoreAndCompare(t, n.b, plan, last)
}

func TestRestoreRejectsADeltaWithoutBase(t *testing.T) {
	t.Parallel()
	const slot = 7
	n := newNode(t, memory())
	n.write(10)
	n.archived()
	var b pebble.Batch
	copyOneByte := append(make([]byte, 16, 20), 1, 0, 1, 1)
	n.fatal(b.Merge(keys.AppendSub(nil, slot, 1, []byte("a")), copyOneByte, nil))
	log, at := n.store.Log(), n.points[0]
	end, err := log.Append(wal.KindDeltas, []uint16{slot}, []byte{1}, b.Repr()[batchrepr.HeaderLen:])
	n.fatal(errors.Join(err, log.Sync()))
	n.write(1)
	n.archived()
	at.position = repo.Position{Terms: log.Terms(), Offset: end}
	line, o := &planFor(t, n.b, n.m.o.Line.BackupRole().Line, at).Lines[0], n.o
	check := func(what string, s *engine.Store, err, want error) {
		if err == nil {
			n.fatal(s.Close())
		}
		if !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", what, err, want)
		}
	}
	for only, want := range map[uint16]error{slot: engine.ErrCorrupt, slot + 1: nil} {
		f := &Fetcher{Bucket: n.b, FS: vfs.NewMem()}
		s, err := f.OpenImage(t.Context(), "image", line, slotmap.SetOf([]slotmap.Range{{First: only, Last: only}}), o)
		check("image", s, err, want)
	}
	o.FS = vfs.NewMem()
	n.fatal((&Fetcher{Bucket: n.b, FS: o.FS}).Fetch(t.Context(), "new", line))
	s, err := install(o.FS, "new", o)
	check("restore", s, err, engine.ErrCorrupt)
}
