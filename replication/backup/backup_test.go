package backup

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
)

func TestEveryPointIsRestorable(t *testing.T) {
	t.Parallel()
	b := memory()
	n := newNode(t, b)
	n.write(600)
	n.archived()
	n.write(1000)
	n.archived()
	line := n.m.o.Line.BackupRole().Line
	// Times before the first snapshot cannot be restored.
	first := n.m.snapshots.last.Until
	some := 0
	for _, p := range n.points {
		if p.position.Offset >= first {
			restoreAndCompare(t, b, planFor(t, b, line, p), p)
			some++
		}
	}
	if some == 0 {
		t.Error("no point was compared")
	}
	l, err := repo.Load(t.Context(), b)
	n.fatal(err)
	plan, err := repo.Plan(l, repo.Target{})
	n.fatal(err)
	restoreAndCompare(t, b, plan, n.points[len(n.points)-1])
}

var errUnreachable = errors.New("the storage is unreachable")

// TestStorageOutage checks that writes continue and the log is held while the storage is
// unreachable, and that nothing is missing afterwards.
func TestStorageOutage(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	n := newNode(t, b)
	n.write(200)
	n.archived()
	b.FailAll(errUnreachable)
	from := n.store.Log().End()
	n.write(soak.Size(1200, 2000))
	n.fatal(n.store.Flush(t.Context()))
	n.write(100)
	st := n.m.Status()
	if st.HeldBytes < n.store.Log().End()-from || n.store.Log().Start() > from {
		t.Errorf("%+v: the log starts at %d, although the writes from %d are not archived", st, n.store.Log().Start(), from)
	}
	poll.Until(t, "the error is reported", func() bool { return strings.Contains(n.m.Status().LastError, errUnreachable.Error()) })
	b.FailAll(nil)
	n.archived()
	if st := n.m.Status(); st.LastError != "" || st.State != StateOK {
		t.Errorf("%+v", st)
	}
	n.restoreSome(3)
}

// smallPieces returns a node with the given maximum piece size.
func smallPieces(t *testing.T, b bucket.Bucket, bytes uint64) *node {
	n := prepareNode(t, b)
	n.piece = bytes
	n.start()
	t.Cleanup(n.stop)
	n.archived()
	return n
}

// TestPiecesStaySmall checks that pieces, which are buffered in memory, respect the size limit
// regardless of the backlog.
func TestPiecesStaySmall(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	n := smallPieces(t, b, 128<<10)
	b.FailAll(errUnreachable)
	for from := n.store.Log().End(); n.store.Log().End()-from < 10*n.piece; {
		n.write(100)
	}
	b.FailAll(nil)
	n.archived()
	l, err := repo.Load(t.Context(), b)
	n.fatal(err)
	for _, p := range l.Pieces {
		if size := p.To - p.From; size > 3*n.piece/2 {
			t.Errorf("a piece has %d bytes of log, limit %d", size, n.piece)
		}
	}
}

// TestMergeRespectsTermBoundaries checks that merging never crosses a term boundary in the backlog,
// as after a failover or a restart.
func TestMergeRespectsTermBoundaries(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	n := smallPieces(t, b, 64<<10)
	for _, tail := range []uint64{5, 7, 9} {
		b.FailAll(errUnreachable)
		for range 2 {
			for from := n.store.Log().End(); n.store.Log().End()-from < tail*n.piece/6; {
				n.write(5)
			}
			n.newTerm()
		}
		b.FailAll(nil)
		n.archived()
	}
	line := n.m.o.Line.BackupRole().Line
	for _, p := range append(soak.Every(7, n.points), n.points[len(n.points)-1]) {
		restoreAndCompare(t, b, planFor(t, b, line, p), p)
	}
}

// TestHole checks that the log is released when too much of it is unarchived, and that a new
// snapshot closes the gap.
func TestHole(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	n := newNode(t, b)
	n.write(200)
	n.archived()
	first := n.m.snapshots.last.Run
	b.FailAll(errUnreachable)
	n.change(func(s *Settings) { s.MaxHeld = 1 << 20 })
	// The archiver may still upload records that it has already read, so wait until it has moved
	// past the hole.
	for s := (archived{}); s.since == 0; s, _ = n.m.archive.state() {
		n.write(300)
		n.fatal(n.store.Flush(t.Context()))
		n.m.archive.limitHeld()
	}
	if st := n.m.Status(); st.State != StateHole {
		t.Errorf("%+v", st)
	}
	if held := n.store.Log().End() - n.store.Log().Start(); held > 8<<20 {
		t.Errorf("%d bytes of the log are retained", held)
	}
	n.write(10)
	b.FailAll(nil)
	n.archived()
	n.write(200)
	n.archived()
	if n.m.snapshots.last.Run == first {
		t.Error("no new snapshot was taken")
	}
	n.restoreSome(1)
	l, err := repo.Load(t.Context(), b)
	n.fatal(err)
	r := repo.Windows(l)
	if len(r.Times) != 2 || len(r.Gaps) != 1 || !strings.Contains(r.Gaps[0].Why, "backup-max-held") {
		t.Errorf("%+v", r)
	}
}

