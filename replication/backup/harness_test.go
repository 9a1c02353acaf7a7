package backup

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// node is a store that is backed up, on an in-memory file system.
type node struct {
	t      testing.TB
	fs     *vfs.MemFS
	o      engine.Options
	b      bucket.Bucket
	set    atomic.Pointer[Settings]
	piece  uint64 // Options.piece
	leased bool   // the node acts as a primary in a cluster
	line   Line   // replaces the role of a standalone node
	rng    *rand.Rand
	store  *engine.Store
	m      *Manager
	points []point
	clock  func() time.Time // of the node; time.Now if nil
	roleMu sync.Mutex       // makes newTerm atomic for the archiver
}

// point is the state of the store at an offset.
type point struct {
	position repo.Position
	digest   string
	wall     int64
}

func newNode(t testing.TB, b bucket.Bucket) *node {
	t.Helper()
	n := prepareNode(t, b)
	n.start()
	t.Cleanup(n.stop)
	return n
}

// prepareNode is like newNode, but does not start the node.
func prepareNode(t testing.TB, b bucket.Bucket) *node {
	n := &node{t: t, fs: vfs.NewCrashableMem(), b: b, rng: rand.New(rand.NewPCG(seeds.Next(t), 1))}
	set := DefaultSettings()
	set.LogInterval = 20 * time.Millisecond
	n.set.Store(&set)
	n.o = engine.Options{
		FS: n.fs, CacheBytes: 8 << 20, RecordCacheBytes: 1 << 20, MemTableBytes: 256 << 10,
		LogSegmentBytes: 1 << 20, FreeSpaceReserve: 1, SyncPolicy: wal.EverySec, LogDeltas: true,
	}
	return n
}

func (n *node) logger() *slog.Logger {
	if os.Getenv("CAIRN_TEST_LOG") != "" {
		return slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	return nil
}

func (n *node) start() {
	n.t.Helper()
	var err error
	if n.store, err = engine.Open("data", n.o); err != nil {
		n.t.Fatal(err)
	}
	var line Line
	line, err = NewStandalone(n.o.FS, "data", n.following)
	if err != nil {
		n.t.Fatal(err)
	}
	if n.leased {
		line = leased{line}
	}
	if n.line != nil {
		line = n.line
	}
	store := n.store
	n.m, err = New(Options{
		Dir: "data", FS: n.o.FS, Store: func() *engine.Store { return store }, Line: line, Bucket: n.b, Recipients: []string{repo.Plain},
		Settings: func() Settings { return *n.set.Load() }, Version: "test", Logger: n.logger(), Now: n.clock, retry: time.Millisecond, piece: n.piece,
	})
	if err != nil {
		n.t.Fatal(err)
	}
	n.m.Adopt(n.store)
}

func (n *node) following() bool {
	n.roleMu.Lock()
	defer n.roleMu.Unlock()
	return n.store.Following()
}

// newTerm starts a term. The archiver does not observe the replica role in between, in which a
// standalone node releases its log.
func (n *node) newTerm() {
	n.t.Helper()
	n.roleMu.Lock()
	defer n.roleMu.Unlock()
	n.fatal(n.store.Follow())
	n.fatal(n.store.Promote())
}

func (n *node) stop() {
	if n.m == nil {
		return
	}
	n.m.Close()
	n.m = nil
	if err := n.store.Close(); err != nil {
		n.t.Error(err)
	}
}

// change changes the settings while the node runs.
func (n *node) change(fn func(*Settings)) {
	set := *n.set.Load()
	fn(&set)
	n.set.Store(&set)
}

func (n *node) fatal(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// write commits random changes, and occasionally records the state of the store.
func (n *node) write(commits int) {
	n.t.Helper()
	tx := n.store.NewTxn()
	for i := range commits {
		name := fmt.Append(nil, "key", n.rng.IntN(500))
		k := engine.Key{Slot: keys.Slot(name), DB: n.store.DB(0), Name: name}
		tx.Lock([]uint16{k.Slot}, true)
		if n.rng.IntN(4) == 0 {
			_, err := tx.Delete(k)
			n.fatal(err)
		} else if r, _, err := tx.Get(k); err == nil && len(r.Value) > 2000 { // logged as a delta
			n.fatal(tx.Put(k, r.Header, fmt.Append(nil, i, string(r.Value[100:]))))
		} else {
			value := make([]byte, n.rng.IntN(3000))
			n.randomize(value)
			n.fatal(tx.Put(k, keys.Header{Type: keys.TypeString}, value))
		}
		n.fatal(tx.Commit())
		if i%200 == 199 || i == commits-1 {
			n.note()
		}
	}
}

// randomize fills a value with bytes that do not compress.
func (n *node) randomize(value []byte) {
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], n.rng.Uint64())
	_, _ = rand.NewChaCha8(seed).Read(value) // never fails
}

