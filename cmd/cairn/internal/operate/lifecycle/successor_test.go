package lifecycle

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/sim"
	"github.com/cairndb/cairn/server/wire"
)

// restart is a rolling restart that calls before ahead of each node's shutdown.
func restart(nodes []*sim.Node, before func(*sim.Node)) operation {
	return func(ctx context.Context, o *Operator) (*Plan, error) {
		r := &Restart{Operator: o, FailBack: true, Exec: func(_ context.Context, addr, _ string) error {
			n := nodes[slices.IndexFunc(nodes, func(n *sim.Node) bool { return n.Addr() == addr })]
			before(n)
			n.Stop()
			n.Start()
			return nil
		}}
		plan, err := r.Plan(ctx)
		return &Plan{verify: func(ctx context.Context) error { return r.Execute(ctx, plan) }}, err
	}
}

func startStandalone(t *testing.T, s *sim.Sim, count int) (*fixture, []*sim.Node) {
	nodes := s.StartNodes(count, "--cluster-enabled", "no")
	f := &fixture{T: t, access: wire.Access{Dialer: s.Dial}, seed: nodes[0]}
	f.fill()
	return f, nodes
}

// avoidsFirstReplica gives nodes[1], which wins a tie, one flaw at a time.
func (f *fixture) avoidsFirstReplica(nodes []*sim.Node, op operation) {
	promotes := func(f *fixture, flaw string, want *sim.Node) {
		if p, err := f.attempt(op, 0); p == nil || p.Steps[0].Node != want.Addr() {
			f.Errorf("%s: got %v, want the promotion of %s\n%v", flaw, err, want.Addr(), p)
		}
	}
	promotes(f, "none", nodes[1])
	for _, flaw := range []string{
		"slave_priority:0", "slave_priority:101", "engine_health:unwritable", "engine_disk_available:0",
		"scrub_different_slots:1", "engine_repair_state:fetching", "master_repl_offset:1", "cluster_promotion_blocked:behind",
	} {
		promotes(f.reporting(nodes[1].Addr(), flaw), flaw, nodes[2])
	}
	f.do(nodes[1], "CONFIG", "SET", "cluster-replica-no-failover", "yes")
	promotes(f, "cluster-replica-no-failover", nodes[2])
	f.do(nodes[1], "CONFIG", "SET", "cluster-replica-no-failover", "no")
	time.Sleep(2 * time.Second) // it rejoins the in-sync set
}

func TestSuccessor(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(3)
		f := create(t, s, nodes, 2)
		f.avoidsFirstReplica(nodes, failover(nodes[0], Failover{Demote: true}))
		f.avoidsFirstReplica(nodes, removeKeepingShard(nodes[0]))
		f.reporting(nodes[1].Addr(), "scrub_different_slots:1").rejects(remove(nodes[1]), "differs", "--force")
		f.reporting(nodes[1].Addr(), "scrub_different_slots:1").rejects(failover(nodes[1], Failover{}), "differs", "--replace")
	})
}

func TestStandaloneSuccessor(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		f, nodes := startStandalone(t, s, 3)
		f.complete(f.add(Addition{}, nodes[1:]...))
		demote := failover(nodes[0], Failover{Demote: true})
		f.avoidsFirstReplica(nodes, demote)
		p, err := f.reporting(nodes[1].Addr(), "config_file:/cairn.conf").attempt(demote, 0)
		if p == nil || p.Steps[1].Action != "persist" {
			t.Errorf("got %v, want the new role to be saved directly after the failover\n%v", err, p)
		}
	})
}

// TestRestartAvoidsFullDisks checks both the failover and the failback.
func TestRestartAvoidsFullDisks(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(3)
		f := create(t, s, nodes, 2)
		const full = "engine_health:unwritable"
		f.through(func(addr string, command []string, forward func() wire.Value) wire.Value {
			reply := forward()
			if addr != nodes[2].Addr() && command[0] == "INFO" {
				reply.Text += full + "\r\n"
			}
			return reply
		}).complete(restart(nodes, func(*sim.Node) {}))
		f.follows(nodes[0], nodes[2])
		f.checkKeys()
	})
}

func TestRestartStandalone(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		f, nodes := startStandalone(t, s, 1)
		nodes = append(nodes, s.StartNodes(1, "--cluster-enabled", "no", "--replicaof", nodes[0].IP.String(), "6379")...)
		f.complete(f.add(Addition{}, nodes[1]))
		var order []*sim.Node
		f.complete(restart(nodes, func(n *sim.Node) { order = append(order, n) }))
		if !slices.Equal(order, []*sim.Node{nodes[1], nodes[0]}) {
			t.Errorf("restarted %v, want the replica and then the primary", order)
		}
		f.holdsAllKeys(nodes[1])
	})
}

// TestFailoverWaitsForLaggingReplica needs much longer than --wait, but makes progress.
func TestFailoverWaitsForLaggingReplica(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(3)
		f := create(t, s, nodes, 2)
		s.Throttle(nodes[0], nodes[1], 64<<10)
		for range 100 {
			f.do(nodes[0], "SET", "large", strings.Repeat("x", 32<<10))
		}
		f.do(nodes[0], "DEL", "large")
		f.complete(failover(nodes[1], Failover{}))
		f.holdsAllKeys(nodes[1])
	})
}

func TestAddKeepsWritesAfterThePlan(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		f, nodes := startStandalone(t, s, 2)
		_, err := f.attempt(func(ctx context.Context, o *Operator) (*Plan, error) {
			defer f.do(nodes[1], "SET", "precious", "1")
			return f.add(Addition{}, nodes[1])(ctx, o)
		}, time.Minute)
		if got := f.do(nodes[1], "GET", "precious").Text; got != "1" || err == nil {
			t.Errorf("got the value %q and the error %v, want 1 and a failure", got, err)
		}
	})
}
