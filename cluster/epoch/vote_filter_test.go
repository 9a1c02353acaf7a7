package epoch

import (
	"os"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/bubble"
)

// TestRestoredVoterElectsNoStaleLeader commits an entry on two of three voters. One of them stops,
// and the other returns from an earlier snapshot, so only a learner knows of the entry.
func TestRestoredVoterElectsNoStaleLeader(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 2, func(o *Options) { o.DeadVoterTimeout = time.Hour })
		tab := c.form()
		var voters []*testNode
		var learner *testNode
		for _, n := range c.nodes {
			if has(tab.Voters, n.id) {
				voters = append(voters, n)
			} else {
				learner = n
			}
		}
		restored, lagging, current := voters[0], voters[1], voters[2]
		time.Sleep(2 * testLease)
		lagging.kill()
		restored.kill()
		snapshot := t.TempDir()
		if err := os.CopyFS(snapshot, os.DirFS(restored.dir)); err != nil {
			t.Fatal(err)
		}
		restored.start()
		res := c.propose(current, Request{Op: OpMember, Node: nid(9), Shard: sid(0)})
		c.eventually("the learner has the entry", func() bool { return learner.get().Table().Version >= res.Version })
		current.kill()
		restored.kill()

		c.net.cut(true, c.ids(), []slotmap.NodeID{current.id}) // stalls the routine polling for tables
		restored.dir = snapshot
		restored.start()
		lagging.start()
		time.Sleep(20 * testElection)
		if restored.get().member().isLeader() || lagging.get().member().isLeader() {
			t.Fatal("the leader lacks a committed entry")
		}
		c.net.cut(false, c.ids(), c.ids())
		current.start()
		lagging.mustCommit()
		c.eventually("the restored voter has the entry", func() bool {
			return restored.get().member().fsm.table.Load().ShardOf(nid(9)) != nil
		})
	})
}

// testFilter returns a filter whose own table has version 5, and whose witnesses' has version 6.
func testFilter(r *recall) (accepts func(command any) bool) {
	f := &voteFilter{
		recall:    r,
		committed: func(ask bool) uint64 { return map[bool]uint64{false: 5, true: 6}[ask] },
	}
	return func(command any) bool {
		refusal, err := f.check(command)
		return refusal == nil && err == nil
	}
}

func TestOnlyARestartedVoterAsksBeforeVoting(t *testing.T) {
	t.Parallel()
	accepts := testFilter(nothingToRecall())
	vote := &raft.RequestVoteRequest{Term: 1, LastLogIndex: 5}
	if accepts(vote) {
		t.Error("a restarted voter has relied on its own table")
	}
	if !accepts(new(raft.AppendEntriesRequest)) || !accepts(vote) {
		t.Error("a voter that has had a leader delays the election")
	}
}

// TestRestoredVoterRespectsItsWitnesses restores a voter that has since voted and stored entries.
func TestRestoredVoterRespectsItsWitnesses(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.form()
		restored, witness := c.nodes[1], c.nodes[2]
		restored.kill()
		snapshot := t.TempDir()
		if err := os.CopyFS(snapshot, os.DirFS(restored.dir)); err != nil {
			t.Fatal(err)
		}
		restored.start()
		witness.kill()
		c.nodes[0].kill()
		witness.start()
		witness.get().SetLease(longLease)
		witness.mustCommit()
		restored.kill()
		time.Sleep(4 * testElection) // the witness steps down
		was := witness.get().member().verified.position()

		restored.dir = snapshot
		restored.start()
		m := restored.get().member()
		<-m.recall.asked
		accepts := testFilter(m.recall)
		if accepts(&raft.RequestVoteRequest{Term: was.Term, LastLogTerm: was.LastTerm, LastLogIndex: 100}) {
			t.Error("violation: the voter votes twice in a term")
		}
		if accepts(&raft.RequestVoteRequest{Term: was.Term + 1, LastLogTerm: was.LastTerm - 1, LastLogIndex: 100}) {
			t.Error("violation: the voter elects a leader without the entries that it has acknowledged")
		}
		if accepts(&raft.AppendEntriesRequest{Term: was.Term - 1}) {
			t.Error("violation: the voter follows a deposed leader")
		}
		if quiet := m.quietLeft(wallClock{}.Now()); quiet < longLease/2 {
			t.Errorf("got a quiet period of %v, want about %v", quiet, longLease)
		}
		restored.mustCommit()
	})
}
