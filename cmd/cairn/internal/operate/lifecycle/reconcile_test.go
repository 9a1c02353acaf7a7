package lifecycle

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/sim"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/soak"
)

func goal(shards, replicas int, nodes ...*sim.Node) Goal {
	g := Goal{Shards: shards, Replicas: replicas, Tolerance: 10}
	for _, n := range nodes {
		g.Nodes = append(g.Nodes, n.Addr())
	}
	return g
}

func reconcile(g Goal) operation {
	return func(ctx context.Context, o *Operator) (*Plan, error) {
		o.Seed, o.Access.Pin = "", new(wire.Pin)
		return o.AwaitPlan(ctx, g)
	}
}

// converge reconciles with a new Operator for each plan, and interrupts each plan after increasing
// intervals. It returns the actions that were planned.
func (f *fixture) converge(g Goal) (actions string) {
	f.Helper()
	const shortest = 5 * time.Millisecond
	limit := shortest
	for range 100 {
		p, err := f.attempt(reconcile(g), limit)
		switch {
		case err == nil && len(p.Steps) == 0:
			return actions
		case err == nil:
			limit = shortest
		case strings.HasPrefix(err.Error(), "interrupted"):
			limit = min(8*limit, time.Hour)
		default:
			f.Fatal(err)
		}
		for _, s := range p.Steps {
			actions += s.Action + " "
		}
	}
	f.Fatalf("the goal is not reached after: %s", actions)
	return ""
}

func loseDisk(n *sim.Node) {
	n.Kill()
	n.Disk = vfs.NewCrashableMem()
	n.Start()
}

func TestReconcileReplicas(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(3)
		f := &fixture{T: t, access: wire.Access{Dialer: s.Dial}, seed: nodes[0]}
		for i, replicas := range []int{0, 2, 1, 0} {
			g := goal(1, replicas, nodes[:replicas+1]...)
			g.Acks = new(replicas / 2)
			if f.converge(g); i == 0 {
				f.fill()
			}
			f.check(replicas+1, 1)
			if acks := f.do(f.seed, "CONFIG", "GET", "replication-acks").Field("replication-acks").Text; (acks == "1") != (replicas == 2) {
				t.Fatalf("replication-acks is %s with %d replicas", acks, replicas)
			}
			if replicas == 2 {
				f.run(failover(nodes[2], Failover{}))
				f.rejects(reconcile(goal(1, 0, nodes...)), "replication-acks 1")
			}
		}
	})
}

func TestReconcileShards(t *testing.T) {
	shapes := [][2]int{{2, 1}, {3, 0}, {1, 2}, {3, 1}, {2, 2}, {2, 0}, {1, 0}}
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(soak.Size(4, 6))
		f := create(t, s, nodes[:3], 2)
		for _, shape := range shapes[:soak.Size(2, len(shapes))] {
			g := goal(shape[0], shape[1], nodes...)
			if g.Size() == 1 && f.isOnlyVoter(nodes[1]) {
				// The Raft group cannot pass its only vote on, but it prefers a primary to a replica
				// when it shrinks from three voters.
				t.Log("the node that leaves is the only voter")
				if _, err := f.attempt(reconcile(g), time.Hour); err != nil {
					t.Fatalf("draining the node: %v", err)
				}
				f.rejects(reconcile(g), "the only voter")
				f.converge(goal(1, 2, nodes...))
			}
			f.converge(g)
			f.check(g.Size(), g.Shards)
		}
	})
}

func (f *fixture) isOnlyVoter(n *sim.Node) bool {
	state := f.client().Node(f.Context(), n.Addr())
	return state.Fields()["cluster_group_voter_ids"] == state.Self().ID
}

func TestReconcileCompletesRebalance(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(3)
		f, g := createUneven(t, s, nodes, 4000), goal(3, 0, nodes...)
		if g.Tolerance = 100; f.converge(g) != "" {
			t.Error("slots move despite the tolerance")
		}
		f.converge(goal(3, 0, nodes...))
		state := f.client().Node(t.Context(), f.seed.Addr())
		for _, p := range state.Peers() {
			if p.Slots < 4900 {
				t.Errorf("%s has %d slots", p.Addr, p.Slots)
			}
		}
	})
}

