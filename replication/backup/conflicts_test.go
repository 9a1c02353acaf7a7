package backup

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
)

// site is a bucket and a clock that the test can advance, for nodes that share both.
type site struct {
	t     *testing.T
	b     *buckettest.Memory
	ahead atomic.Int64
}

func newSite(t *testing.T) *site {
	s := &site{t: t}
	s.b = buckettest.NewMemory(s.now)
	return s
}

func (s *site) now() time.Time { return time.Now().Add(time.Duration(s.ahead.Load())) }

// start runs a node on a file system, and waits until it has checked for conflicts.
func (s *site) start(fs *vfs.MemFS) *node {
	n := prepareNode(s.t, s.b)
	n.fs, n.o.FS, n.clock = fs, fs, s.now
	n.start()
	s.t.Cleanup(n.stop)
	s.settle(n)
	return n
}

// settle waits until the node has archived its log up to now, and has finished a check after that.
func (s *site) settle(n *node) {
	n.archived()
	// The channel buffers one round, so the third send returns only after the first round has been
	// checked.
	role, term := n.m.o.Line.BackupRole(), repo.Terms(n.store.Log().Terms()).Last()
	for _, previous := range []string{"1", "2", "3"} {
		n.m.conflicts.rounds <- archivedTerm{line: role.Line, node: role.Node, term: term, previous: previous}
	}
}

func (s *site) advance(d time.Duration, running *node) {
	s.ahead.Add(int64(d))
	s.settle(running)
}

func (s *site) load() *repo.Listing {
	l, err := repo.Load(s.t.Context(), s.b)
	if err != nil {
		s.t.Fatal(err)
	}
	return l
}

// expectConflict waits for the alert on each node, and checks that a restore needs a choice.
func (s *site) expectConflict(kind repo.ConflictKind, nodes ...*node) {
	s.t.Helper()
	for _, n := range nodes {
		poll.Until(s.t, "the node reports the conflict", func() bool { return strings.Contains(n.m.Status().Conflict, "2 histories") })
	}
	_, err := repo.Plan(s.load(), repo.Target{})
	var ambiguous *repo.AmbiguousError
	if !errors.As(err, &ambiguous) || ambiguous.Conflicts[0].Kind != kind {
		s.t.Fatalf("got %v, want a conflict of kind %q", err, kind)
	}
}

func (s *site) expectNoConflict(n *node) {
	s.t.Helper()
	poll.Until(s.t, "no conflict is reported", func() bool { return n.m.Status().Conflict == "" && len(repo.Conflicts(s.load())) == 0 })
}

// expectNewest checks that the newest time of a history restores what a node wrote last.
func (s *site) expectNewest(branch string, n *node) {
	s.t.Helper()
	plan, err := repo.Plan(s.load(), repo.Target{Branch: branch})
	if err != nil {
		s.t.Fatal(err)
	}
	restoreAndCompare(s.t, s.b, plan, n.points[len(n.points)-1])
}

func (n *node) lastTerm() string { return n.points[len(n.points)-1].position.Terms.Last() }

func cloneFS(fs *vfs.MemFS) *vfs.MemFS {
	return fs.CrashClone(vfs.CrashCloneCfg{}) // only synced data, as in a disk snapshot
}

func TestCopyWithIdleOriginal(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	original := s.start(vfs.NewCrashableMem())
	original.write(5)
	original.fatal(original.store.Log().Sync())
	s.settle(original)
	clone := s.start(cloneFS(original.fs))
	clone.write(5)
	s.advance(15*time.Second, clone)
	s.expectConflict(repo.ConflictCopy, original, clone)

	original.stop()
	s.advance(time.Hour, clone)
	s.expectConflict(repo.ConflictCopy, clone)
	s.expectNewest(original.lastTerm(), original)
	s.expectNewest(clone.lastTerm(), clone)

	// If the dismissed history is still being written, the conflict returns.
	_, err := repo.Resolve(t.Context(), s.b, s.load(), original.lastTerm())
	clone.fatal(err)
	s.advance(time.Second, clone)
	s.expectConflict(repo.ConflictCopy, clone)
	clone.stop()
	_, err = repo.Resolve(t.Context(), s.b, s.load(), original.lastTerm())
	clone.fatal(err)
	s.expectNewest("", original)
}

