package replication

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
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
