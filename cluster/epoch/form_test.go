package epoch

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/bubble"
	polling "github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
)

// attempt runs a founder's steps one at a time, so that a test can interrupt it after any of them.
type attempt struct {
	c       *cluster
	g       *Group
	ballot  ballot
	created proposal
}

type foundingStep struct {
	name string
	run  func(context.Context, *attempt) error
}

// broadcast runs one Paxos phase. It fails in the cases in which choose would abandon its own
// proposal.
func (a *attempt) broadcast(ctx context.Context, p proposal) error {
	state, err := a.g.phase(ctx, a.c.view().Electorate, p)
	if state.accepted.final() {
		return rejection(AlreadyFormed)
	}
	return err
}

var foundingSteps = []foundingStep{
	{"prepare", func(ctx context.Context, a *attempt) error { return a.broadcast(ctx, proposal{ballot: a.ballot}) }},
	{"placeholder", func(ctx context.Context, a *attempt) error {
		return a.broadcast(ctx, proposal{ballot: a.ballot, cluster: a.ballot.cluster})
	}},
	{"invite", func(ctx context.Context, a *attempt) error {
		a.g.gather(ctx, identity{cluster: a.ballot.cluster}, a.ballot.round)
		return nil
	}},
	{"elect", func(ctx context.Context, a *attempt) (err error) {
		a.created, err = a.g.create(ctx, a.ballot)
		a.created.ballot = a.ballot
		return err
	}},
	{"accept at a minority", func(_ context.Context, a *attempt) error {
		_, err := a.c.nodes[4].get().vote(a.created)
		return err
	}},
	{"accept", func(ctx context.Context, a *attempt) error { return a.broadcast(ctx, a.created) }},
	{"adopt", func(ctx context.Context, a *attempt) error {
		t, err := Form(a.created.cluster, a.c.founders())
		if err != nil {
			return err
		}
		return a.g.adopt(ctx, a.created.voters, t)
	}},
}

const acceptStep = 5

// retry repeats an operation that an election or a concurrent attempt may interrupt.
func (c *cluster) retry(condition string, done func(context.Context) bool) {
	c.t.Helper()
	polling.Within(c.t, condition, 2*time.Minute, func() bool {
		ctx, cancel := context.WithTimeout(c.t.Context(), 30*time.Second)
		defer cancel()
		return done(ctx)
	})
}

// attempt runs the first steps of forming the group on a node.
func (c *cluster) attempt(n *testNode, round uint64, steps int) *attempt {
	c.t.Helper()
	a := &attempt{c: c, g: n.get(), ballot: ballot{round, slotmap.NewNodeID()}}
	c.eventually("gossip has discovered all nodes", func() bool { return len(a.g.view.Load().Nodes) == len(c.nodes) })
	for _, step := range foundingSteps[:steps] {
		c.retry(step.name, func(ctx context.Context) bool { return step.run(ctx, a) == nil })
	}
	return a
}

// bootstrap retries until the node has a table, as package cluster does, and returns its cluster.
func (c *cluster) bootstrap(n *testNode) slotmap.NodeID {
	c.t.Helper()
	c.retry("the group is formed", func(ctx context.Context) bool {
		_ = n.get().Bootstrap(ctx, c.founders())
		return n.get().Table().Formed()
	})
	return n.get().Table().Cluster
}

// expectOneGroup waits until all running nodes follow a group, and fails if a node has a table of a
// second group.
func (c *cluster) expectOneGroup(want slotmap.NodeID) {
	c.t.Helper()
	c.retry("all nodes follow the group", func(context.Context) bool {
		all := true
		for _, n := range c.nodes {
			g := n.get()
			if g == nil {
				continue
			}
			if m := g.member(); m != nil && m.id.cluster != want && !m.knownEmpty() {
				c.t.Fatalf("node %s has a table of a second group", n.id)
			}
			all = all && g.Table().Cluster == want
		}
		return all
	})
}

