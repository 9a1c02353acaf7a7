package lifecycle

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/sim"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
)

const (
	keyCount = 40
	library  = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"
)

// fixture runs operations in a simulation.
type fixture struct {
	*testing.T
	access wire.Access
	seed   *sim.Node

	journal string
	down    bool // no keys are served until the operation has succeeded
}

type operation func(context.Context, *Operator) (*Plan, error)

func (f *fixture) newNodes(nodes ...*sim.Node) (all []NewNode) {
	for _, n := range nodes {
		all = append(all, NewNode{n.Addr(), f.access})
	}
	return all
}

func (f *fixture) add(a Addition, nodes ...*sim.Node) operation {
	a.Nodes, a.Replicas, a.By = f.newNodes(nodes...), -1, "keys"
	return func(ctx context.Context, o *Operator) (*Plan, error) { return o.Add(ctx, a) }
}

func (f *fixture) replace(old, with *sim.Node) operation {
	return func(ctx context.Context, o *Operator) (*Plan, error) {
		return o.Replace(ctx, old.Addr(), f.newNodes(with)[0])
	}
}

func remove(nodes ...*sim.Node) operation {
	var r Removal
	for _, n := range nodes {
		r.Nodes = append(r.Nodes, n.Addr())
	}
	return func(ctx context.Context, o *Operator) (*Plan, error) { return o.Remove(ctx, r) }
}

func failover(n *sim.Node, f Failover) operation {
	f.Node = n.Addr()
	return func(ctx context.Context, o *Operator) (*Plan, error) { return o.Failover(ctx, f) }
}

// attempt plans an operation, and executes it for at most limit.
func (f *fixture) attempt(op operation, limit time.Duration) (*Plan, error) {
	if f.journal == "" {
		f.journal = f.TempDir()
	}
	o := &Operator{
		JournalDir: f.journal,
		Seed:       f.seed.Addr(), Access: f.access, Timeout: 10 * time.Second, Wait: 30 * time.Second, Logf: f.Logf,
		Progress: func(string, string, int64) (func(int64), func()) { return func(int64) {}, func() {} },
	}
	o.Access.Pin = new(wire.Pin) // as on the command line
	defer o.Close()
	p, err := op(f.Context(), o)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(f.Context(), limit)
	defer cancel()
	return p, o.Execute(ctx, p)
}

// run executes an operation, interrupting it after increasing intervals, and checks that a further
// run has nothing to do. It returns the first plan.
func (f *fixture) run(op operation) (first *Plan) {
	f.Helper()
	for limit := 5 * time.Millisecond; ; limit *= 4 {
		p, err := f.attempt(op, limit)
		if first == nil {
			first = p
		}
		if err == nil {
			break
		}
		if !strings.HasPrefix(err.Error(), "interrupted") {
			f.Fatal(err)
		}
	}
	if p, err := f.attempt(op, time.Minute); err != nil || len(p.Steps) > 0 {
		f.Fatalf("a further run: %v\n%v", err, p)
	}
	return first
}

// rejects checks that an operation has no plan, and that the error contains each of wants.
func (f *fixture) rejects(op operation, wants ...string) {
	f.Helper()
	p, err := f.attempt(op, time.Minute)
	for _, want := range wants {
		if p != nil || !strings.Contains(err.Error(), want) {
			f.Fatalf("got %v, want a rejection with %q\n%v", err, want, p)
		}
	}
}

func (f *fixture) client() *admin.Client {
	return &admin.Client{Access: f.access, Timeout: time.Minute}
}

// do sends a command that must succeed, and follows one redirection.
func (f *fixture) do(n *sim.Node, command ...string) wire.Value {
	f.Helper()
	v, err := f.client().Call(f.Context(), n.Addr(), command...)
	if wire.IsReply(err, "MOVED") {
		v, err = f.client().Call(f.Context(), strings.Fields(err.Error())[2], command...)
	}
	if err != nil {
		f.Fatalf("%v: %q: %v", n, command, err)
	}
	return v
}

// testKeys returns keys in the lowest slots, so that a rebalance by keys moves few slots.
func testKeys() (names []string) {
	for i := 0; len(names) < keyCount; i++ {
		if name := strconv.Itoa(i); keys.Slot([]byte(name)) < 512 {
			names = append(names, name)
		}
	}
	return names
}

func (f *fixture) fill() {
	for i, key := range testKeys() {
		f.do(f.seed, "SET", key, strconv.Itoa(i))
	}
}

func (f *fixture) checkKeys() {
	f.Helper()
	for i, key := range testKeys() {
		if got := f.do(f.seed, "GET", key).Text; got != strconv.Itoa(i) {
			f.Fatalf("key %s is %q", key, got)
		}
	}
}

// check verifies the keys, and that the cluster is healthy and has the given size.
func (f *fixture) check(nodes, shards int) {
	f.Helper()
	r, err := f.client().Status(f.Context(), []string{f.seed.Addr()})
	if err != nil || r.Health != admin.Healthy || r.Nodes != nodes || len(r.Shards) != shards {
		f.Fatalf("want %d healthy nodes in %d shards: %v\n%v", nodes, shards, err, r)
	}
	if r.Group != nil && r.Group.Voters%2 == 0 {
		f.Fatalf("the Raft group is still changing its voters:\n%v", r)
	}
	f.checkKeys()
}

