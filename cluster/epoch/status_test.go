package epoch

import (
	"testing"

	"github.com/cairndb/cairn/tools/bubble"
)

// The table lists a voter that has lost its log until the leader removes it. The leader's
// invitation gives that node a new, empty log, with which it has no vote.
func TestVoterWithoutItsLogIsLearner(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3)
		table := c.form()
		g := c.nodes[2].get()
		c.eventually("the node votes", func() bool { return g.CanVote(t.Context(), false) && g.Status().Leader != "" })
		c.nodes[0].kill()
		c.nodes[1].kill()
		if err := g.Reset(); err != nil {
			t.Fatal(err)
		}
		g.publish(table)
		if _, err := g.join(table.Cluster, table.Generation); err != nil {
			t.Fatal(err)
		}
		if s := g.Status(); s.State != "learner" || !has(s.Voters, nid(2)) {
			t.Errorf("got %+v, want a learner that is listed as a voter", s)
		}
		if g.CanVote(t.Context(), false) {
			t.Error("the node reports that it can vote")
		}
	})
}
