package backup

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// TestImage reads keys at several points in time directly from the bucket, and compares them with a
// restore.
func TestImage(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	n := smallPieces(t, memory(), 64<<10)
	n.write(400)
	run, err := n.m.Snapshot(t.Context())
	n.fatal(err)
	n.fatal(run.Wait(t.Context()))
	first := len(n.points)
	for range 3 {
		n.write(400)
		n.archived()
	}
	for _, p := range []point{n.points[first], n.points[first+2], n.points[len(n.points)-1]} {
		n.compareImages(p)
	}
}

// TestImageOfFilesAheadOfStart reads from a snapshot whose files cover more of the log than its
// start offset, and less than its end offset. The cause here is a search index that lags behind the
// store. A flush that completes during the checkpoint has the same effect.
func TestImageOfFilesAheadOfStart(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	n := smallPieces(t, memory(), 64<<10)
	n.write(10)
	n.archived()
	hold, err := n.store.Log().Hold(n.store.End())
	n.fatal(err)
	x := &laggingIndexer{hold: hold, linked: make(chan struct{}), resume: make(chan struct{})}
	start := hold.Offset()
	n.fatal(n.store.SetIndexer(x))
	n.write(400)
	done := make(chan error, 1)
	go func() {
		run, err := n.m.Snapshot(t.Context())
		if err == nil {
			err = run.Wait(t.Context())
		}
		done <- err
	}()
	func() {
		defer close(x.resume)
		select {
		case <-x.linked:
		case err := <-done:
			t.Fatalf("the snapshot ended without the indexes: %v", err)
		}
		n.write(400)
	}()
	n.fatal(<-done)
	n.fatal(n.store.SetIndexer(nil))
	until := n.points[len(n.points)-1]
	n.write(400)
	n.archived()
	for _, p := range []point{until, n.points[len(n.points)-1]} {
		if got := n.compareImages(p); got.Start != start || got.Until != until.position.Offset {
			t.Errorf("the snapshot's log is %d to %d, want %d to %d", got.Start, got.Until, start, until.position.Offset)
		}
	}
}

// laggingIndexer makes one checkpoint start at the offset of hold. It pauses the checkpoint after
// the store's files have been linked.
type laggingIndexer struct {
	hold           *wal.Hold
	linked, resume chan struct{}
}

func (*laggingIndexer) CatalogChanged(uint8, string, []byte) {}
func (*laggingIndexer) Flushing(*engine.Txn, int) error      { return nil }

func (x *laggingIndexer) Checkpoint(string) (hold *wal.Hold, ok bool) {
	close(x.linked)
	<-x.resume
	return x.hold, false
}

// compareImages compares the images of some keys at a point with a restore of that point. It
// returns the snapshot that both are based on.
func (n *node) compareImages(p point) repo.SnapshotRef {
	t := n.t
	t.Helper()
	line := &planFor(t, n.b, n.m.o.Line.BackupRole().Line, p).Lines[0]
	o := engine.Options{FS: vfs.NewMem(), CacheBytes: 8 << 20, RecordCacheBytes: 1 << 20, MemTableBytes: 256 << 10, FreeSpaceReserve: 1}
	whole := &Fetcher{Bucket: n.b, FS: o.FS}
	n.fatal(whole.Fetch(t.Context(), "whole", line))
	n.fatal(engine.Install("whole", o))
	want, err := engine.Open("whole", o)
	n.fatal(err)
	defer func() { n.fatal(want.Close()) }()
	for i := range soak.Size(8, 20) {
		name := fmt.Append(nil, "key", i)
		f := &Fetcher{Bucket: n.b, FS: o.FS}
		image, err := f.OpenImage(t.Context(), fmt.Sprint("image", i), line, slotmap.SetOf([]slotmap.Range{{First: keys.Slot(name), Last: keys.Slot(name)}}), o)
		n.fatal(err)
		if a, b := valueOf(t, want, name), valueOf(t, image, name); !bytes.Equal(a, b) {
			t.Errorf("%s at %d: got %d bytes, want %d", name, p.position.Offset, len(b), len(a))
		}
		n.fatal(image.Close())
	}
	return line.Snapshot
}

// valueOf returns a string's value, or nil if it does not exist.
func valueOf(t testing.TB, s *engine.Store, name []byte) (value []byte) {
	t.Helper()
	k := engine.Key{Slot: keys.Slot(name), DB: s.DB(0), Name: name}
	if err := s.View(func(txn *engine.Txn) error {
		r, found, err := txn.Get(k)
		if found {
			value = append([]byte{}, r.Value...)
		}
		return err
	}, k); err != nil {
		t.Fatal(err)
	}
	return value
}
