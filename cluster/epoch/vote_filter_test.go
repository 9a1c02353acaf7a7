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

func TestOnlyARestartedVoterAsksBeforeVoting(t *testing.T) {
	t.Parallel()
	f := &voteFilter{committed: func(ask bool) uint64 { return map[bool]uint64{false: 5, true: 6}[ask] }}
	vote := &raft.RequestVoteRequest{LastLogIndex: 5}
	if f.accepts(vote) {
		t.Error("a restarted voter has relied on its own table")
	}
	if !f.accepts(new(raft.AppendEntriesRequest)) || !f.accepts(vote) {
		t.Error("a voter that has had a leader delays the election")
	}
}
