package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/tools/poll"
)

// If a slot is migrated after all slots are assigned but before the Raft group forms, it stays with
// its new owner.
func TestMoveBeforeGroup(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		members := joinedForGroup(t, bed, 5*time.Second)
		a, b := members[0], members[1]
		if err := b.Assign(7, string(b.id()), holds(0)); err != nil {
			t.Fatal(err)
		}
		if !b.Formed() {
			t.Error("the slot moved before the Raft group formed")
		}
		poll.Within(t, "all nodes learn the new owner from the Raft group", 20*time.Second, allMembers(members, func(m *member) bool {
			return m.Formed() && m.View().Owner(7).ID == b.id() && m.FormationPending() == nil
		}))
		if err := a.Assign(7, string(b.id()), holds(0)); err != nil { // redis-cli's next command is a no-op
			t.Fatal(err)
		}
		if err := a.AddSlots(set(6000, 6000)); err == nil {
			t.Error("AddSlots accepted a slot that has an owner")
		}
		if err := a.DelSlots(set(6000, 6000), false); err != nil || a.View().Owner(6000).ID != b.id() {
			t.Error("DelSlots failed or removed another node's slot:", err)
		}
		if err := a.FlushSlots(holds(1)); err == nil || err.Error() != "DB must be empty to perform CLUSTER FLUSHSLOTS." {
			t.Error(err)
		}
	})
}

// A node that is waiting for the Raft group's first table must not reject a command based on its
// old state. Another node may already have that table and have used it to give up the slot.
func TestNoRejectionWhileGroupForms(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		members := joinedForGroup(t, bed, 5*time.Second)
		b := members[1]
		err := b.RetryAfterRefresh(func() error {
			if !b.Formed() {
				return topology.Reject("Slot 0 is already busy")
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// joinedForGroup returns three members that own all slots and are about to form the Raft group.
func joinedForGroup(t *testing.T, bed *testbed, timeout time.Duration) (members []*member) {
	t.Helper()
	for range 3 {
		members = append(members, start(t, bed.groupOptions(timeout)))
	}
	join(t, members)
	return members
}

// TestStopWaiting checks that a change that is blocked without a quorum does not delay shutdown.
func TestStopWaiting(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		members := joinedForGroup(t, bed, 20*time.Second)
		a := members[0]
		poll.Within(t, "the Raft group has formed", time.Minute, allMembers(members, func(m *member) bool { return m.Formed() && m.FormationPending() == nil }))
		members[1].stop()
		members[2].stop()
		done := make(chan error, 1)
		go func() { done <- a.DelSlots(set(7, 7), true) }()
		a.StopWaiting()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
	})
}