func TestReconcileFormsOnlyFromEmptyNodes(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(4, "--cluster-require-full-coverage", "no")
		f, g := &fixture{T: t, access: wire.Access{Dialer: s.Dial}, seed: nodes[0]}, goal(1, 2, nodes...)
		f.rejects(reconcile(goal(2, 0, nodes[0], nodes[0])), "the same node")
		f.do(nodes[3], "CLUSTER", "ADDSLOTSRANGE", "0", "511")
		f.do(nodes[3], "SET", testKeys()[0], "kept")
		f.rejects(reconcile(g), "has keys")
		f.rejects(reconcile(goal(2, 1, nodes...)), "has keys")
		nodes[3].Kill()
		f.rejects(reconcile(g), "until all nodes respond", nodes[3].Addr())

		g.Nodes = g.Nodes[:3]
		f.converge(g)
		f.rejects(func(ctx context.Context, o *Operator) (*Plan, error) {
			if _, err := reconcile(g)(ctx, o); err != nil {
				t.Fatal(err)
			}
			for _, n := range nodes[:3] {
				loseDisk(n)
			}
			return o.Reconcile(ctx, g)
		}, "restore a backup")
	})
}

func TestReconcileKeepsClustersApart(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(4)
		f := create(t, s, nodes[:2], 1)
		create(t, s, nodes[2:], 1)
		f.rejects(reconcile(goal(2, 1, nodes...)), "different clusters")

		g := goal(1, 0, nodes[0])
		g.Manages = func(hostname string) bool { return hostname != "" }
		f.rejects(reconcile(g), "another cluster-announce-hostname")
		f.do(nodes[0], "CONFIG", "SET", "cluster-announce-hostname", nodes[0].IP.String())
		f.rejects(reconcile(g), "not one of the managed nodes")
	})
}

func TestReconcileLostNodes(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(5, "--cluster-node-timeout", "3000", "--replication-acks", "1")
		f, g := create(t, s, nodes[:3], 2), goal(1, 2, nodes...)
		f.converge(g)
		loseDisk(nodes[0])
		f.converge(g)
		f.check(3, 1)

		// A node that is only down keeps its place, although empty nodes are listed.
		nodes[0].Kill()
		time.Sleep(10 * time.Second)
		f.rejects(reconcile(g), nodes[0].Addr()+" is unavailable")
		f.seed, g = nodes[1], goal(1, 2, nodes[1:]...)
		g.AwaitLeaving = true
		f.rejects(reconcile(g), "does not respond")
		g.AwaitLeaving = false
		f.converge(g)
		f.check(3, 1)

		// It returns with its old copy, and is wanted again.
		nodes[0].Start()
		f.converge(goal(1, 3, nodes...))
		f.check(4, 1)
	})
}

// TestReconcileAwaitsVoters covers a new voter that the others list before it has joined them.
func TestReconcileAwaitsVoters(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(3)
		f, g := create(t, s, nodes, 2), goal(1, 2, nodes...)
		f.converge(g)
		once := func(ctx context.Context, o *Operator) (*Plan, error) { return o.Reconcile(ctx, g) }
		for _, n := range nodes {
			for _, flaw := range []string{"cluster_group_state:learner", "cluster_group_last:0"} {
				p, err := f.reporting(n.Addr(), flaw).attempt(once, time.Minute)
				if !errors.As(err, new(unsettledError)) || !strings.Contains(err.Error(), n.Addr()+" does not vote") {
					t.Errorf("%v reports %s: got %v, want to wait for its vote\n%v", n, flaw, err, p)
				}
			}
		}
	})
}

func TestReconcileAcceptsNoLoss(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(3, "--cluster-node-timeout", "3000")
		f, g := create(t, s, nodes, 0), goal(3, 0, nodes...)
		f.converge(g)
		loseDisk(nodes[2])
		f.rejects(reconcile(g), "its data would be lost")
		f.rejects(reconcile(goal(2, 0, nodes...)), "its data would be lost")
		loseDisk(nodes[1])
		f.rejects(reconcile(g), "no quorum")
	})
}

// TestReconcileJoinsNodesThatDiffer covers a scale-out together with a change of the configuration.
func TestReconcileJoinsNodesThatDiffer(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(3)
		f, g := create(t, s, nodes[:2], 1), goal(1, 2, nodes...)
		f.do(nodes[2], "ACL", "SETUSER", "new")
		if p, err := f.attempt(reconcile(g), time.Minute); err != nil || len(p.Steps) != 1 || p.Steps[0].Action != "join" {
			t.Fatalf("%v\n%v", err, p)
		}
		if _, err := f.attempt(reconcile(g), time.Minute); err == nil || !strings.Contains(err.Error(), "has users") || strings.Contains(err.Error(), "--force") {
			t.Fatalf("got %v, want the difference, and no advice to force", err)
		}
		f.do(nodes[0], "ACL", "SETUSER", "new")
		f.converge(g)
		f.follows(nodes[2], nodes[0])

		loseDisk(nodes[2])
		f.do(nodes[2], "ACL", "SETUSER", "newer")
		if p, err := f.attempt(reconcile(g), time.Minute); err != nil || len(p.Steps) != 1 {
			t.Fatalf("a node that differs and has lost its disk: %v\n%v", err, p)
		}
	})
}

