package replication

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/tools/losttail"
	"github.com/cairndb/cairn/tools/poll"
)

// followByName makes n a replica of p under an address that is the same for every p.
func (n *node) followByName(p *node) {
	n.t.Helper()
	n.must(n.m.Halt())
	address := p.ln.Addr().String()
	n.primaries.Store(address, p.halted)
	n.m.o.Dial = func(ctx context.Context, _ string) (net.Conn, error) { return n.dial(ctx, address) }
	n.must(n.m.ReplicaOf("primary", 1))
}

// crashable gives a node a disk on which only explicit syncs make the log durable.
func crashable(n *node) { n.dir, n.o.FS, n.o.SyncPolicy = "/data", vfs.NewCrashableMem(), wal.No }

func (n *node) syncedDisk() vfs.FS {
	n.must(n.m.Store().Log().Sync())
	return n.o.FS.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{})
}

func TestPrimaryLosesData(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(a *node, earlier vfs.FS){
		"wiped":       func(a *node, _ vfs.FS) { a.o.FS = vfs.NewMem() },
		"rolled back": func(a *node, earlier vfs.FS) { a.o.FS = earlier },
		"log repaired": func(a *node, earlier vfs.FS) {
			a.o.FS = earlier
			a.flip(a.largest("log/00*"), 8000)
			plan, err := engine.PlanLogRepair(a.dir, a.o)
			a.must(err)
			_, err = plan.Apply()
			a.must(errors.Join(err, plan.Close()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := newNode(t, "a", crashable), newNode(t, "b")
			b.followByName(a)
			var earlier []vfs.FS
			for i := range 4 {
				a.put(100*i, 100*i+100, 100)
				earlier = append(earlier, a.syncedDisk())
			}
			converge(t, a, b)
			all := b.digest()
			b.stop()
			a.kill()
			lose(a, earlier[1])
			a.start()
			a.put(1000, 1500, 100) // the longer log is not the better one
			b.o.Follow = true
			b.start()
			b.followByName(a)
			b.expectKept(all, ErrPrimaryLostData.Error())

			a.must(a.m.Halt()) // as while a primary waits for its lease
			b.followByName(a)
			b.expectKept(all, ErrPrimaryLostData.Error())
			a.must(a.m.Promote())

			b.must(b.m.Promote()) // the operator chooses the primary's data
			b.followByName(a)
			converge(t, a, b)
		})
	}
}

// TestExpectedLossIsFollowed covers the losses that asynchronous replication allows.
func TestExpectedLossIsFollowed(t *testing.T) {
	t.Parallel()
	a, b, c := newNode(t, "a", crashable), newNode(t, "b"), newNode(t, "c")
	b.followByName(a)
	a.put(0, 100, 100)
	disk := a.syncedDisk()
	a.put(100, 200, 100)
	_, err := a.m.Acks().Wait(t.Context(), a.m.Store().End(), 1, Written)
	a.must(err)
	a.kill()
	a.o.FS = disk // a power failure
	a.start()
	b.followByName(a)
	c.follow(a)
	converge(t, a, b, c)

	c.must(c.m.Promote()) // a failover to a lagging replica, which takes over the address
	for i := range 2 {
		a.put(i, i+1, 10)
		a.must(a.m.Store().Log().Sync())
	}
	converge(t, a, b)
	b.followByName(c)
	converge(t, c, b)
}

func TestChainWaitsForEmptyReplica(t *testing.T) {
	t.Parallel()
	a, b, c := newNode(t, "a"), newNode(t, "b", shortTimeout, func(n *node) { n.o.Follow = true }), newNode(t, "c")
	a.put(0, 100, 100)
	c.follow(a)
	converge(t, a, c)
	c.follow(b)
	c.expectKept(a.digest(), errBehind.Error())
	b.follow(a)
	converge(t, a, b, c)
}

// TestChainReconnectsAtOnce connects the last node of a chain as soon as a full sync has replaced
// its source's store, before the source's link has taken another step.
func TestChainReconnectsAtOnce(t *testing.T) {
	t.Parallel()
	resume := make(chan struct{})
	defer close(resume)
	a, c := newNode(t, "a"), newNode(t, "c")
	b := newNode(t, "b", func(n *node) {
		n.o.FS = errorfs.Wrap(n.o.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpCreate && strings.Contains(op.Path, sourceFile) {
				<-resume
			}
			return nil
		}))
	})
	a.put(0, 100, 100)
	b.put(100, 200, 100)
	c.follow(b)
	converge(t, b, c)
	b.follow(a)
	converge(t, a, c)
}

// TestChainKeepsTheLastCopy wipes all nodes of a chain but the last.
func TestChainKeepsTheLastCopy(t *testing.T) {
	t.Parallel()
	a, b, c := newNode(t, "a"), newNode(t, "b"), newNode(t, "c")
	a.put(0, 100, 100)
	b.followByName(a)
	c.followByName(b)
	converge(t, a, b, c)
	all := c.digest()
	for _, n := range []*node{b, a} {
		n.kill()
		n.o.FS, n.dir = vfs.NewMem(), "/data"
		n.start()
	}
	a.put(1000, 1200, 100)
	b.followByName(a)
	converge(t, a, b)
	c.followByName(b)
	c.expectKept(all, ErrPrimaryLostData.Error())
}

