package lifecycle

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/sim"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// These are the scenarios of TestRejectedCommands for the commands of package admin.

func adminOperation(run func(context.Context, *admin.Client) error) operation {
	return func(_ context.Context, o *Operator) (*Plan, error) {
		return &Plan{verify: func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
			defer cancel()
			return run(ctx, o.client(o.Access))
		}}, nil
	}
}

func createScenario(t *testing.T, s *sim.Sim) (*fixture, operation, func()) {
	nodes := s.StartNodes(2)
	f := &fixture{T: t, access: wire.Access{Dialer: s.Dial}, seed: nodes[0], down: true}
	op := adminOperation(func(ctx context.Context, c *admin.Client) error {
		plan, err := c.PlanCreation(ctx, []string{nodes[0].Addr(), nodes[1].Addr()}, 1)
		if err != nil {
			return err
		}
		return plan.Form(ctx, c)
	})
	return f, op, func() {
		f.fill()
		f.follows(nodes[1], nodes[0])
	}
}

func rebalanceScenario(t *testing.T, s *sim.Sim) (*fixture, operation, func()) {
	nodes := s.StartNodes(3)
	f := createUneven(t, s, nodes, 4)
	f.do(nodes[2], "SET", "k10322", "moved")
	op := func(ctx context.Context, o *Operator) (*Plan, error) {
		r := o.rebalance(new(view), "keys", drainTolerance)
		r.Drain = []string{nodes[2].Addr()}
		plan, err := r.Plan(ctx)
		return &Plan{verify: func(ctx context.Context) error { return r.Execute(ctx, plan) }}, err
	}
	return f, op, func() {
		f.checkKeys()
		if got := f.do(nodes[1], "GET", "k10322").Text; got != "moved" {
			t.Errorf("got %q for the key of the drained shard", got)
		}
		if state := f.client().Node(t.Context(), nodes[2].Addr()); len(state.Self().Slots) > 0 {
			t.Error("the drained node still has slots")
		}
	}
}

func aclScenario(t *testing.T, s *sim.Sim) (*fixture, operation, func()) {
	nodes := s.StartNodes(2)
	f := create(t, s, nodes, 1)
	op := adminOperation(func(ctx context.Context, c *admin.Client) error {
		if err := c.ChangeUsers(ctx, f.seed.Addr(), []string{"setuser", "ada", "+ping"}); err != nil {
			return err
		}
		report, err := c.Users(ctx, f.seed.Addr())
		if err == nil && len(report.Problems) > 0 {
			err = errors.New(report.String())
		}
		return err
	})
	return f, op, func() { f.do(nodes[1], "ACL", "DRYRUN", "ada", "PING") }
}

// loseQuorum leaves two of five voters: the seed, which lacks the keys, and a replica that has
// them. Neither is promoted automatically.
func loseQuorum(t *testing.T, s *sim.Sim) (f *fixture, best *sim.Node, recovery operation) {
	nodes := s.StartNodes(5, "--cluster-replica-no-failover", "yes")
	f, best = create(t, s, nodes, 4), nodes[2]
	poll.Within(t, "all nodes are voters", time.Minute, func() bool {
		return strings.Contains(f.do(nodes[1], "CLUSTER", "INFO").Text, "cluster_group_voters:5")
	})
	f.do(f.seed, "FLUSHALL")
	f.do(f.seed, "WAITAOF", "1", "4", "0")
	nodes[1].Kill()
	poll.Until(t, "the primary accepts writes", func() bool {
		time.Sleep(5 * time.Second) // any lease from the killed node has ended
		_, err := f.client().Call(t.Context(), f.seed.Addr(), "DEL", "none")
		return err == nil
	})
	f.fill()
	f.do(f.seed, "WAITAOF", "1", "3", "0")
	for _, i := range []int{0, 3, 4} {
		nodes[i].Kill()
	}
	nodes[1].Start()
	f.seed, f.down = nodes[1], true
	return f, best, adminOperation(func(ctx context.Context, c *admin.Client) error {
		answers, err := c.Cluster(ctx, []string{f.seed.Addr()})
		if err != nil {
			return err
		}
		plan, err := admin.PlanRecovery(answers)
		if err != nil {
			return err
		}
		return plan.Recover(ctx, c)
	})
}

func recoverScenario(t *testing.T, s *sim.Sim) (*fixture, operation, func()) {
	f, best, recovery := loseQuorum(t, s)
	return f, recovery, func() {
		f.seed = best
		f.checkKeys()
	}
}

// TestRecoveryWaitsForTheBestReplica checks that a survivor that rejects a command is not passed
// over, and that each further run resumes the recovery.
func TestRecoveryWaitsForTheBestReplica(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		f, best, recovery := loseQuorum(t, s)
		for _, c := range [][2]string{{"CLUSTER INFO", "injected"}, {"INFO", "rejects INFO"}, {"CLUSTER FAILOVER", "injected"}} {
			_, err := f.through(func(addr string, command []string, forward func() wire.Value) wire.Value {
				if addr == best.Addr() && strings.HasPrefix(strings.Join(command, " "), c[0]) {
					return wire.Value{Kind: '-', Text: "ERR injected"}
				}
				return forward()
			}).attempt(recovery, time.Minute)
			if err == nil || !strings.Contains(err.Error(), c[1]) {
				t.Fatalf("%s rejected: got %v, want %q", c[0], err, c[1])
			}
		}
		f.complete(recovery)
		f.seed = best
		f.checkKeys()
	})
}