func TestReconcileSeparatesHosts(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(4)
		f, g := create(t, s, nodes, 1), goal(2, 1, nodes...)
		for i, n := range nodes {
			f.do(n, "CONFIG", "SET", "cluster-host-label", string("abab"[i]), "replication-acks", "1")
		}
		g.AllowSingleCopy = true
		if p, err := f.attempt(reconcile(g), time.Minute); err != nil || len(p.Steps) > 0 || !strings.Contains(p.String(), "cannot be separated") {
			t.Fatalf("a shard that needs its replica for writes must keep it: %v\n%v", err, p)
		}
		for _, n := range nodes {
			f.do(n, "CONFIG", "SET", "replication-acks", "0")
		}
		if g.KeepPlacement = true; f.converge(g) != "" {
			t.Error("replicas move despite KeepPlacement")
		}
		p, err := f.attempt(reconcile(goal(2, 1, nodes...)), time.Minute)
		if err != nil || len(p.Steps) > 0 || !strings.Contains(p.String(), "--allow-single-copy") {
			t.Fatalf("a shard must keep its only replica by default: %v\n%v", err, p)
		}
		g.KeepPlacement = false
		f.converge(g)
		f.follows(nodes[3], nodes[0])
		f.follows(nodes[2], nodes[1])
		f.checkKeys()
	})
}

// With two replicas, an exchange leaves two copies, and needs no option.
func TestReconcileExchangesSpareReplicas(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(6)
		f, g := create(t, s, nodes, 2), goal(2, 2, nodes...)
		for i, n := range nodes {
			f.do(n, "CONFIG", "SET", "cluster-host-label", string("abcdcd"[i]))
		}
		if actions := f.converge(g); !strings.Contains(actions, "replicate") {
			t.Errorf("got the actions %q, want an exchange", actions)
		}
		f.checkKeys()
	})
}

// TestReconcileLowersAcksFirst covers a scale-in in which a leaving replica is already lost.
func TestReconcileLowersAcksFirst(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(3, "--cluster-node-timeout", "3000", "--replication-acks", "1")
		f, g := create(t, s, nodes, 2), goal(1, 1, nodes[:2]...)
		f.converge(goal(1, 2, nodes...))
		nodes[2].Kill()
		g.Acks = new(0)
		if actions := f.converge(g); !strings.HasPrefix(actions, "configure") {
			t.Errorf("the actions are %s", actions)
		}
	})
}

func TestReconcileRechecksTheDonor(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(4, "--cluster-allow-replica-migration", "no")
		f, g := create(t, s, nodes, 1), goal(2, 1, nodes...)
		f.converge(g)
		f.do(nodes[3], "CLUSTER", "REPLICATE", f.do(nodes[0], "CLUSTER", "MYID").Text)
		_, err := f.attempt(func(ctx context.Context, o *Operator) (*Plan, error) {
			defer nodes[3].Kill()
			return reconcile(g)(ctx, o)
		}, time.Minute)
		if err == nil || !strings.Contains(err.Error(), "can no longer spare") {
			t.Errorf("the last replica of a shard is moved: %v", err)
		}
	})
}

// TestReconcileWithOneHashTag has keys that cannot be balanced.
func TestReconcileWithOneHashTag(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(2)
		f := create(t, s, nodes[:1], 0)
		f.do(f.seed, "EVAL", "for i = 1, 2000 do redis.call('SET', KEYS[1] .. i, i) end", "1", "{a}")
		if _, err := f.attempt(reconcile(goal(2, 0, nodes...)), time.Hour); err != nil {
			t.Fatal(err)
		}
		state := f.client().Node(t.Context(), f.seed.Addr())
		if slots := state.Peers()[0].Slots; slots < 8000 || slots > 8400 {
			t.Errorf("a shard has %d slots", slots)
		}
		f.do(nodes[1], "CLUSTER", "SETSLOT", "16383", "IMPORTING", state.Self().ID)
		f.rejects(reconcile(goal(2, 0, nodes...)), "--cluster fix")
	})
}

func TestReconcileReusesRemovedNodes(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(3)
		f := create(t, s, nodes, 2)
		f.do(f.seed, "FUNCTION", "LOAD", library)
		f.do(f.seed, "CONFIG", "SET", "replication-acks", "1") // which the removed node keeps
		if _, err := f.attempt(reconcile(goal(1, 1, nodes...)), time.Hour); err != nil {
			t.Fatal(err)
		}
		f.do(f.seed, "FUNCTION", "LOAD", "REPLACE", library+" ")
		f.converge(goal(1, 2, nodes...))
		f.follows(nodes[2], f.seed)
	})
}
