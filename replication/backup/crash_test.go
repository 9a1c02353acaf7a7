package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// A crash test writes at random while the storage fails at random. At a random file system write,
// it clones the node's file system as a kill or a power loss would leave it, and continues with the
// clone. The bucket may hold records that the clone lacks; they form a dead branch. In every case,
// each manifest's objects must exist, and every point of the surviving history must restore
// exactly.

// crasher copies the file system at the n-th write operation from now.
type crasher struct {
	countdown atomic.Int64
	mu        sync.Mutex
	fs        *vfs.MemFS
	cfg       vfs.CrashCloneCfg
	crashed   *vfs.MemFS
	where     string
}

func (c *crasher) String() string { return "crasher" }

// MaybeError is called before each operation of the file system.
func (c *crasher) MaybeError(op errorfs.Op) error {
	if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && c.countdown.Add(-1) == 0 {
		c.crash(fmt.Sprint(op.Kind, " ", filepath.Base(op.Path)))
	}
	return nil
}

func (c *crasher) crash(where string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.crashed == nil {
		c.crashed, c.where = c.fs.CrashClone(c.cfg), where
	}
}

func (c *crasher) done() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.crashed != nil
}

// flaky returns a rule that occasionally injects each kind of fault.
func flaky(seed uint64) func(buckettest.Call) buckettest.Fault {
	rng := rand.New(rand.NewPCG(seed, 2))
	return func(c buckettest.Call) buckettest.Fault {
		switch n := rng.IntN(40); {
		case n == 0:
			return buckettest.Fault{Err: bucket.ErrFull}
		case n == 1:
			return buckettest.Fault{Cut: 1 + int64(rng.IntN(3000))}
		case n == 2 && (c.Op == buckettest.Put || c.Op == buckettest.Delete):
			return buckettest.Fault{Lost: true}
		case n == 3:
			return buckettest.Fault{Delay: time.Duration(rng.IntN(20)) * time.Millisecond}
		}
		return buckettest.Fault{}
	}
}

func TestCrashes(t *testing.T) {
	t.Parallel()
	seed := seeds.Next(t)
	inner := memory()
	b := buckettest.New(inner)
	b.Rule(flaky(seed))
	n := prepareNode(t, b)
	n.rng = rand.New(rand.NewPCG(seed, 1))
	for range soak.Size(6, 12) {
		n.crashOnce()
	}
	n.start()
	n.write(50)
	b.Rule(nil)
	n.archived()
	checkManifests(t, inner)
	n.b = inner
	n.restoreSurvivors(soak.Size(4, 8))
	n.stop()
}

// crashOnce runs the node until it crashes, and leaves it stopped in its post-crash state.
func (n *node) crashOnce() {
	n.t.Helper()
	cr := &crasher{fs: n.fs}
	cr.cfg.RNG = rand.New(rand.NewPCG(n.rng.Uint64(), 0))
	cr.cfg.UnsyncedDataPercent = []int{0, 50, 100}[n.rng.IntN(3)]
	cr.countdown.Store(1 + int64(n.rng.ExpFloat64()*300))
	n.o.FS = errorfs.Wrap(n.fs, cr)
	n.start()
	for i := 0; !cr.done(); i++ {
		n.write(1 + n.rng.IntN(40))
		if n.rng.IntN(4) == 0 {
			ctx, cancel := context.WithTimeout(n.t.Context(), time.Duration(n.rng.IntN(60))*time.Millisecond)
			if run, err := n.m.Snapshot(ctx); err == nil {
				_ = run.Wait(ctx) // the snapshot may continue in the background
			}
			cancel()
		}
		if n.rng.IntN(10) == 0 {
			n.fatal(n.store.Flush(n.t.Context()))
		}
	}
	n.m.cancel() // a dead process does no more work
	n.stop()
	n.fs = cr.crashed
	n.o.FS = n.fs
}

// checkManifests checks that every object referenced by a manifest exists.
func checkManifests(t *testing.T, b bucket.Bucket) {
	t.Helper()
	sizes := map[string]int64{}
	err := b.List(t.Context(), "", "", func(o bucket.Object) error {
		sizes[o.Name] = o.Size
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	manifests := 0
	for name := range sizes {
		if _, err := repo.ParseSnapshot(name); err != nil {
			continue
		}
		manifests++
		snap, err := repo.Get[repo.Snapshot](t.Context(), b, name)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range snap.Files {
			if size, ok := sizes[f.Key]; !ok || size != f.Stored {
				t.Errorf("%s lists %s with %d bytes, but it has %d (exists: %v)", name, f.Key, f.Stored, size, ok)
			}
		}
	}
	if manifests == 0 {
		t.Error("no snapshot was taken")
	}
}

// restoreSurvivors restores random points of the surviving history.
func (n *node) restoreSurvivors(count int) {
	n.t.Helper()
	log := n.store.Log()
	line := n.m.o.Line.BackupRole().Line
	l, err := repo.Load(n.t.Context(), n.b)
	n.fatal(err)
	first := ^uint64(0)
	for _, s := range l.Snapshots {
		if within(log.Terms(), log.End(), s.Term, s.Until) {
			first = min(first, s.Until)
		}
	}
	var alive []point
	for _, p := range n.points {
		if p.position.Offset >= first && wal.CommonPoint(log.Terms(), log.End(), p.position.Terms, p.position.Offset) == p.position.Offset {
			alive = append(alive, p)
		}
	}
	if len(alive) == 0 {
		n.t.Fatal(errors.New("no restore point remains"))
	}
	n.t.Logf("%d of %d restore points remain", len(alive), len(n.points))
	for range count {
		p := alive[n.rng.IntN(len(alive))]
		restoreAndCompare(n.t, n.b, planFor(n.t, n.b, line, p), p)
	}
}
