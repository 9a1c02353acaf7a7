package replication

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/tools/losttail"
	"github.com/cairndb/cairn/tools/poll"
)

// The slot repair reopens the log several times, and cannot be abandoned once it has begun.
func TestSlotRepairSkipsUnneededCorruption(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a", backlog), newNode(t, "b", backlog)
	diverge(t, a, b, func() { a.put(0, 60, 10) })
	segment := a.largest("log/00*")
	a.flip(segment, 20)
	a.flip(segment, 8000)
	defer a.flip(segment, 20)
	defer a.flip(segment, 8000)
	a.follow(b)
	converge(t, b, a)
	if st := b.m.Status(); st.FullSyncs != 0 {
		t.Errorf("%+v", st)
	}
}

// logFilledDisk has no free space from the end of a slot fetch until a segment is deleted.
type logFilledDisk struct {
	vfs.FS
	fetched, segment string
}

func (d *logFilledDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	_, errFetched := d.Stat(d.fetched)
	if _, err := d.Stat(d.segment); errors.Join(err, errFetched) == nil {
		return vfs.DiskUsage{TotalBytes: 1 << 40}, nil
	}
	return vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39}, nil
}

func TestSlotRepairReleasesRetainedLog(t *testing.T) {
	t.Parallel()
	b := newNode(t, "b", backlog)
	a := newNode(t, "a", func(n *node) {
		_, fetched := engine.Incoming(n.dir, n.o.FS)
		n.o.FS = &logFilledDisk{n.o.FS, fetched + "/state", n.dir + "/log/00000000000000000000.log"}
		n.o.LogRetention, n.o.LogBacklogBytes = engine.LogRetention{Period: time.Hour}, 1<<20
	})
	a.putFlushed()
	diverge(t, a, b, func() { a.put(0, 60, 10) })
	poll.Until(t, "the log is retained", func() bool { return a.m.Store().RetainedLogBytes() > 0 })
	a.follow(b)
	converge(t, b, a)
	if st := b.m.Status(); st.FullSyncs != 0 {
		t.Errorf("%+v", st)
	}
}

// After a log repair, the store may contain writes that no log has.
func TestStoreAheadOfRepairedLogIsReplaced(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a", backlog), newNode(t, "b", backlog)
	b.follow(a)
	a.put(0, 100, 100)
	converge(t, a, b)
	b.must(b.m.Promote())
	a.put(0, 1, 10)
	a.must(a.m.Store().Flush(t.Context()))
	b.put(0, 10, 20)
	a.follow(b) // a slot repair leaves the store ahead of its applied offset
	poll.Until(t, "the slots are repaired", func() bool { return a.m.Status().SlotRepairs == 1 })
	segments := a.m.Store().Log().Segments()
	a.kill()
	a.flip(a.dir+"/log/"+segments[len(segments)-1].Name, 300)
	plan, err := engine.PlanLogRepair(a.dir, a.o)
	a.must(err)
	_, err = plan.ApplyUnattended()
	a.must(errors.Join(err, plan.Close()))
	a.o.Follow = true
	a.start()
	a.follow(b)
	converge(t, b, a)
	if b.m.Status().FullSyncs == 0 {
		t.Errorf("a store that reaches %d has resumed at %d", plan.Reach, plan.Log.End)
	}
}

// TestReplicaDoesNotApplyARepairTerm gives a primary a store that is newer than its log.
func TestReplicaDoesNotApplyARepairTerm(t *testing.T) {
	t.Parallel()
	for _, connected := range []bool{false, true} {
		a, b := newNode(t, "a", backlog), newNode(t, "b", backlog)
		b.follow(a)
		a.put(0, 1, 4000)
		converge(t, a, b)
		b.must(b.m.Halt())
		a.stop()
		a.must(losttail.Write(a.dir, a.o, "key:0"))
		a.o.Follow = true
		if a.start(); connected { // as while a primary waits for its lease
			b.follow(a)
			poll.Until(t, "the replica is online", func() bool { return a.m.GoodReplicas(time.Hour) == 1 })
		}
		if a.must(a.m.Promote()); !connected {
			b.follow(a)
		}
		converge(t, a, b)
		if !b.m.Store().NeedsSnapshot() {
			t.Error("after a promotion, the replica would log deltas that the backup cannot apply")
		}
	}
}