func (n *node) note() {
	n.t.Helper()
	digest, at, err := n.store.Digest(context.Background())
	n.fatal(err)
	n.points = append(n.points, point{repo.Position{Terms: n.store.Log().Terms(), Offset: at}, digest, time.Now().UnixMilli()})
}

// archived waits until the bucket has the entire log and a snapshot. It also waits for the
// snapshot's cleanup, because until then Manager.Snapshot would return that snapshot instead of
// taking another. Finally it waits for a complete round of the archiver, which merges pieces and
// writes the head after it has uploaded the log.
func (n *node) archived() {
	n.t.Helper()
	end, now := n.store.Log().End(), n.m.now()
	defer func() {
		if n.t.Failed() {
			s, _ := n.m.archive.state()
			n.t.Logf("end %d, archived %+v, status %+v, snapshot %+v", end, s, n.m.Status(), n.m.snapshots.last)
		}
	}()
	poll.Within(n.t, "the log is fully archived and a snapshot exists", 2*time.Minute, func() bool {
		s, _ := n.m.archive.state()
		st := n.m.Status()
		return s.at >= end && s.wall-s.skew > now && st.State == StateOK && st.LastError == "" && !st.Snapshotting && n.m.merger.pending.Load() == 0
	})
}

// restoreAndCompare restores a plan and compares the result with want.
func restoreAndCompare(t testing.TB, b bucket.Bucket, plan *repo.Restore, want point) {
	t.Helper()
	fs := vfs.NewMem()
	o := engine.Options{FS: fs, CacheBytes: 8 << 20, RecordCacheBytes: 1 << 20, MemTableBytes: 256 << 10, LogSegmentBytes: 1 << 20, FreeSpaceReserve: 1}
	f := &Fetcher{Bucket: b, FS: fs}
	if err := f.Fetch(t.Context(), "new", &plan.Lines[0]); err != nil {
		t.Fatal(err)
	}
	if err := engine.Install("new", o); err != nil {
		t.Fatal(err)
	}
	o.Follow = true
	s, err := engine.Open("new", o)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	got, at, err := s.Digest(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	if at != want.position.Offset || got != want.digest {
		t.Fatalf("restored up to %d with digest %.8s, want %d with %.8s", at, got, want.position.Offset, want.digest)
	}
	if r, err := s.Check(context.Background()); err != nil || r.Err() != nil {
		t.Fatal(err, r.Err())
	}
}

// planFor plans the restore of a point through a named backup.
func planFor(t testing.TB, b bucket.Bucket, line string, p point) *repo.Restore {
	t.Helper()
	name := fmt.Sprint("at-", p.position.Offset)
	cut := &repo.Cut{Title: name, Wall: p.wall, Lines: []repo.CutLine{{Line: line, Position: p.position, Slots: "0-16383"}}}
	if err := repo.Put(t.Context(), b, cut); err != nil {
		t.Fatal(err)
	}
	l, err := repo.Load(t.Context(), b)
	if err != nil {
		t.Fatal(err)
	}
	plan, err := repo.Plan(l, repo.Target{Cut: name})
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

func memory() *buckettest.Memory { return buckettest.NewMemory(nil) }

// restoreSome restores the newest points and compares them with the recorded states.
func (n *node) restoreSome(count int) {
	n.t.Helper()
	line := n.m.o.Line.BackupRole().Line
	for _, p := range n.points[len(n.points)-count:] {
		restoreAndCompare(n.t, n.b, planFor(n.t, n.b, line, p), p)
	}
}

// emptyStateDir creates a data directory that has no store.
func emptyStateDir(t *testing.T, fs vfs.FS) stateDir {
	t.Helper()
	if err := fs.MkdirAll("data", 0o755); err != nil {
		t.Fatal(err)
	}
	return newStateDir(fs, "data")
}