func TestEmptyRestart(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	old := s.start(vfs.NewCrashableMem())
	old.write(5)
	s.settle(old)
	line := old.m.o.Line.BackupRole().Line
	before := later(t)
	old.stop()

	fs := vfs.NewCrashableMem()
	f := emptyStateDir(t, fs)
	old.fatal(f.write(lineFile, line))
	empty := s.start(fs)
	empty.write(1)
	s.settle(empty)
	s.expectConflict(repo.ConflictEmpty, empty)
	s.expectNewest(old.lastTerm(), old)

	_, err := repo.Resolve(t.Context(), s.b, s.load(), empty.lastTerm())
	empty.fatal(err)
	s.expectNoConflict(empty)
	s.expectNewest("", empty)
	plan, err := repo.Plan(s.load(), repo.Target{Time: before})
	empty.fatal(err)
	if got := plan.Lines[0].Limit.Offset; got != old.points[0].position.Offset {
		t.Errorf("a time before the loss restores up to the wrong offset %d", got)
	}
}

// TestNewNodeGetsOtherData covers a new node that is made a replica at run time, and promoted
// later.
func TestNewNodeGetsOtherData(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	blank := s.start(vfs.NewCrashableMem())
	line := blank.m.o.Line.BackupRole().Line
	blank.stop()
	s.start(blank.fs).stop()

	fs := vfs.NewCrashableMem()
	f := emptyStateDir(t, fs)
	blank.fatal(f.write(lineFile, line))
	promoted := s.start(fs)
	promoted.write(5)
	s.settle(promoted)
	s.expectNoConflict(promoted)
	s.expectNewest("", promoted)
}

// runAsReplica runs one round of the archiver of a node that follows a primary.
func runAsReplica(fs vfs.FS) error {
	line, err := NewStandalone(fs, "data", func() bool { return true })
	if err != nil {
		return err
	}
	m := &Manager{ctx: context.Background(), stateDir: newStateDir(fs, "data"), o: Options{Line: line, Store: func() *engine.Store { return nil }}}
	m.archive.init(m)
	return m.archive.round(context.Background())
}

// TestOlderState starts a node from a state that is older than its archive.
func TestOlderState(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		lost     time.Duration
		restarts bool // the lost part includes the start of a term
		prepare  func(fs vfs.FS) error
		conflict bool
	}{
		{name: "power loss", lost: 30 * time.Second},
		{name: "rollback", lost: time.Hour, conflict: true},
		{name: "restore", lost: time.Hour, prepare: func(fs vfs.FS) error {
			r := &RestoreState{fs: fs, dir: "data"}
			return errors.Join(r.Save(), r.Finish())
		}},
		{name: "failover and failback", lost: time.Hour, prepare: runAsReplica},
		// Sentinel cannot demote a crashed primary until that primary has restarted.
		{name: "failback after a crash", lost: time.Hour, restarts: true, prepare: runAsReplica},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			n := s.start(vfs.NewCrashableMem())
			n.write(5)
			n.fatal(n.store.Log().Sync())
			s.settle(n)
			older := cloneFS(n.fs)
			n.write(5)
			s.settle(n)
			s.advance(c.lost, n)
			n.stop()
			if c.restarts {
				s.start(n.fs).stop()
			}
			if c.prepare != nil {
				n.fatal(c.prepare(older))
			}
			n = s.start(older)
			n.write(1)
			s.advance(time.Minute, n)
			if c.conflict {
				s.expectConflict(repo.ConflictRollback, n)
				return
			}
			s.expectNoConflict(n)
			s.expectNewest("", n)

			n.stop() // an ordinary restart is not a conflict either
			n = s.start(older)
			s.advance(time.Hour, n)
			s.expectNoConflict(n)
		})
	}
}
