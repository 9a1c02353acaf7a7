package epoch

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/bubble"
)

// TestPromisesAreRestoredOnce checks that a voter's saved promises apply to its next run only.
func TestPromisesAreRestoredOnce(t *testing.T) {
	t.Parallel()
	w := newSimulation(1)
	tab, lease := w.table(), promisesMaxAge/2 // saving and loading may take 1/20 of the lease
	s := tab.Shard(sid(0))
	primary := Renewal{Cluster: tab.Cluster, Session: 1, Round: 1, Shard: s.ID, Node: s.Primary, Epoch: s.Epoch, Lease: lease}
	granted, res := apply(tab, tab.Version+1, &Request{Op: OpPrimary, Shard: s.ID, Node: nid(2), Expect: s.Epoch})
	other := primary
	other.Node, other.Epoch = nid(2), res.Epoch

	dir, id, now := t.TempDir(), identity{cluster: slotmap.NewNodeID(), incarnation: 7}, 10*lease
	promised := func() *member {
		m := &member{id: id, fsm: newFSM(Boottime{}, lease, func(*Table) {}), voter: NewVoter(lease, 0)}
		if !m.voter.Renew(now, tab, 1, primary).Granted {
			t.Fatal("the voter rejected the renewal")
		}
		return m
	}
	take := func(id identity, now time.Duration) *Voter {
		t.Helper()
		v, err := onDisk(dir).takePromises(id, lease, now)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	leave := func(m *member) {
		t.Helper()
		if err := onDisk(dir).savePromises(m, now); err != nil {
			t.Fatal(err)
		}
	}
	m := promised()
	leave(m)
	if m.voter.Renew(now, tab, 1, primary).Granted || m.voter.Agree(now+lease, s.ID, s.Epoch) == 0 {
		t.Error("voter made promises after saving them")
	}
	v := take(id, now)
	if v == nil {
		t.Fatal("no promises were restored")
	}
	if v.QuietLeft(now) != 0 || v.Renew(now+lease-1, granted, 1, other).Granted || !v.Renew(now+lease, granted, 1, other).Granted {
		t.Error("the restored promise does not last exactly one lease")
	}
	if take(id, now) != nil {
		t.Error("promises were restored twice")
	}

	leave(promised())
	if take(identity{cluster: id.cluster, incarnation: 8}, now) != nil || take(id, now) != nil {
		t.Error("promises of another log were restored")
	}
	m = promised()
	m.voter.Fresh, m.voter.start = true, now-foundingGrace+1
	leave(m)
	if take(id, now) != nil {
		t.Error("promises saved right after a fresh voter started were restored")
	}
	leave(promised())
	if take(id, now-1) != nil {
		t.Error("promises were restored after the clock went backwards")
	}
	leave(promised())
	if take(id, now+lease) != nil {
		t.Error("promises were restored after the monotonic clock ran ahead of the wall clock")
	}
	leave(promised())
	if err := onDisk(dir).removeOthers(id); err != nil { // as every release does at startup
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, promisesFile)); !os.IsNotExist(err) {
		t.Errorf("the promises file was not removed with the other members' directories: %v", err)
	}
}

// TestCleanRestartSkipsQuietPeriod checks that a voter has no quiet period after a clean shutdown.
// It needs real time, because the voter compares the clock with a file's change time.
func TestCleanRestartSkipsQuietPeriod(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, 1)
	c.form()
	n := c.nodes[2]
	votes := func() bool {
		s := n.get().Status()
		return s.State != "none" && s.State != "learner"
	}
	c.eventually("the restarted voter skips the quiet period", func() bool {
		if !votes() { // a voter that stays down is temporarily removed
			return false
		}
		n.stop()
		n.start()
		// Status shows the member only once it has a leader or a stored table.
		m := n.get().member()
		return m != nil && m.quietLeft(wallClock{}.Now()) == 0
	})
}

// TestRenewedWaitsForQuorum checks that a primary hands over only when a quorum grants leases.
// Killed voters first observe the quiet period.
func TestRenewedWaitsForQuorum(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.form()
		c.eventually("the primary has its lease", func() bool { return c.nodes[0].get().Serving() })
		for _, n := range c.nodes[1:] {
			n.kill()
			n.start()
		}
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		if err := c.nodes[0].get().Renewed(ctx); err != nil {
			t.Fatal(err)
		}
		if c.nodes[1].get().Status().QuietLeft > 0 && c.nodes[2].get().Status().QuietLeft > 0 {
			t.Error("voters renewed the lease during their quiet period")
		}
	})
}
