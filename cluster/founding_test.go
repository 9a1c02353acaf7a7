package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/poll"
)

// TestFounderIsLost permanently loses the founder after it was elected but before its group adopted
// the claims. The others forget it, and a non-voter gets slot 0. They then form another Raft group
// in which all are voters.
func TestFounderIsLost(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		var members []*member
		for range 6 {
			members = append(members, start(t, bed.groupOptions(short)))
		}
		lost, left := members[0], members[1:]
		for _, m := range left {
			m.Meet("127.0.0.1", 7000, lost.BusPort())
		}
		poll.Within(t, "all nodes know each other", time.Minute, allMembers(members, func(m *member) bool { return m.reaches(len(members)) }))
		if err := lost.lease.Group().Bootstrap(t.Context(), []epoch.Founder{{}}); err == nil {
			t.Fatal("malformed claims were adopted")
		}
		leader := func(m *member) slotmap.NodeID {
			s, _, _ := m.GroupStatus()
			return s.Leader
		}
		var voters []*member
		var outside *member
		poll.Within(t, "the voters have a leader", time.Minute, func() bool {
			voters = nil
			for _, m := range left {
				if leader(m) != "" {
					voters = append(voters, m)
				} else {
					outside = m
				}
			}
			return len(voters) >= 2 && outside != nil
		})
		lost.stop()
		for _, m := range left {
			if err := m.Forget(string(lost.id())); err != nil {
				t.Fatal(err)
			}
		}
		poll.Within(t, "the voters have a new leader", time.Minute, allMembers(voters, func(m *member) bool { return leader(m) != "" && leader(m) != lost.id() }))
		if err := errors.Join(outside.AddSlots(set(0, 8191)), voters[0].AddSlots(set(8192, slotmap.Slots-1))); err != nil {
			t.Fatal(err)
		}
		poll.Within(t, "all nodes are voters of the same Raft group", 2*time.Minute, allMembers(left, func(m *member) bool {
			s, _, _ := m.GroupStatus()
			return m.Formed() && len(s.Voters) == len(left) && s.Leader != "" && s.Leader == leader(outside)
		}))
	})
}

func (m *member) mayServeAsFounder() bool {
	left, limited := m.lease.Founding()
	return left > 0 || !limited
}

// unformedShard starts a cluster of one shard that is up, but whose primary never forms the group.
func unformedShard(t *testing.T, bed *testbed, nodes int) (primary *member, replicas []*member) {
	t.Helper()
	var members []*member
	for range nodes {
		members = append(members, start(t, bed.groupOptions(short)))
	}
	primary, replicas = members[0], members[1:]
	primary.group.proposing.Store(true) // keeps it from forming the group
	for _, m := range replicas {
		m.Meet("127.0.0.1", 7000, primary.BusPort())
	}
	poll.Within(t, "all nodes know each other", time.Minute, allMembers(members, func(m *member) bool { return m.reaches(nodes) }))
	for _, m := range replicas {
		if err := m.Replicate(string(primary.id())); err != nil {
			t.Fatal(err)
		}
	}
	if err := primary.AddSlots(set(0, slotmap.Slots-1)); err != nil {
		t.Fatal(err)
	}
	settled(t, members)
	return primary, replicas
}

// TestGroupFormsWithoutOwnerOfSlotZero stops the only primary before it has formed the Raft group.
// Its replicas form one, and the primary does not serve when it restarts without reaching them.
func TestGroupFormsWithoutOwnerOfSlotZero(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		primary, replicas := unformedShard(t, bed, 3)
		id := primary.id()
		poll.Within(t, "the primary has a founding lease", time.Minute, primary.mayServeAsFounder)
		if _, limited := primary.lease.Founding(); !limited {
			t.Error("the primary serves without a deadline")
		}
		primary.stop()
		poll.Within(t, "the replicas form the group", time.Minute, allMembers(replicas, (*member).Formed))
		if owner, _ := replicas[0].table.Grants().Owner(0); owner == nil || len(owner.Members) != 3 || owner.Primary != id {
			t.Errorf("slot 0 has unexpected owner %+v", owner)
		}

		bed.split(1, primary)
		primary.start()
		if !primary.Formed() && (primary.mayServeAsFounder() || primary.lease.Group().Unformed(t.Context())) {
			t.Error("the primary may serve although it cannot know whether it was replaced")
		}
		bed.heal()
		poll.Within(t, "the primary joins that group", time.Minute, primary.Formed)
		if primary.table.Grants().Cluster != replicas[0].table.Grants().Cluster {
			t.Error("there are two groups")
		}
	})
}