// TestFormationSurvivesFailures interrupts the founder after each step. Another node forms the
// group, and the founder's return does not produce a second one.
func TestFormationSurvivesFailures(t *testing.T) {
	t.Parallel()
	type failure struct {
		name   string
		inject func(*cluster) (undo func())
		step   int
	}
	var cases []failure
	for _, f := range []failure{
		{name: "founder killed", inject: func(c *cluster) func() { c.nodes[0].kill(); return c.nodes[0].start }},
		{name: "voter killed", inject: func(c *cluster) func() { c.nodes[2].kill(); return c.nodes[2].start }},
		{name: "founder partitioned", inject: func(c *cluster) func() {
			partition := func(on bool) {
				c.net.cut(on, c.ids()[:1], c.ids())
				c.net.cut(on, c.ids(), c.ids()[:1])
			}
			partition(true)
			return func() { partition(false) }
		}},
	} {
		for f.step = range foundingSteps {
			cases = append(cases, f)
		}
	}
	for _, f := range soak.Every(3, cases) {
		t.Run(f.name+" after "+foundingSteps[f.step].name, func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) { interruptFormation(t, f.step, f.inject) })
		})
	}
}

func interruptFormation(t *testing.T, after int, inject func(*cluster) (undo func())) {
	c := newCluster(t, 5, 3, func(o *Options) { o.Manual = true })
	first := c.attempt(c.nodes[0], 1, after+1)
	undo := inject(c)
	formed := c.bootstrap(c.nodes[1])
	if after >= acceptStep && formed != first.ballot.cluster {
		t.Error("the chosen group was replaced")
	}
	undo()
	if first.g == c.nodes[0].get() { // the founder resumes at its next step
		for _, step := range foundingSteps[after+1:] {
			ctx, cancel := context.WithTimeout(t.Context(), testElection)
			err := step.run(ctx, first)
			if cancel(); err != nil || first.g.Table().Formed() {
				break
			}
		}
	}
	c.expectOneGroup(formed)
}

// If a founder dies after taking the voters of an earlier attempt, the earlier attempt's proposal
// must not remain the highest one, because its Raft group no longer exists.
func TestDismantledGroupIsNotChosen(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 3)
		first := c.attempt(c.nodes[0], 1, acceptStep)
		c.attempt(c.nodes[1], 2, 3)
		formed := c.bootstrap(c.nodes[4])
		if formed == first.ballot.cluster {
			t.Error("the dismantled group was chosen")
		}
		c.expectOneGroup(formed)
	})
}

func TestMinorityFormsNoGroupUnlessForced(t *testing.T) {
	t.Parallel()
	for name, steps := range map[string]int{"nothing chosen": 0, "chosen group lost": acceptStep + 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, 5, 3)
				first := c.attempt(c.nodes[0], 1, steps)
				if steps == 0 {
					c.eventually("the founding lease is granted", func() bool { return first.g.Unformed(t.Context()) })
				} else if first.g.Unformed(t.Context()) {
					t.Error("the founding lease is granted after a group was chosen")
				}
				for _, n := range c.nodes[:3] {
					n.kill()
				}
				g := c.nodes[4].get()
				c.eventually("gossip reports the failures", func() bool {
					n := g.view.Load().node(nid(2))
					return n != nil && !n.Alive
				})
				if err := g.Bootstrap(t.Context(), c.founders()); !errors.Is(err, ErrNoQuorum) {
					t.Errorf("Bootstrap in a minority: %v", err)
				}
				if g.Unformed(t.Context()) {
					t.Error("a minority grants the founding lease")
				}
				c.retry("the group is forced", func(ctx context.Context) bool { return g.Force(ctx, c.founders(), c.ids()) == nil })
				for _, n := range c.nodes[:3] {
					n.start()
				}
				c.eventually("the node has the table", func() bool { return g.Table().Formed() })
				if steps > 0 && (g.Table().Cluster != first.ballot.cluster || g.Table().Generation != 1) {
					t.Error("the forced group does not supersede the chosen one")
				}
				c.expectOneGroup(g.Table().Cluster)
			})
		})
	}
}