// follows checks that n is a connected replica of primary.
func (f *fixture) follows(n, primary *sim.Node) {
	f.Helper()
	if info := wire.Fields(f.do(n, "INFO", "replication").Text); info["master_host"] != primary.IP.String() || info["master_link_status"] != "up" {
		f.Fatalf("%v does not follow %v: %v", n, primary, info)
	}
}

// create forms a cluster that holds the test's keys.
func create(t *testing.T, s *sim.Sim, nodes []*sim.Node, replicas int) *fixture {
	f := &fixture{T: t, access: wire.Access{Dialer: s.Dial}, seed: nodes[0]}
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Addr())
	}
	plan, err := f.client().PlanCreation(t.Context(), addrs, replicas)
	if err == nil {
		err = plan.Form(t.Context(), f.client())
	}
	if err != nil {
		t.Fatal(err)
	}
	poll.Succeeds(t, time.Minute, func() error {
		_, err := f.client().Call(t.Context(), addrs[0], "DEL", "{b}")
		return err
	})
	f.fill()
	return f
}

// createUneven forms a cluster of three primaries, of which the last has the given number of slots.
func createUneven(t *testing.T, s *sim.Sim, nodes []*sim.Node, slots int) *fixture {
	f := &fixture{T: t, access: wire.Access{Dialer: s.Dial}, seed: nodes[0]}
	bounds := []int{0, keys.Slots / 3, keys.Slots - slots, keys.Slots}
	for i, n := range nodes {
		f.do(n, "CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(bounds[i]), strconv.Itoa(bounds[i+1]-1))
		f.do(n, "CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
		if i > 0 {
			f.do(n, "CLUSTER", "MEET", f.seed.IP.String(), strconv.Itoa(sim.Port))
		}
	}
	poll.Until(t, "the cluster is healthy", func() bool {
		r, err := f.client().Status(t.Context(), []string{f.seed.Addr()})
		return err == nil && r.Health == admin.Healthy && r.Group != nil && len(r.Group.Answering) == len(nodes)
	})
	f.fill()
	return f
}

func TestAddAndRemoveShard(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(4)
		f, primary, replica := create(t, s, nodes[:2], 1), nodes[2], nodes[3]
		f.do(f.seed, "FUNCTION", "LOAD", library)
		f.do(f.seed, "ACL", "SETUSER", "ops", "on", ">secret", "~*", "&*", "+@all")
		f.do(primary, "FUNCTION", "LOAD", library+" ")
		f.rejects(f.add(Addition{}, primary, replica), `function library "lib"`, `lacks these users`, "--force")
		f.rejects(f.add(Addition{}, primary, primary), "listed twice")
		f.do(primary, "ACL", "SETUSER", "default", "-info")
		f.rejects(f.add(Addition{}, primary), "failed to check that", "NOPERM")
		f.do(primary, "ACL", "SETUSER", "default", "+@all")
		f.do(primary, "FUNCTION", "FLUSH")
		f.do(f.seed, "CAIRN.ACL", "SHARE")

		// The new nodes learn of this user only when they join.
		f.access.User, f.access.Password = "ops", "secret"
		if plan := f.run(f.add(Addition{}, primary, replica)).String(); !strings.Contains(plan, `"ops"`) || !strings.Contains(plan, `"lib"`) {
			t.Errorf("the plan does not state what is copied:\n%s", plan)
		}
		f.check(4, 2)
		f.follows(replica, primary)
		if n := f.do(primary, "DBSIZE").Int(); n < keyCount/3 || f.do(primary, "FCALL", "one", "0").Int() != 1 {
			t.Errorf("the new shard has %d keys, or lacks the function", n)
		}

		f.rejects(remove(nodes...), "no running node would remain")
		f.rejects(f.add(Addition{AsReplicas: true, ReplicaOf: f.seed.Addr()}, replica), "already in the cluster")
		f.seed = replica
		f.run(remove(primary, replica))
		f.seed = nodes[0]
		f.check(2, 1)
		if n := f.do(replica, "DBSIZE").Int(); n != 0 {
			t.Errorf("a removed node has %d keys", n)
		}
		f.run(f.add(Addition{AsReplicas: true}, replica))
		f.follows(replica, f.seed)

		// The only shard cannot be drained, so its primary fails over.
		f.seed = replica
		f.run(remove(nodes[0], nodes[1]))
		f.check(1, 1)
	})
}

// TestRemoveAwaitsDrop checks that a drained node is not forgotten before it has dropped its keys.
// Otherwise it would keep them.
func TestRemoveAwaitsDrop(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(3)
		f := createUneven(t, s, nodes, soak.Size(300, keys.Slots/3))
		f.do(nodes[2], "SET", "k10322", "in the slot that moves last")
		for _, n := range nodes[:2] { // gives the drained node time to learn of its removal
			n.SlowDown(20*time.Millisecond, 0)
		}
		if _, err := f.attempt(remove(nodes[2]), 3*time.Minute); err != nil {
			t.Fatal(err)
		}
		f.check(2, 2)
	})
}

