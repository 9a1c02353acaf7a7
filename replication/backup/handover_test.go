package backup

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
)

// leased gives a node the role of a primary in a cluster.
type leased struct{ Line }

func (l leased) BackupRole() Role {
	role := l.Line.BackupRole()
	role.LeaseEnd = time.Now().Add(time.Hour)
	return role
}

// A corrupt record leaves a hole only if no other member takes over.
func TestCorruptRecordInACluster(t *testing.T) {
	t.Parallel()
	for _, handover := range []bool{true, false} {
		t.Run(fmt.Sprint("handover=", handover), func(t *testing.T) {
			var late atomic.Int64
			clock := func() time.Time { return time.Now().Add(time.Duration(late.Load())) }
			n := prepareNode(t, buckettest.NewMemory(clock))
			n.clock, n.leased = clock, true
			n.start()
			t.Cleanup(n.stop)
			n.archived()
			var intact *vfs.MemFS
			func() {
				n.roleMu.Lock() // pauses the archiver
				defer n.roleMu.Unlock()
				n.write(40)
				n.fatal(n.store.Log().Sync())
				intact = n.fs.CrashClone(vfs.CrashCloneCfg{})
				n.flipBit("data/log/"+n.newestFile("data/log", ".log"), int64(n.store.Log().End()/2))
			}()
			poll.Until(t, "the archiver reports the segment", func() bool { return strings.Contains(n.m.Status().LastError, "data/log/") })
			if !n.m.BlockedByCorruption() {
				t.Error("the archiver does not ask for a handover")
			}
			if handover {
				n.fatal(n.store.Follow())
				n.stop()
				n.fs, n.o.FS = intact, intact
				n.start()
			} else {
				late.Add(int64(handoverWait))
			}
			n.archived()
			n.restoreSome(1)
			l, err := repo.Load(t.Context(), n.b)
			n.fatal(err)
			for _, head := range l.Heads {
				if (len(head.Holes) == 0) != handover {
					t.Errorf("got the holes %+v", head.Holes)
				}
			}
		})
	}
}

func TestReplacingTheStoreAbortsItsSnapshot(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	n := newNode(t, b)
	n.archived()
	b.Rule(func(c buckettest.Call) buckettest.Fault {
		if c.Op == buckettest.Put && strings.HasPrefix(c.Name, "log/") {
			return buckettest.Fault{Err: bucket.ErrDenied} // keeps the snapshot running
		}
		return buckettest.Fault{}
	})
	n.write(10)
	run, err := n.m.Snapshot(t.Context())
	n.fatal(err)
	replacement, err := engine.Open("replacement", n.o)
	n.fatal(err)
	defer replacement.Close()
	n.m.Adopt(replacement)
	b.Rule(nil)
	if err := run.Wait(t.Context()); !errors.Is(err, errReplaced) {
		t.Errorf("got %v, want %v", err, errReplaced)
	}
}
