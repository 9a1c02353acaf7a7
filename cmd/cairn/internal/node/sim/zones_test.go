package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
)

// splitByVote returns the voters among nodes, and the others.
func splitByVote(t *testing.T, nodes []*Node) (voters, learners []*Node) {
	t.Helper()
	ids := info(t, raftLeader(t, nodes), "cluster", "cluster_group_voter_ids")
	voters = slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return !strings.Contains(ids, idOf(t, n)) })
	return voters, without(nodes, voters...)
}

// awaitReport waits until the status, as text followed by JSON, contains want count times.
func awaitReport(t *testing.T, s *Sim, seed *Node, want string, count int) {
	t.Helper()
	poll.Succeeds(t, time.Minute, func() error {
		time.Sleep(time.Second)
		report, _, err := recoveryClient(s).Poll(t.Context(), []string{seed.Addr()}, nil)
		if err != nil {
			return err
		}
		encoded, err := json.Marshal(report)
		if text := report.String() + string(encoded); strings.Count(text, want) != count {
			return fmt.Errorf("got %s, want %d times %q", text, count, want)
		}
		return err
	})
}

// TestVotersSpreadOverZones assigns zones in a running cluster so that one of them has the majority
// of the voters. The voters move and then stay, and the cluster survives the loss of that zone.
func TestVotersSpreadOverZones(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 6, 0, "--availability-zone", "a")
		awaitReport(t, s, nodes[0], "a (6 nodes, 5 voters): the cluster does not survive its loss", 1)
		storeOldKey(t, nodes[0], 5)
		voters, learners := splitByVote(t, nodes)
		for n, zone := range map[*Node]string{voters[3]: "b", voters[4]: "c", learners[0]: "c"} {
			do(t, n, "CONFIG", "SET", "availability-zone", zone)
		}
		awaitReport(t, s, nodes[0], "a (3 nodes, 2 voters): the cluster survives its loss", 1)
		awaitReport(t, s, nodes[0], "c (2 nodes, 2 voters): the cluster survives its loss", 1)
		awaitReport(t, s, nodes[0], `"survives_loss":true`, 3+len(nodes)) // the zones and the hosts
		before, _ := splitByVote(t, nodes)
		time.Sleep(5 * time.Second)
		if after, _ := splitByVote(t, nodes); !slices.Equal(after, before) {
			t.Errorf("got the voters %v, want %v", after, before)
		}
		for _, n := range without(nodes, nodes[0]) {
			do(t, n, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
		}
		awaitReport(t, s, nodes[0], `"too few usable replicas in other zones for slots 0-16383"`, 1)
		do(t, voters[4], "CONFIG", "SET", "cluster-replica-no-failover", "no")
		awaitInSync(t, voters[4])
		killAll(voters[:3])
		time.Sleep(2 * time.Second)
		checkOldKey(t, nodes)
	})
}
