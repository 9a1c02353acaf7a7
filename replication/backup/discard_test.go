package backup

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
)

// writeAroundPoint returns a point that is the store's state at its time, and writes beyond it.
func (n *node) writeAroundPoint() point {
	n.write(200)
	p := n.points[len(n.points)-1]
	poll.Until(n.t, "the clock advances", func() bool { return time.Now().UnixMilli() > p.wall+1 })
	n.write(200)
	return p
}

func (n *node) restoreByTime(p point) {
	n.t.Helper()
	l, err := repo.Load(n.t.Context(), n.b)
	n.fatal(err)
	plan, err := repo.Plan(l, repo.Target{Time: time.UnixMilli(p.wall)})
	n.fatal(err)
	restoreAndCompare(n.t, n.b, plan, p)
}

func wantBlocked(t *testing.T, await func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := await(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("got %v during the outage, want a timeout", err)
	}
}

func TestDemotedPrimaryCompletesItsLine(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	n := newNode(t, b)
	n.m.NotePrimary()
	n.write(200)
	n.archived()
	b.FailAll(errUnreachable)
	p := n.writeAroundPoint()
	n.fatal(n.store.Follow())
	wantBlocked(t, n.m.AwaitFormerLine)
	b.FailAll(nil)
	n.fatal(n.m.AwaitFormerLine(t.Context()))
	n.stop()
	n.restoreByTime(p)
}

// The member uploads its log before the primary has recorded a hole.
func TestMemberUploadsBeforeDiscard(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	primary := newNode(t, b)
	primary.write(200)
	primary.archived()
	role := primary.m.o.Line.BackupRole()
	b.FailAll(errUnreachable)
	p := primary.writeAroundPoint()
	primary.fatal(primary.store.Log().Sync())
	member, end := prepareNode(t, b), primary.store.End()
	member.fs = primary.fs.CrashClone(vfs.CrashCloneCfg{})
	primary.stop()

	member.o.FS, member.o.Follow, member.o.LogBacklogBytes = member.fs, true, 1<<30
	member.line = fixedRole{Cluster: role.Cluster, Line: role.Line, Node: newID(), Slots: role.Slots}
	member.start()
	t.Cleanup(member.stop)
	await := func(ctx context.Context) error { return member.m.AwaitUploaded(ctx, end) }
	wantBlocked(t, await)
	b.FailAll(nil)
	member.fatal(await(t.Context()))
	member.stop()
	member.restoreByTime(p)
}
