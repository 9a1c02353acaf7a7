package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
)

// TestRemovalOfShardWithLostReplica checks that a removal that cannot drain a shard leaves it the
// replica that replication-acks needs. Without writes, the shard could not close an open slot.
func TestRemovalOfShardWithLostReplica(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := sixNodes(t, s, "--replication-acks", "1")
		primary, replica, other, key := nodes[0], nodes[3], nodes[1], tagIn(7)
		replicaID := idOf(t, replica)
		remove := func() error {
			replica.Kill()
			time.Sleep(3 * time.Second)
			return testbed{s}.Operate(t.Context(), other.Addr(), durability.Command{Name: "remove", Nodes: []string{primary.Addr(), replica.Addr()}})
		}
		checkFails := func(want string) {
			t.Helper()
			if err := remove(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
			if !strings.Contains(do(t, primary, "CLUSTER", "NODES"), replicaID) {
				t.Fatal("the replica was removed from a shard that still has slots")
			}
		}
		eventually(t, primary, "SET", key, "kept")
		do(t, other, "CLUSTER", "SETSLOT", "7", "IMPORTING", idOf(t, primary))
		do(t, primary, "CLUSTER", "SETSLOT", "7", "MIGRATING", idOf(t, other))
		checkFails("start or replace")

		replica.Start()
		mover := lincheck.Mover{Cluster: target(nodes)}
		poll.Succeeds(t, time.Minute, func() error { return mover.Reshard(t.Context(), 7, idOf(t, other), true) })
		do(t, primary, "ACL", "SETUSER", "default", "-cluster|migrateslots")
		checkFails("NOPERM")

		do(t, primary, "ACL", "SETUSER", "default", "+@all")
		if err := remove(); err != nil {
			t.Fatal(err)
		}
		if got := do(t, other, "GET", key); got != "kept" {
			t.Errorf("got %q", got)
		}
	})
}
