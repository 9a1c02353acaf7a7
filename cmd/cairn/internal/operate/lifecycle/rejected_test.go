package lifecycle

import (
	"context"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/sim"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/soak"
)

// rejecter rejects the nth command of a tool.
type rejecter struct {
	n int
	// outage counts only the commands that change a node, and rejects all commands from the nth on.
	// Otherwise queries count too, except repetitions between two changes.
	outage bool
	// repetitions counts repeated queries too.
	repetitions bool

	mu    sync.Mutex
	count int
	seen  []string
}

// changes holds the commands and subcommands that change a node.
var changes = strings.Fields(`MEET REPLICATE FAILOVER MIGRATESLOTS FORGET RESET LOAD ADDSLOTSRANGE SET-CONFIG-EPOCH
	RECOVER CAIRN.ACL REPLICAOF REWRITE PERSIST CAIRN.CUT START`)

func (r *rejecter) rejects(addr string, command []string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.count
	if query := addr + strings.Join(command, " "); slices.Contains(changes, command[0]) || len(command) > 1 && slices.Contains(changes, command[1]) {
		r.count, r.seen = r.count+1, nil
	} else if !r.outage && (r.repetitions || !slices.Contains(r.seen, query)) {
		r.count, r.seen = r.count+1, append(r.seen, query)
	}
	return r.count >= r.n && (r.outage || before < r.n)
}

func (r *rejecter) intercept(addr string, command []string, forward func() wire.Value) wire.Value {
	if r.rejects(addr, command) {
		return wire.Value{Kind: '-', Text: "ERR injected"}
	}
	return forward()
}

func (r *rejecter) fired() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.count >= r.n
}

// A scenario forms a cluster, and returns an operation and a check of its end state.
type scenario func(*testing.T, *sim.Sim) (f *fixture, op operation, check func())

var scenarios = map[string]scenario{
	"add replica": func(t *testing.T, s *sim.Sim) (*fixture, operation, func()) {
		nodes := s.StartNodes(2)
		f := create(t, s, nodes[:1], 0)
		return f, func(ctx context.Context, o *Operator) (*Plan, error) {
				return o.Add(ctx, Addition{Nodes: []NewNode{{nodes[1].Addr(), o.Access}}, AsReplicas: true})
			}, func() {
				f.check(2, 1)
				f.follows(nodes[1], nodes[0])
			}
	},
	"add shard": func(t *testing.T, s *sim.Sim) (*fixture, operation, func()) {
		nodes := s.StartNodes(2)
		f := create(t, s, nodes[:1], 0)
		f.do(f.seed, "FUNCTION", "LOAD", library)
		return f, func(ctx context.Context, o *Operator) (*Plan, error) {
				return o.Add(ctx, Addition{Nodes: []NewNode{{nodes[1].Addr(), o.Access}}, By: "keys"})
			}, func() {
				f.check(2, 2)
				f.do(nodes[1], "FCALL", "one", "0")
			}
	},
	"remove": func(t *testing.T, s *sim.Sim) (*fixture, operation, func()) {
		nodes := s.StartNodes(3)
		f := createUneven(t, s, nodes, 4)
		f.do(nodes[2], "SET", "k10322", "moved")
		return f, remove(nodes[2]), func() {
			f.check(2, 2)
			f.isReset(nodes[2])
			if f.do(f.seed, "GET", "k10322").Text != "moved" {
				t.Error("the key of the drained shard is lost")
			}
		}
	},
	"replace": func(t *testing.T, s *sim.Sim) (*fixture, operation, func()) {
		nodes := s.StartNodes(3)
		f := create(t, s, nodes[:2], 1)
		f.seed = nodes[1]
		return f, func(ctx context.Context, o *Operator) (*Plan, error) {
				return o.Replace(ctx, nodes[0].Addr(), NewNode{nodes[2].Addr(), o.Access})
			}, func() {
				f.check(2, 1)
				f.follows(nodes[1], nodes[2])
				f.isReset(nodes[0])
			}
	},
	"failover": func(t *testing.T, s *sim.Sim) (*fixture, operation, func()) {
		nodes := s.StartNodes(2)
		f := create(t, s, nodes, 1)
		return f, failover(nodes[1], Failover{}), func() {
			f.check(2, 1)
			f.follows(nodes[0], nodes[1])
		}
	},
	"restart":   restartScenario,
	"create":    createScenario,
	"rebalance": rebalanceScenario,
	"recover":   recoverScenario,
	"acl":       aclScenario,
	"keep shard": func(t *testing.T, s *sim.Sim) (*fixture, operation, func()) {
		nodes := s.StartNodes(3)
		f := create(t, s, nodes, 2)
		f.complete(f.add(Addition{AsReplicas: true}, nodes[1])) // waits for the voters
		f.seed = nodes[1]
		return f, removeKeepingShard(nodes[0]), func() {
			f.check(2, 1)
			f.isReset(nodes[0])
			state, voter := f.client().Node(t.Context(), nodes[1].Addr()), nodes[2]
			if state.Fields()["cluster_group_voter_ids"] == state.Self().ID {
				voter = nodes[1]
			}
			f.rejects(remove(voter), "the only voter", "one shard with two replicas")
		}
	},
	"standalone failover": func(t *testing.T, s *sim.Sim) (*fixture, operation, func()) {
		nodes := s.StartNodes(2, "--cluster-enabled", "no")
		f := &fixture{T: t, access: wire.Access{Dialer: s.Dial}, seed: nodes[0]}
		f.fill()
		f.complete(f.add(Addition{}, nodes[1]))
		return f, failover(nodes[1], Failover{}), func() {
			f.follows(nodes[0], nodes[1])
			f.checkKeys()
		}
	},
}

