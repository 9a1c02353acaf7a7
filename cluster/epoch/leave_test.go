package epoch

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/bubble"
)

// reset makes a node leave the Raft group and delete its state.
func (n *testNode) reset(ctx context.Context) {
	n.c.t.Helper()
	if err := n.get().Leave(ctx); err != nil {
		n.c.t.Fatalf("%s failed to leave: %v", n.id, err)
	}
	if err := n.get().Reset(); err != nil {
		n.c.t.Fatal(err)
	}
}

// slowShard returns a single-shard cluster whose leases far outlast the test, so that nothing can
// wait for one to expire.
func slowShard(t *testing.T, nodes int) *cluster {
	t.Helper()
	c := newCluster(t, nodes, 1, func(o *Options) { o.Lease = 10 * time.Minute })
	c.eventually("gossip has discovered all nodes", func() bool {
		return len(c.nodes[0].get().view.Load().Nodes) == nodes
	})
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if err := c.nodes[0].get().Bootstrap(ctx, c.founders()); err != nil {
		t.Fatal(err)
	}
	return c
}

// mustCommit fails the test unless the node's Raft group commits a request promptly.
func (n *testNode) mustCommit() {
	n.c.t.Helper()
	n.c.propose(n, Request{Op: OpForget, Node: slotmap.NewNodeID()})
}

// nextToLeave returns the replica that is the Raft leader (the primary is kept from leading), or
// any replica once the primary is the only voter.
func (c *cluster) nextToLeave(left []slotmap.NodeID) (next *testNode) {
	c.t.Helper()
	c.eventually("a replica is the Raft leader", func() bool {
		next = c.leader()
		switch voters := next.get().Table().Voters; {
		case next.prim && len(voters) == 1:
			next = c.nodes[slices.Index(c.ids(), left[len(left)-1])]
		case next.prim:
			_ = next.get().member().transfer()
		}
		return !next.prim
	})
	return next
}

// TestVotersLeaveSequentially forgets, resets and stops the replicas one after another, always
// starting with the leader. It then checks that the primary can commit alone.
func TestVotersLeaveSequentially(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		for _, nodes := range []int{3, 5, 7} {
			c := slowShard(t, nodes)
			ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
			defer cancel()
			left := c.ids()
			for range nodes - 1 {
				gone := c.nextToLeave(left)
				left = without(left, gone.id)
				for _, n := range c.nodes {
					if !has(left, n.id) {
						continue
					}
					if err := n.get().Dismiss(ctx, gone.id); err != nil {
						t.Fatalf("%d nodes, %d left: failed to dismiss %s: %v", nodes, len(left), gone.id, err)
					}
				}
				c.mu.Lock()
				c.gone[gone.id] = true
				c.mu.Unlock()
				gone.reset(ctx)
				gone.kill()
			}
			last := c.leader()
			last.mustCommit()
			c.eventually("the last node is the only voter", func() bool { return len(last.get().Table().Voters) == 1 })
		}
	})
}

// TestFollowerIgnoresForgottenVoter checks that a voter that has missed its own removal gets no
// response that suggests a lost quorum.
func TestFollowerIgnoresForgottenVoter(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.form()
		follower := c.nodes[(slices.Index(c.nodes, c.leader())+1)%len(c.nodes)]
		for id, want := range map[slotmap.NodeID]bool{follower.id: true, slotmap.NewNodeID(): false} {
			if got := follower.get().answer(t.Context(), callLeave, id.Append(nil)); (got != nil) != want {
				t.Errorf("%s: got %v, want a response: %v", id, got, want)
			}
		}
	})
}

// TestNeededVoterStays checks that a voter needed for quorum fails to leave promptly and keeps
// voting.
func TestNeededVoterStays(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name        string
		nodes, dead int
		want        error
	}{
		{"one of three is dead", 3, 1, ErrVoterNeeded},
		{"three of five are dead", 5, 3, ErrNoMajority},
		{"all others are dead", 3, 2, ErrNoOtherVoter},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, tc.nodes, 1)
				c.form()
				dead, left := c.nodes[:tc.dead], c.nodes[tc.dead:]
				for _, n := range dead {
					n.kill()
				}
				leads := func(n *testNode) bool { return n.get().Status().State == "Leader" }
				c.eventually("the other nodes see the failures", func() bool {
					leader := false
					for _, n := range left {
						leader = leader || leads(n)
					}
					return leader == errors.Is(tc.want, ErrVoterNeeded)
				})
				ctx, cancel := context.WithTimeout(t.Context(), 4*testElection)
				defer cancel()
				if err := left[0].get().Leave(ctx); !errors.Is(err, tc.want) {
					t.Errorf("got %v, want %v", err, tc.want)
				}
				for _, n := range dead {
					n.start()
				}
				left[0].mustCommit()
			})
		})
	}
}

// TestFrozenVoterDoesNotCount covers a voter that is unresponsive but not yet detected as failed.
func TestFrozenVoterDoesNotCount(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.form()
		lead := c.leader()
		others := without(c.ids(), lead.id)
		frozen, leaver := others[:1], c.nodes[slices.Index(c.ids(), others[1])]
		c.net.cut(true, frozen, c.ids())
		c.net.cut(true, c.ids(), frozen)
		ctx, cancel := context.WithTimeout(t.Context(), 6*testElection)
		defer cancel()
		if err := leaver.get().Leave(ctx); !errors.Is(err, ErrVoterNeeded) {
			t.Errorf("got %v, want %v", err, ErrVoterNeeded)
		}
		leaver.mustCommit()
	})
}

// TestNoEarlyRemovalAroundFailover checks that no voter is removed early while an old primary may
// hold its lease, and that no primary is replaced right after an early removal.
func TestNoEarlyRemovalAroundFailover(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := slowShard(t, 3)
		lead := c.leader()
		g := lead.get()
		c.eventually("the leader's term is open", func() bool { _, ok := g.member().leads(); return ok })
		m, s := g.member(), g.Table().Shard(sid(0))
		ctx, cancel := context.WithTimeout(t.Context(), testElection)
		defer cancel()

		m.fsm.removed.Store(int64(g.o.Clock.Now()))
		m.fsm.removedEarly.Store(int64(g.o.Clock.Now()))
		forced := &Request{Op: OpPrimary, Shard: s.ID, Node: s.Members[1], Expect: s.Epoch, Strict: true}
		if _, err := g.awaitStableVoters(ctx, m, forced); err == nil {
			t.Error("a failover was allowed")
		}
		planned := *forced
		planned.Strict = false
		done, err := g.awaitStableVoters(ctx, m, &planned)
		if err != nil {
			t.Fatalf("a planned failover was rejected: %v", err)
		}
		done()
		m.fsm.replaced.Store(int64(g.o.Clock.Now()))
		if err := g.removeVoter(m, without(c.ids(), lead.id)[0], true); !errors.Is(err, errEarly) {
			t.Errorf("removing a voter: got %v, want errEarly", err)
		}
	})
}
