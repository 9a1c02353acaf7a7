package e2e

import (
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestReplicasOfTheLastRelease checks standalone replication in both directions between the last
// release and this build, including while messages are published.
func TestReplicasOfTheLastRelease(t *testing.T) {
	testnode.Parallel(t)
	old, now := testnode.ReleasedBinary(t), testnode.Binary(t)
	for name, programs := range map[string][2]string{"old follows new": {now, old}, "new follows old": {old, now}} {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			var nodes [2]*testnode.Node
			for i, program := range programs {
				n, err := testnode.New(testnode.CairnOptions(program, filepath.Join(t.TempDir(), "node"+strconv.Itoa(i))))
				if err == nil {
					testnode.Register(t, n)
					err = n.Start()
				}
				if err != nil {
					t.Fatal(err)
				}
				nodes[i] = n
			}
			primary, replica := nodes[0], nodes[1]
			do(t, replica, "REPLICAOF", primary.Host(), strconv.Itoa(primary.Port))
			poll.Within(t, "the replica is up", time.Minute, func() bool {
				info, err := replica.Info("replication")
				return err == nil && info["master_link_status"] == "up"
			})
			before := syncs(t, primary)
			for i := range 100 {
				do(t, primary, "SET", "n", strconv.Itoa(i))
				do(t, primary, "PUBLISH", "c", "x")
			}
			poll.Within(t, "the replica has everything", time.Minute, func() bool {
				v, err := replica.Do("GET", "n")
				return err == nil && v.Text == "99"
			})
			if after := syncs(t, primary); after != before {
				t.Errorf("the replica had to resync: %s before, %s after", before, after)
			}
		})
	}
}

// syncs describes the number of full and partial syncs that a node has served.
func syncs(t *testing.T, n *testnode.Node) string {
	t.Helper()
	info, err := n.Info("stats")
	if err != nil {
		t.Fatal(err)
	}
	return info["sync_full"] + " full, " + info["sync_partial_ok"] + " partial"
}
