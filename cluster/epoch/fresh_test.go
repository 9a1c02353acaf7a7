package epoch

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/bubble"
)

// TestFreshVoter checks that a fresh voter promises immediately but delays replacing a primary that
// it has not heard from, and that a restarted voter observes the quiet period.
func TestFreshVoter(t *testing.T) {
	t.Parallel()
	w := newSimulation(1)
	tab, lease := w.table(), w.lease
	s := tab.Shard(sid(0))
	renewal := Renewal{Cluster: tab.Cluster, Session: 1, Round: 1, Shard: s.ID, Node: s.Primary, Epoch: s.Epoch, Lease: lease}
	fresh := NewVoter(lease, 0)
	fresh.Fresh = true
	if wait := fresh.Agree(2*lease, s.ID, s.Epoch); wait != foundingGrace-2*lease {
		t.Errorf("fresh voter delays replacing a primary it never heard from by an unexpected %v", wait)
	}
	if !fresh.Renew(0, tab, 1, renewal).Granted {
		t.Error("fresh voter did not renew the lease")
	}
	if wait := fresh.Agree(lease/2, s.ID, s.Epoch); wait != lease/2 {
		t.Errorf("got a failover delay of %v for a known primary, want half a lease", wait)
	}
	if wait := fresh.Agree(lease, s.ID, s.Epoch); wait != 0 {
		t.Errorf("got a failover delay of %v after the lease expired, want 0", wait)
	}
	again := NewVoter(lease, 0)
	if again.Renew(lease-1, tab, 1, renewal).Granted || again.Agree(lease-1, s.ID, s.Epoch) != 1 {
		t.Error("restarted voter does not observe the quiet period")
	}
	if !again.Renew(lease, tab, 1, renewal).Granted || again.Agree(2*lease, s.ID, s.Epoch) != 0 {
		t.Error("the quiet period lasts longer than a lease")
	}
}

// TestFoundersAreFenced checks that a node that is promoted right after formation gets no lease
// while the previous primary may still be serving without a lease.
func TestFoundersAreFenced(t *testing.T) {
	t.Parallel()
	w := newSimulation(1)
	tab, lease := w.table(), w.lease
	s := tab.Shard(sid(0))
	other := nid(2) // its replica
	forced, res := apply(tab, tab.Version+1, &Request{Op: OpPrimary, Shard: s.ID, Node: other, Expect: s.Epoch})
	if res.Outcome != OK {
		t.Fatal(res.Outcome)
	}
	renewal := Renewal{Cluster: tab.Cluster, Session: 1, Round: 1, Shard: s.ID, Node: other, Epoch: res.Epoch, Lease: lease}
	voter := func(fresh bool) *Voter {
		v := NewVoter(lease, 0)
		v.Fresh, v.adopted = fresh, &adopted{table: tab, at: lease}
		return v
	}
	if v := voter(true); v.Renew(lease+foundingGrace-1, forced, 1, renewal).Granted || !v.Renew(lease+foundingGrace, forced, 1, renewal).Granted {
		t.Error("voter does not wait exactly the grace period for the founder")
	}
	if v := voter(false); !v.Renew(lease, forced, 1, renewal).Granted {
		t.Error("restarted voter waits for the founder")
	}
	held := renewal
	held.Node, held.Epoch = s.Primary, s.Epoch
	if v := voter(true); !v.Renew(lease, tab, 1, held).Granted || !v.Renew(3*lease, forced, 1, renewal).Granted {
		t.Error("a founder that holds a lease is not fenced by exactly that lease")
	}
}

// TestPromiseIsNotShortened checks that a delayed renewal from the primary's previous run, with an
// earlier clock reading, does not shorten a promise.
func TestPromiseIsNotShortened(t *testing.T) {
	t.Parallel()
	w := newSimulation(1)
	tab, lease := w.table(), w.lease
	s := tab.Shard(sid(0))
	v := NewVoter(lease, -lease)
	r := Renewal{Cluster: tab.Cluster, Session: 2, Round: 1, Shard: s.ID, Node: s.Primary, Epoch: s.Epoch, Lease: lease}
	old := r
	old.Session, old.Round = 1, 9
	if !v.Renew(500*time.Millisecond, tab, 1, r).Granted || !v.Renew(0, tab, 1, old).Granted {
		t.Fatal("the voter rejected a renewal")
	}
	if wait := v.Agree(lease, s.ID, s.Epoch); wait != 500*time.Millisecond {
		t.Errorf("the promise lasts %v, want 500ms", wait)
	}
}

func TestChangePacer(t *testing.T) {
	t.Parallel()
	var p changePacer
	begin := func(term uint64, now, wantSince time.Duration, wantSettled bool) {
		t.Helper()
		if since, settled, ok := p.begin(term, now); !ok || since != wantSince || settled != wantSettled {
			t.Errorf("term %d at %v: got %v, %v, %v, want %v, %v", term, now, since, settled, ok, wantSince, wantSettled)
		}
	}
	begin(1, 1, 1, false) // the leader's earlier entries have just been committed
	if _, _, ok := p.begin(1, 2); ok {
		t.Error("two changes are in progress")
	}
	p.end(2, true, false) // nothing was changed
	begin(1, 3, 1, true)
	p.end(4, true, true)
	begin(1, 5, 4, false)
	p.end(6, true, false)
	begin(2, 7, 7, false)
}

// TestDeletedLogIsLost checks that a node with an identity file but no log has no member.
func TestDeletedLogIsLost(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := onDisk(dir).storeIdentity(identity{cluster: slotmap.NewNodeID(), incarnation: 7}); err != nil {
		t.Fatal(err)
	}
	g, err := Open(Options{Dir: dir, Self: slotmap.NewNodeID(), Dialer: endpoint{}, Lease: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	if g.member() != nil {
		t.Error("node votes with an empty log under its old identity")
	}
	if err := g.Close(); err != nil {
		t.Error(err)
	}
}

// slowDialer is a Dialer that initially reaches no node.
type slowDialer struct {
	Dialer
	left atomic.Int32
}

func (d *slowDialer) DialNode(ctx context.Context, id slotmap.NodeID) (net.Conn, error) {
	if d.left.Add(-1) >= 0 {
		return nil, errLost
	}
	return d.Dialer.DialNode(ctx, id)
}

// TestGroupStartsWithMultipleVoters checks that busy nodes are invited again, so that the Raft
// group tolerates a failure from the start.
func TestGroupStartsWithMultipleVoters(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 3, func(o *Options) {
			d := &slowDialer{Dialer: o.Dialer}
			d.left.Store(4)
			o.Dialer = d
		})
		g := c.nodes[0].get()
		c.eventually("gossip has discovered all nodes", func() bool { return len(g.view.Load().Nodes) == 5 })
		if voters := g.gather(t.Context(), identity{cluster: sid(9)}, 1); len(voters) < 3 {
			t.Errorf("got %d voters, want at least 3", len(voters))
		}
	})
}