// A group that an older release formed has no ballot files. After a restart its voters have no
// table until they elect a leader, and a founder must not mistake them for unused nodes.
func TestRestartedGroupIsNotFormedAgain(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3)
		want := c.form().Cluster
		for _, n := range c.nodes {
			n.kill()
			for _, name := range []string{ballotFile, tableFile} {
				if err := onDisk(n.dir).remove(name); err != nil {
					t.Fatal(err)
				}
			}
		}
		c.nodes[0].start()
		if _, err := c.nodes[0].get().joinAsFirstVoter(ballot{9, sid(9)}); !errors.Is(err, errOtherGroup) {
			t.Errorf("enlisting a voter in another group: got %v, want errOtherGroup", err)
		}
		c.nodes[1].start()
		c.nodes[2].start()
		c.bootstrap(c.nodes[1])
		c.expectOneGroup(want)
	})
}

func TestVotesAreDurable(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		n := newCluster(t, 1, 1).nodes[0]
		p := proposal{ballot{2, sid(1)}, sid(1), []slotmap.NodeID{nid(0)}}
		if _, err := n.get().vote(p); err != nil {
			t.Fatal(err)
		}
		n.kill()
		n.start()
		for _, late := range []proposal{{ballot{1, sid(2)}, sid(2), p.voters}, {p.ballot, p.cluster, nil}} {
			v, err := n.get().vote(late)
			if err != nil || v.promised != p.ballot || v.accepted.cluster != p.cluster || !slices.Equal(v.accepted.voters, p.voters) {
				t.Errorf("vote after %+v: %+v, %v", late, v, err)
			}
		}
		if Joined(vfs.Default, n.dir) {
			t.Error("voting alone makes the node a member")
		}
		n.kill()
		if err := os.WriteFile(filepath.Join(n.dir, ballotFile), []byte("garbage"), 0o600); err != nil {
			t.Fatal(err)
		}
		n.start()
	})
}

// A voter that restarts during formation still waits for the founding lease of a first primary.
func TestRestartedVoterRespectsFoundingLease(t *testing.T) {
	t.Parallel()
	first, err := Form(sid(9), []Founder{{Shard: sid(1), Primary: nid(1), Replicas: []slotmap.NodeID{nid(2)}, Epoch: 1}})
	if err != nil {
		t.Fatal(err)
	}
	for age, waits := range map[time.Duration]bool{0: true, time.Hour: false} {
		f := newFSM(Boottime{}, testLease, func(*Table) {})
		f.Apply(&raft.Log{Index: 2, AppendedAt: time.Now().Add(-age), Data: appendRequest(nil, &Request{ID: NewRequestID(), Op: OpAdopt, Table: first})})
		adopted := f.adopted.Load()
		v := NewVoter(testLease, adopted.at-testLease)
		v.adopted = adopted
		now := adopted.at + FoundingLease
		if v.founding(now, Renewal{Shard: sid(1), Node: nid(2)}) != waits || (v.Agree(now, sid(1), 1) > 0) != waits {
			t.Errorf("adopted %v ago: want waiting = %v", age, waits)
		}
	}
}

// A founder may still be offering its table when Force starts the next generation of the chosen
// group. The new generation must not adopt that table, which would not supersede the lost voters'
// table.
func TestGenerationAdoptsOnlyItsOwnTable(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		g, id := c.nodes[0].get(), identity{cluster: sid(9), generation: 1, incarnation: 1}
		g.memberMu.Lock()
		err := g.enter(id, false)
		g.memberMu.Unlock()
		if err != nil {
			t.Fatal(err)
		}
		if err := g.member().bootstrap(map[slotmap.NodeID]uint64{nid(0): id.incarnation}); err != nil {
			t.Fatal(err)
		}
		c.leader()
		table, err := Form(id.cluster, c.founders())
		if err != nil {
			t.Fatal(err)
		}
		g.answerPropose(t.Context(), appendRequest(nil, &Request{ID: NewRequestID(), Op: OpAdopt, Table: table}))
		if g.Table().Formed() {
			t.Error("generation 1 adopted a table of generation 0")
		}
	})
}
