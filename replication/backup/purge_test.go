package backup

import (
	"bytes"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/zstd"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/erasetest"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
)

// unpack copies objects to the directory "objects" of a new file system, and decompresses the log.
func (n *node) unpack(names []string) vfs.FS {
	fs := vfs.NewMem()
	n.fatal(fs.MkdirAll("objects", 0o700))
	for _, name := range names {
		r, err := n.b.Get(n.t.Context(), name, 0, -1)
		n.fatal(err)
		content, err := io.ReadAll(r)
		n.fatal(err)
		n.fatal(r.Close())
		if strings.HasPrefix(name, "log/") {
			dec, err := zstd.NewReader(bytes.NewReader(content), zstd.WithDecoderConcurrency(1))
			n.fatal(err)
			content, err = io.ReadAll(dec)
			dec.Close()
			n.fatal(err)
		} else if bytes.HasSuffix(content, []byte("🪳🪳")) { // the magic number of a table
			name += ".sst"
		}
		n.fatal(fsutil.WriteFile(fs, "objects/"+strings.ReplaceAll(name, "/", "-"), content))
	}
	return fs
}

// objectsOf returns the objects that the restore of a named backup reads.
func (n *node) objectsOf(cut string) (names []string) {
	l, err := repo.Load(n.t.Context(), n.b)
	n.fatal(err)
	plan, err := repo.Plan(l, repo.Target{Cut: cut})
	n.fatal(err)
	manifest, err := repo.Get[repo.Snapshot](n.t.Context(), n.b, plan.Lines[0].Snapshot.Name())
	n.fatal(err)
	for _, f := range manifest.Files {
		names = append(names, f.Key)
	}
	for _, p := range plan.Lines[0].Log {
		names = append(names, p.Name())
	}
	return names
}

func (n *node) allObjects() (names []string) {
	for _, prefix := range []string{"data/", "log/"} {
		n.fatal(n.b.List(n.t.Context(), prefix, "", func(o bucket.Object) error {
			names = append(names, o.Name)
			return nil
		}))
	}
	return names
}

func (n *node) nameBackup(name string) {
	n.archived()
	j, err := n.m.Begin(n.t.Context(), name)
	n.fatal(err)
	poll.Until(n.t, "the backup has ended", func() bool { return !j.Running() })
	n.fatal(j.Status().Err)
}

func TestPurgedDataLeavesTheBackup(t *testing.T) {
	t.Parallel()
	for name, writes := range map[string]int{"idle": 0, "busy": 20} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var late atomic.Int64
			clock := func() time.Time { return time.Now().Add(time.Duration(late.Load())) }
			n := prepareNode(t, buckettest.NewMemory(clock))
			n.clock, n.o.Now = clock, clock
			n.start()
			t.Cleanup(n.stop)
			n.write(20)
			marker, tx := erasetest.Marker(), n.store.NewTxn()
			k := engine.Key{Slot: keys.Slot([]byte("tenant")), DB: n.store.DB(0), Name: []byte("tenant")}
			tx.Lock([]uint16{k.Slot}, true)
			n.fatal(tx.Put(k, keys.Header{Type: keys.TypeString}, []byte(marker)))
			n.fatal(tx.Commit())
			n.nameBackup("live")
			tx.Lock([]uint16{k.Slot}, true)
			_, err := tx.Delete(k)
			n.fatal(err)
			n.fatal(tx.Commit())
			n.nameBackup("deleted")
			erasetest.Require(t, n.unpack(n.objectsOf("live")), "objects", marker)

			purged, err := n.store.Purge(t.Context(), nil)
			n.fatal(err)
			n.write(writes)
			n.fatal(n.m.SnapshotAfterPurge(t.Context(), purged.Offset))
			remnants, err := n.m.Remnants(t.Context(), clock())
			n.fatal(err)
			if len(remnants.Backups) != 2 || remnants.To.IsZero() || len(remnants.Exceptions()) != 0 {
				t.Errorf("got %+v, want two backups, a period and no exception", remnants)
			}
			n.write(writes)
			n.note()
			n.archived()
			last := n.points[len(n.points)-1]
			last.wall = n.m.now()
			plan := planFor(t, n.b, n.m.o.Line.BackupRole().Line, last) // takes no snapshot
			restoreAndCompare(t, n.b, plan, last)
			erasetest.Forbid(t, n.unpack(n.objectsOf(plan.Cut.Title)), "objects", marker)
			erasetest.Require(t, n.unpack(n.allObjects()), "objects", marker)

			// The last prune before the date may be a day earlier.
			for _, at := range []time.Time{clock().Add(2 * mergeAfter), remnants.RemovedBy.Add(-pruneEvery - pruneCheckInterval)} {
				late.Store(int64(time.Until(at)))
				n.archived()
			}
			_, err = repo.Prune(t.Context(), n.b, "", repo.ConfiguredRetention, clock())
			n.fatal(err)
			n.m.Close()
			erasetest.Forbid(t, n.unpack(n.allObjects()), "objects", marker)
		})
	}
}