func TestWaitingReplicaGetsTheReason(t *testing.T) {
	t.Parallel()
	b, c := newNode(t, "b", func(n *node) { n.o.Follow = true }), newNode(t, "c")
	c.put(0, 10, 10)
	dialed := false
	c.m.o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		if dialed { // preserves the first error
			<-ctx.Done()
		}
		dialed = true
		return c.dial(ctx, address)
	}
	c.follow(b)
	poll.Until(t, "c waits", func() bool { return len(b.m.Status().Replicas) > 0 || c.m.Status().Link.Err != nil })
	b.must(b.m.replace(t.Context(), func(string, engine.Options) error { return nil }))
	c.expectKept(c.digest(), errBehind.Error())
}

// restartInNewEpoch restarts a node as a member of a shard that has held an election since.
func (n *node) restartInNewEpoch(disk vfs.FS) {
	n.kill()
	n.o.FS, n.o.Follow, n.inNewEpoch = disk, true, true
	n.start()
}

func TestRolledBackPrimaryIsElectedAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ stopped, lostTail bool }{
		"copied while running": {}, "copied while stopped": {stopped: true}, "store ahead of its log": {lostTail: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := newNode(t, "a", crashable), newNode(t, "b")
			a.put(0, 10, 10)
			earlier := a.syncedDisk()
			if o := a.o; c.lostTail {
				o.FS = earlier
				a.must(losttail.Write(a.dir, o, "key:0"))
				a.restartInNewEpoch(earlier.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{}))
				a.must(a.m.Promote())
			}
			if c.stopped {
				a.restartInNewEpoch(a.o.FS)
				a.must(a.m.Promote())
			}
			b.follow(a)
			converge(t, a, b) // a later full sync would omit the records that show the sync
			a.put(10, 20, 10)
			a.must(a.m.Store().Log().Sync())
			a.put(20, 30, 10)
			converge(t, a, b)
			all := b.digest()

			b.restartInNewEpoch(b.o.FS)
			a.restartInNewEpoch(earlier)
			a.restartInNewEpoch(earlier) // the log now ends with an empty segment of a follower
			a.must(a.m.Promote())
			a.put(100, 110, 10)
			b.follow(a)
			b.expectKept(all, ErrPrimaryLostData.Error())

			b.must(b.m.Promote()) // the operator chooses the replica's data
			a.follow(b)
			converge(t, b, a)
		})
	}
}

// TestTakeoverByFormerPrimary covers a primary that resumes its own log after a failover.
func TestTakeoverByFormerPrimary(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a"), newNode(t, "b")
	a.put(0, 10, 10)
	b.follow(a)
	converge(t, a, b)
	for i, n := range []*node{b, a} {
		n.restartInNewEpoch(n.o.FS)
		n.must(n.m.Promote())
		n.put(10, 20, i)
	}
	b.follow(a)
	converge(t, a, b)
}

// TestLossOfTheLastWrites rolls back writes whose sync no later record shows.
func TestLossOfTheLastWrites(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a", crashable), newNode(t, "b", func(n *node) { n.o.Follow = true })
	a.put(0, 10, 10)
	earlier := a.syncedDisk()
	a.put(10, 11, 10)
	a.must(a.m.Store().Log().Sync())
	b.followByName(a)
	poll.Until(t, "a ping reports the sync", func() bool { return b.m.primarySynced.Load() == a.m.Store().End() })
	all := b.digest()
	a.kill()
	a.o.FS = earlier
	a.start()
	for range 2 {
		b.followByName(a)
		b.expectKept(all, ErrPrimaryLostData.Error())
		b.stop()
		b.start()
	}
}

func TestEditedSourceFile(t *testing.T) {
	t.Parallel()
	l := &link{m: &Manager{o: Options{FS: vfs.NewMem(), Dir: "/"}}, host: "primary", port: 1}
	for text, want := range map[string]bool{
		"primary:1": true, "Primary:1\r\n": true, "\ufeffprimary:1": true, "": true, "primary:q": true,
		"primary:2": false, "other:1\n": false, "[::1]:1": false,
	} {
		if err := fsutil.WriteFile(l.m.o.FS, l.m.path(sourceFile), []byte(text)); err != nil {
			t.Fatal(err)
		}
		if got := l.samePrimary(); got != want {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
}

func TestChainFollowsANewHistory(t *testing.T) {
	t.Parallel()
	a, b, c := newNode(t, "a"), newNode(t, "b"), newNode(t, "c")
	a.put(0, 10, 10)
	b.put(10, 20, 10)
	c.follow(b)
	converge(t, b, c)
	b.follow(a)
	converge(t, a, b, c)
}