// TestStopArchivesAll checks that a clean shutdown archives the entire log, even with a long
// interval.
func TestStopArchivesAll(t *testing.T) {
	t.Parallel()
	b := memory()
	n := newNode(t, b)
	n.archived()
	n.change(func(s *Settings) { s.LogInterval = time.Hour })
	n.write(300)
	last := n.points[len(n.points)-1]
	line := n.m.o.Line.BackupRole().Line
	n.stop()
	restoreAndCompare(t, b, planFor(t, b, line, last), last)
}

// TestReplicaStartsBeforeTheArchive checks that a replica that finds no archive takes the first
// snapshot as soon as its primary has started to archive.
func TestReplicaStartsBeforeTheArchive(t *testing.T) {
	t.Parallel()
	n := prepareNode(t, memory())
	store, err := engine.Open("data", n.o)
	n.fatal(err)
	defer func() { n.fatal(store.Close()) }()
	line := newID()
	start := func(dir string, primary bool) *Manager {
		n.fatal(n.fs.MkdirAll(dir, 0o755))
		m, err := New(Options{
			Dir: dir, FS: n.fs, Store: func() *engine.Store { return store }, Bucket: n.b, Recipients: []string{repo.Plain},
			Line:     member{Cluster: line, Line: line, Node: newID(), Archives: primary, Snapshots: !primary, Slots: "0-16383"},
			Settings: func() Settings { return *n.set.Load() }, Version: "test", retry: time.Millisecond,
		})
		n.fatal(err)
		return m
	}
	replica := start("data", false)
	defer replica.Close()
	poll.Until(t, "the replica has searched for the archive", func() bool {
		replica.archive.mu.Lock()
		defer replica.archive.mu.Unlock()
		return replica.archive.hold != nil
	})
	defer start("primary", true).Close()
	poll.Until(t, "the replica has taken a snapshot", func() bool { return !replica.Status().LastSnapshot.IsZero() })
}

// TestForeignBucket checks that another cluster's backups are not modified.
func TestForeignBucket(t *testing.T) {
	t.Parallel()
	b := memory()
	newNode(t, b).archived()
	other := newNode(t, b)
	poll.Until(t, "the other node rejects the bucket", func() bool { return strings.Contains(other.m.Status().LastError, "another cluster's") })
	l, err := repo.Load(t.Context(), b)
	if err != nil || len(l.Heads) != 1 {
		t.Errorf("%d heads, %v", len(l.Heads), err)
	}
}

// TestNotMounted checks that a node with earlier backups does not mistake an empty directory for a
// new bucket.
func TestNotMounted(t *testing.T) {
	t.Parallel()
	n := newNode(t, memory())
	n.archived()
	n.stop()
	n.b = memory()
	n.start()
	poll.Until(t, "the node waits", func() bool { return strings.Contains(n.m.Status().LastError, "may not be mounted") })
}

// TestUnmounted unmounts the backup directory of a running node, leaving an empty one. New writes
// are held until the real directory returns.
func TestUnmounted(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "backups")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	b, err := bucket.Open("file://"+filepath.ToSlash(dir), bucket.Options{})
	if err != nil {
		t.Fatal(err)
	}
	n := newNode(t, b)
	n.write(200)
	n.archived()
	n.fatal(os.Rename(dir, dir+".real"))
	n.fatal(os.Mkdir(dir, 0o755))
	n.write(200)
	poll.Until(t, "the node waits", func() bool { return strings.Contains(n.m.Status().LastError, "may not be mounted") })
	n.fatal(os.Rename(dir, dir+".empty"))
	n.fatal(os.Rename(dir+".real", dir))
	n.write(200)
	n.archived()
	n.restoreSome(len(n.points))
}

// TestMerge checks that small pieces are merged, and that any point in time that they cover can
// still be restored.
func TestMerge(t *testing.T) {
	t.Parallel()
	b := memory()
	n := smallPieces(t, b, soak.Size[uint64](128<<10, 512<<10))
	rounds := 0
	for from := n.store.Log().End(); n.store.Log().End()-from < 4*n.piece; rounds++ {
		n.write(10)
		n.fatal(n.m.WaitArchived(t.Context(), n.store.Log().End()))
		lastWall := n.points[len(n.points)-1].wall
		poll.Until(t, "the clock advances", func() bool { return time.Now().UnixMilli() > lastWall+1 })
	}
	n.archived()
	l, err := repo.Load(t.Context(), b)
	n.fatal(err)
	if len(l.Pieces) > rounds/2 {
		t.Errorf("%d pieces remain of more than %d", len(l.Pieces), rounds)
	}
	for range 5 {
		p := n.points[n.rng.IntN(len(n.points)-1)]
		plan, err := repo.Plan(l, repo.Target{Time: time.UnixMilli(p.wall)})
		n.fatal(err)
		restoreAndCompare(t, b, plan, p)
	}
}
