package backup

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
)

// fixedRole is a Line whose role never changes.
type fixedRole Role

func (r fixedRole) BackupRole() Role { return Role(r) }

func TestMemberFillsHole(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	primary := newNode(t, b)
	primary.write(200)
	primary.archived()
	role := primary.m.o.Line.BackupRole()
	primary.stop()

	// The primary loses the log that only the member keeps.
	primary.o.LogBacklogBytes = 1 << 30
	b.FailAll(errUnreachable)
	primary.start()
	primary.write(200)
	inHole := primary.points[len(primary.points)-1]
	primary.newTerm()
	primary.write(3000)
	primary.fatal(primary.store.Flush(t.Context()))
	primary.fatal(primary.store.Log().Sync())
	member := prepareNode(t, b)
	member.fs = primary.fs.CrashClone(vfs.CrashCloneCfg{})
	primary.change(func(s *Settings) { s.MaxHeld = 1 })
	primary.store.SetLogBacklog(0)
	poll.Until(t, "the primary drops its log", func() bool {
		primary.m.archive.limitHeld()
		return primary.store.Log().Start() > inHole.position.Offset
	})
	b.FailAll(nil)
	primary.change(func(s *Settings) { s.MaxHeld = 0 })
	primary.archived()
	gaps := func() []repo.Gap {
		l, err := repo.Load(t.Context(), b)
		primary.fatal(err)
		return repo.Windows(l).Gaps
	}
	if len(gaps()) == 0 {
		t.Fatal("got no gap before the member has started")
	}

	member.o.FS, member.o.Follow, member.o.LogBacklogBytes = member.fs, true, 1<<30
	member.line = fixedRole{Cluster: role.Cluster, Line: role.Line, Node: newID(), Slots: role.Slots}
	member.start()
	t.Cleanup(member.stop)
	poll.Until(t, "the backup has no gap", func() bool { return len(gaps()) == 0 })
	restoreAndCompare(t, b, planFor(t, b, role.Line, inHole), inHole)
}
