package backup

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
)

// archiveSmallPieces archives the given amount of log in many pieces.
func (n *node) archiveSmallPieces(bytes uint64) {
	n.t.Helper()
	for from := n.store.Log().End(); n.store.Log().End()-from < bytes; {
		n.write(5)
		poll.Until(n.t, "the writes are archived", func() bool { return n.m.Status().ArchivedOffset == n.store.Log().End() })
	}
}

func TestFailingMergeDoesNotBlockTheArchive(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		op    buckettest.Op
		fault buckettest.Fault
	}{
		"delete hangs":       {buckettest.Delete, buckettest.Fault{Delay: time.Hour}},
		"delete is rejected": {buckettest.Delete, buckettest.Fault{Err: bucket.ErrRejected}},
		"upload hangs":       {buckettest.Put, buckettest.Fault{Delay: time.Hour}},
		"upload is rejected": {buckettest.Put, buckettest.Fault{Err: bucket.ErrRejected}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := buckettest.New(memory())
			n := smallPieces(t, b, 32<<10)
			var injected atomic.Bool
			end := uint64(0)
			b.Rule(func(call buckettest.Call) buckettest.Fault {
				p, err := repo.ParsePiece(call.Name)
				if err == nil && p.To <= end && call.Op == c.op {
					injected.Store(true)
					return c.fault
				}
				end = max(end, p.To)
				return buckettest.Fault{}
			})
			n.archiveSmallPieces((maxPendingMerges + 3) * n.piece)
			poll.Until(t, "a merge fails", injected.Load)
			if c.fault.Err != nil {
				poll.Until(t, "the cause is reported", func() bool { return strings.Contains(n.m.Status().CleanupError, "rejected") })
				b.Rule(nil)
				n.archived()
			}
			n.restoreSome(1)
		})
	}
}

func TestMergeKeepsPiecesIfItsUploadIsGone(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	n := newNode(t, b)
	n.archived()
	p := &mergedPiece{uploaded: true, replaces: []string{"small"}}
	if err := n.m.merger.replace(t.Context(), p); err == nil || p.uploaded || b.Calls(buckettest.Delete) > 0 {
		t.Errorf("got %v after %d deletions, want an error and none", err, b.Calls(buckettest.Delete))
	}
}

func TestFailedSnapshotIsReportedAndRepeated(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	n := newNode(t, b)
	n.archived()
	before := n.m.Status().LastSnapshot
	b.Rule(func(c buckettest.Call) (f buckettest.Fault) {
		if c.Op == buckettest.Put && strings.HasPrefix(c.Name, dataPrefix) {
			f.Err = bucket.ErrRejected
		}
		return f
	})
	n.write(10)
	_, _ = n.m.Snapshot(t.Context()) // it may fail before or after it returns
	poll.Until(t, "the cause is reported", func() bool { return strings.Contains(n.m.Status().SnapshotError, "rejected") })
	b.Rule(nil)
	n.m.snapshots.wake()
	poll.Until(t, "a snapshot succeeds", func() bool {
		st := n.m.Status()
		return st.SnapshotError == "" && st.LastSnapshot.After(before)
	})
}

func TestNewestSnapshotOfAnIdleShard(t *testing.T) {
	t.Parallel()
	n := newNode(t, memory())
	n.archived()
	role := n.m.o.Line.BackupRole()
	later, err := n.m.snapshots.findNewest(t.Context(), n.store, &role)
	n.fatal(err)
	later.Wall++
	_, err = n.b.Put(t.Context(), later.Name(), strings.NewReader(""), 0)
	n.fatal(err)
	if got, err := n.m.snapshots.findNewest(t.Context(), n.store, &role); err != nil || *got != *later {
		t.Errorf("got %v, %v, want %v", got, err, later)
	}
}

func TestPruneErrorEndsWithTheRole(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	n := newNode(t, b)
	n.archived()
	b.FailAll(bucket.ErrRejected)
	if n.m.cleanUp(t.Context()); n.m.Status().CleanupError == "" {
		t.Error("the failed prune is not reported")
	}
	n.fatal(n.store.Follow())
	if n.m.cleanUp(t.Context()); n.m.Status().CleanupError != "" {
		t.Error("a replica still reports the failed prune")
	}
}
