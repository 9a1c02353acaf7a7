package backup

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/losttail"
	"github.com/cairndb/cairn/tools/poll"
)

// TestLostTailForcesASnapshot restarts a primary that leaves scheduled snapshots to a replica.
func TestLostTailForcesASnapshot(t *testing.T) {
	t.Parallel()
	n := newNode(t, memory())
	n.write(200)
	n.editLarge()
	n.archived()
	o, role := n.m.o, n.m.o.Line.BackupRole()
	n.stop()
	n.fatal(losttail.Write("data", n.o, "large"))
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

// editLarge creates the key "large", or changes its first byte.
func (n *node) editLarge() {
	k := n.store.Key("large")
	n.fatal(n.store.Update(func(tx *engine.Txn) error {
		r, _, err := tx.Get(k)
		value := make([]byte, 4000)
		n.randomize(value)
		copy(value, r.Value)
		value[0]++
		return errors.Join(err, tx.Put(k, keys.Header{Type: keys.TypeString}, value))
	}, k))
	n.note()
}

func TestDeltasWithoutBasesAreNotArchived(t *testing.T) {
	t.Parallel()
	n := newNode(t, memory())
	n.editLarge()
	n.archived()
	n.stop()
	n.fatal(losttail.Write("data", n.o, "large"))
	start := func() {
		n.start()
		poll.Until(t, "a snapshot follows the loss", func() bool { return !n.store.NeedsSnapshot() })
		n.archived()
	}
	editWithoutBackups := func() {
		var err error
		n.store, err = engine.Open("data", n.o)
		n.fatal(err)
		_, err = n.store.HoldLog(n.store.Log().Start(), engine.ForBackup, nil) // like log retention
		n.editLarge()
		n.fatal(errors.Join(err, n.store.Close()))
		start()
	}
	editWithoutBackups()
	line := repo.CutLine{Line: n.m.o.Line.BackupRole().Line, Position: n.points[1].position, Slots: "0-16383"}
	if err := n.m.PutCut(t.Context(), &repo.Cut{Title: "delta", Wall: n.m.now(), Lines: []repo.CutLine{line}}); !errors.Is(err, repo.ErrNotRestorable) {
		t.Errorf("named backup across the delta: got %v, want ErrNotRestorable", err)
	}
	n.fatal(repo.CheckNameUnused(t.Context(), n.b, "delta"))
	n.editLarge()
	n.archived()
	n.restoreSome(1)

	n.stop()
	n.fatal(losttail.Write("data", n.o, "large"))
	start()
	n.stop()
	editWithoutBackups() // this time, a snapshot has the base
	n.restoreSome(1)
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