// TestReplaceResumesAfterFailover interrupts a replacement after its first CLUSTER FORGET. The old
// node is then in no shard, and does not follow the failover.
func TestReplaceResumesAfterFailover(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(5)
		f := create(t, s, nodes[:4], 3)
		primary, old, spare := nodes[0], nodes[3], nodes[4]
		f.complete(f.add(Addition{AsReplicas: true}, spare))
		f.do(nodes[1], "CLUSTER", "FORGET", f.do(old, "CLUSTER", "MYID").Text)
		f.do(spare, "CLUSTER", "FAILOVER")
		poll.Until(t, "the primary has become a replica", func() bool {
			return strings.Contains(f.do(primary, "INFO", "replication").Text, "master_link_status:up")
		})
		f.complete(f.replace(old, spare))
		f.check(4, 1)
	})
}

// TestReplaceResumesWithOldNodeInNoShard covers an old node that has left its shard, but is still
// listed as an empty primary.
func TestReplaceResumesWithOldNodeInNoShard(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(5)
		f := create(t, s, nodes[:4], 3)
		successor, old := nodes[3], nodes[4]
		host, port, _ := strings.Cut(old.Addr(), ":")
		f.do(nodes[0], "CLUSTER", "MEET", host, port)
		id := f.do(old, "CLUSTER", "MYID").Text
		for _, n := range nodes {
			poll.Until(t, "the old node is listed", func() bool { return strings.Contains(f.do(n, "CLUSTER", "NODES").Text, id) })
		}
		f.complete(f.replace(old, successor))
		f.check(4, 1)
	})
}

func TestReplaceAndFailover(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(4, "--replication-acks", "1")
		f := create(t, s, nodes[:3], 2)
		a, b, c, spare := nodes[0], nodes[1], nodes[2], nodes[3]
		f.rejects(f.add(Addition{}, spare), "would reject writes")
		f.rejects(remove(b, c), "replication-acks 1")
		mistyped := s.AddNode()
		f.rejects(f.replace(mistyped, spare), "is not a node of this cluster")
		f.rejects(f.replace(mistyped, b), "is not a node of this cluster")
		f.rejects(remove(mistyped), "is not a node of this cluster", "--ignore-missing")
		f.run(func(ctx context.Context, o *Operator) (*Plan, error) {
			o.IgnoreMissing = true
			return remove(mistyped)(ctx, o)
		})

		f.run(failover(b, Failover{}))
		f.follows(a, b)
		f.run(f.replace(b, spare)) // a running primary
		f.follows(a, spare)
		f.check(3, 1)

		spare.Kill() // a lost primary, before its failover
		f.rejects(failover(a, Failover{}), "--force")
		f.run(f.replace(spare, b))
		f.check(3, 1)

		b.Kill() // a lost replica, at the same address
		b.Disk = vfs.NewCrashableMem()
		b.Start()
		f.run(f.replace(b, b))
		f.check(3, 1)

		f.run(failover(a, Failover{Demote: true}))
		f.run(failover(a, Failover{}))
		a.Kill()
		f.seed = b
		f.run(failover(b, Failover{Mode: "FORCE"}))
		f.checkKeys()
		c.Kill()
		f.rejects(remove(a, c), "cairn cluster recover")
	})
}

func TestLastCopyIsKept(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(3)
		f := create(t, s, nodes, 0)
		other := s.StartNodes(1, "--cluster-databases", "2")[0]
		f.rejects(f.add(Addition{}, other), "cluster-databases")
		poll.Within(t, "all nodes vote", time.Minute, func() bool {
			return strings.Contains(f.do(f.seed, "CLUSTER", "INFO").Text, "cluster_group_voters:3")
		})
		nodes[2].Kill()
		f.rejects(remove(nodes[2]), "its data would be lost")
		f.rejects(f.replace(nodes[2], other), "its data would be lost")
		f.rejects(remove(nodes[1]), "lose its quorum")
	})
}

func TestStandalone(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(3, "--cluster-enabled", "no")
		a, b, c := nodes[0], nodes[1], nodes[2]
		f := &fixture{T: t, access: wire.Access{Dialer: s.Dial}, seed: a}
		f.fill()
		f.do(c, "SET", "precious", "1")
		f.rejects(f.add(Addition{}, b, c), "is not empty")
		f.rejects(remove(c), "is not a replica of")
		f.do(c, "DEL", "precious")
		f.run(f.add(Addition{}, b, c))
		f.rejects(remove(a), "is the primary")
		f.rejects(failover(b, Failover{Mode: "FORCE"}), "is running")

		if _, err := f.attempt(failover(b, Failover{}), time.Minute); err != nil {
			t.Fatal(err)
		}
		f.follows(a, b)
		f.follows(c, b)
		f.run(remove(c))
		b.Kill()
		f.run(failover(a, Failover{Mode: "FORCE"}))
		f.checkKeys()
	})
}