// restartScenario restarts each node by cutting its power.
func restartScenario(t *testing.T, s *sim.Sim) (*fixture, operation, func()) {
	nodes := s.StartNodes(3, "--appendfsync", "no")
	f, state, restarts := create(t, s, nodes, 2), filepath.Join(t.TempDir(), "state"), map[string]int{}
	f.complete(f.add(Addition{AsReplicas: true}, nodes[1])) // waits for the voters
	op := func(ctx context.Context, o *Operator) (*Plan, error) {
		r := &Restart{
			Operator: o, StateFile: state,
			Exec: func(_ context.Context, addr, _ string) error {
				n := nodes[slices.IndexFunc(nodes, func(n *sim.Node) bool { return n.Addr() == addr })]
				if role := f.do(n, "ROLE").Elems[0].Text; role != "slave" {
					t.Errorf("%v is stopped in the wrong role, %s", n, role)
				}
				restarts[addr]++
				n.PowerOff()
				n.Start()
				f.holdsAllKeys(n)
				return nil
			},
		}
		plan, err := r.Plan(ctx)
		return &Plan{verify: func(ctx context.Context) error { return r.Execute(ctx, plan) }}, err
	}
	return f, op, func() {
		f.check(3, 1)
		for _, n := range nodes {
			if got := restarts[n.Addr()]; got != 1 {
				t.Errorf("%v: got %d restarts, want 1", n, got)
			}
		}
	}
}

func (f *fixture) isReset(n *sim.Node) {
	f.Helper()
	if state := f.client().Node(f.Context(), n.Addr()); state.KeyCount() != 0 || len(state.Peers()) != 1 {
		f.Errorf("%v: got %d keys and %d known nodes, want 0 and 1", n, state.KeyCount(), len(state.Peers()))
	}
}

// TestRejectedCommands rejects the nth command of each operation, for every n. An operation that
// reports success must have reached its end state. After a failure, all keys must be readable, and
// a second run must reach the end state. Only a soak run includes queries, of which there are
// hundreds.
func TestRejectedCommands(t *testing.T) {
	if testing.Short() {
		t.Skip("other tests run this code under the race detector")
	}
	t.Parallel()
	for name, setup := range scenarios {
		if name == "add shard" && !soak.Enabled { // migrates a thousand slots for each n
			continue
		}
		t.Run(name+"/changes", func(t *testing.T) { rejectEach(t, setup, true) })
		if soak.Enabled {
			t.Run(name+"/queries", func(t *testing.T) { rejectEach(t, setup, false) })
		}
	}
}

func rejectEach(t *testing.T, setup scenario, outage bool) {
	t.Parallel()
	for n, fired := 1, true; fired; n++ {
		r := &rejecter{n: n, outage: outage}
		t.Run(strconv.Itoa(n), func(t *testing.T) { // returns when its parallel subtest has ended
			t.Run("sim", func(t *testing.T) {
				sim.Run(t, func(t *testing.T, s *sim.Sim) { runRejected(t, s, setup, r) })
			})
		})
		fired = r.fired()
	}
}

func runRejected(t *testing.T, s *sim.Sim, setup scenario, r *rejecter) {
	f, op, check := setup(t, s)
	_, err := f.through(r.intercept).attempt(func(ctx context.Context, o *Operator) (*Plan, error) {
		o.Wait = 10 * time.Second
		return op(ctx, o)
	}, 5*time.Minute)
	if err != nil {
		if !r.fired() || r.outage && !strings.Contains(err.Error(), "injected") {
			t.Fatalf("got %v, want the injected error", err)
		}
		t.Logf("the first run failed: %v", err)
		if !f.down {
			f.checkKeys()
		}
		f.complete(op)
	}
	check()
}
