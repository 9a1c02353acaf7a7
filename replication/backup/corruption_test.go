package backup

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// newestFile returns the last name in dir with the suffix.
func (n *node) newestFile(dir, suffix string) string {
	n.t.Helper()
	names, err := n.fs.List(dir)
	n.fatal(err)
	return slices.Max(slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, suffix) }))
}

func (n *node) flipBit(path string, at int64) {
	n.t.Helper()
	f, err := n.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	n.fatal(err)
	var b [1]byte
	_, err = f.ReadAt(b[:], at)
	n.fatal(err)
	b[0] ^= 1
	_, err = f.WriteAt(b[:], at)
	n.fatal(errors.Join(err, f.Close()))
}

func TestCorruptFileFailsTheSnapshot(t *testing.T) {
	t.Parallel()
	n := newNode(t, memory())
	n.archived()
	n.write(30)
	n.fatal(n.store.Flush(t.Context()))
	name := n.newestFile("data/store", ".blob")
	n.flipBit("data/store/"+name, 100)

	run, err := n.m.Snapshot(t.Context())
	if err == nil {
		err = run.Wait(t.Context())
	}
	if !errors.Is(err, engine.ErrCorrupt) || !strings.Contains(err.Error(), name) {
		t.Fatalf("got %v, want corruption in %s", err, name)
	}
	n.newTerm() // appends a record without reading the store
	n.fatal(n.m.WaitArchived(t.Context(), n.store.Log().End()))
	n.restoreSome(1)
}

func TestArchivingContinuesAfterACorruptRecord(t *testing.T) {
	t.Parallel()
	n := newNode(t, memory())
	n.archived()
	func() {
		n.roleMu.Lock() // pauses the archiver
		defer n.roleMu.Unlock()
		n.write(10)
		n.write(40)
		n.fatal(n.store.Log().Sync())
		middle := (n.points[0].position.Offset + n.points[1].position.Offset) / 2
		n.flipBit("data/log/"+n.newestFile("data/log", ".log"), int64(middle))
	}()
	n.archived()
	n.write(10)
	n.archived()
	n.points = slices.Delete(n.points, 1, 2)
	n.restoreSome(2)

	l, err := repo.Load(t.Context(), n.b)
	n.fatal(err)
	if holes := l.Heads[0].Holes; len(holes) != 1 || !strings.Contains(holes[0].Why, "data/log/") {
		t.Errorf("got the holes %+v, want one that names the segment", holes)
	}
}

func TestRestoreRejectsAStoreCreatedMeanwhile(t *testing.T) {
	t.Parallel()
	n := prepareNode(t, memory())
	r, err := BeginRestore(n.fs, "data", "cairn restore", RestoreState{})
	n.fatal(err)
	n.start()
	n.stop()
	g := &Restorer{Bucket: n.b, Plan: &repo.Restore{}, Options: n.o}
	if err := g.Run(t.Context(), r); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("got %v, want %v", err, ErrNotEmpty)
	}
}