// One of two nodes is not a quorum, so only TAKEOVER forms the Raft group and promotes the replica.
func TestTakeoverFormsTheGroup(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		primary, replicas := unformedShard(t, bed, 2)
		replica := replicas[0]
		table := replica.table.Lock()
		table.SetLogEpoch(table.DesiredRole()) // as after its first sync
		replica.table.Unlock()
		primary.stop()
		if err := replica.Failover(FailoverTakeover); err != nil {
			t.Fatal(err)
		}
		poll.Within(t, "the replica holds the lease of slot 0", time.Minute, func() bool { return replica.View().Owns(0) && replica.lease.Held() })
		primary.start()
		poll.Within(t, "the old primary follows the replica", time.Minute, func() bool {
			return primary.Formed() && primary.View().Self().Primary == replica.id()
		})
	})
}

// interruptedPair returns a primary and its replica. The primary has restarted as a voter of a Raft
// group that has no table, and the replica is down.
func interruptedPair(t *testing.T, bed *testbed) (primary, replica *member) {
	t.Helper()
	primary, replicas := unformedShard(t, bed, 2)
	poll.Within(t, "a group is chosen", time.Minute, func() bool {
		// Malformed claims end the attempt just before the adoption.
		var refused *epoch.RejectedError
		return errors.As(primary.lease.Group().Bootstrap(t.Context(), []epoch.Founder{{}}), &refused)
	})
	replicas[0].stop()
	primary.stop()
	primary.start()
	return primary, replicas[0]
}

func TestRecoverFormsTheGroup(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		primary, replica := interruptedPair(t, bed)
		if err := primary.Recover(); err != nil {
			t.Fatal(err)
		}
		poll.Within(t, "the primary holds its lease", time.Minute, primary.lease.Held)
		if err := primary.Recover(); !IsRejection(err) {
			t.Errorf("RECOVER of a healthy group: %v", err)
		}
		replica.start()
		poll.Within(t, "the replica joins that group", time.Minute, func() bool {
			return replica.Formed() && replica.table.Grants().Cluster == primary.table.Grants().Cluster && replica.View().Self().Primary == primary.id()
		})
	})
}

// A voter serves only with a lease from its Raft group, so it must get a lease even if no other
// node is left.
func TestLastNodeCompletesFormation(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		primary, replica := interruptedPair(t, bed)
		if err := primary.Forget(string(replica.id())); err != nil {
			t.Fatal(err)
		}
		poll.Within(t, "the primary holds its lease", time.Minute, primary.lease.Held)
	})
}

// A node that replaces a dead node abstains, because it has never reached the dead node. The dead
// node alone is not a quorum, so the primary must continue to serve.
func TestReplacementKeepsFoundingLease(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		primary, replicas := unformedShard(t, bed, 2)
		replicas[0].stop()
		poll.Within(t, "the primary suspects the stopped replica", time.Minute, func() bool { return primary.viewOf(replicas[0].id()).Suspected })
		o := bed.groupOptions(short)
		replacement := start(t, o)
		replacement.Meet("127.0.0.1", 7000, primary.BusPort())
		poll.Within(t, "all nodes know each other", time.Minute, func() bool {
			return len(primary.Nodes()) == 3 && len(replacement.Nodes()) == 3
		})
		primary.tick() // updates the electorate
		replacement.tick()
		poll.Within(t, "the founding lease is renewed", time.Minute, func() bool { return primary.lease.Group().Unformed(t.Context()) })
		replacement.stop()
		if primary.lease.Group().Unformed(t.Context()) {
			t.Error("the founding lease is renewed although two of three electors are silent")
		}
	})
}
