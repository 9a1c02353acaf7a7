package cluster

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/tools/poll"
)

func TestMayBeGranted(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err  error
		want bool
	}{
		{nil, false}, {&epoch.RejectedError{Outcome: epoch.Stale}, false}, {topology.Reject("no"), false}, {fmt.Errorf("%w: late", epoch.ErrLeaderUnreachable), false},
		{topology.ErrStaleView, false}, {fmt.Errorf("%w: late", epoch.ErrUnknown), true}, {errors.New("the view has not come"), true},
	} {
		if got := mayBeGranted(c.err); got != c.want {
			t.Errorf("%v: %v", c.err, got)
		}
	}
}

// A grant whose outcome is unknown may be committed later. Until the old owner learns the outcome,
// it runs no command for the slot, because its writes would be lost. The same holds after it
// restarts.
func TestLateGrant(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, bed *testbed) {
		var members []*member
		for range 3 {
			members = append(members, start(t, bed.groupOptions(2*time.Second)))
		}
		join(t, members)
		poll.Within(t, "the Raft group has formed with all nodes as voters", time.Minute, allMembers(members, func(m *member) bool {
			s, _, ok := m.GroupStatus()
			return m.Formed() && m.FormationPending() == nil && ok && len(s.Voters) == 3 && s.Leader != ""
		}))
		// The source is the Raft leader, so a request made while it is alone stays in its log and
		// is committed when the others return.
		source, others := members[0], members[1:]
		s, _, _ := source.GroupStatus()
		for i, m := range members {
			if m.id() == s.Leader {
				source, others = m, append(append([]*member(nil), members[:i]...), members[i+1:]...)
			}
		}
		target, slot := others[0].id(), source.View().Self().Slots[0].First
		// The slot is marked as migrating to one node but assigned to another, so Assign has to
		// wait for the Raft group.
		if err := source.Migrate(slot, string(others[1].id())); err != nil {
			t.Fatal(err)
		}
		for _, m := range others {
			m.stop()
		}
		err := source.Assign(slot, string(target), holds(0))
		if err == nil {
			t.Fatal("granted without a majority")
		}
		t.Logf("request without a quorum returned: %v", err)
		if _, suspended := source.View().Suspended([]uint16{slot}, false); !suspended && mayBeGranted(err) {
			t.Error("commands run although the slot may still be granted to another node")
		}
		source.stop()
		again := func(m *member) {
			m.o.BusPort, m.o.Port = 0, m.BusPort()-topology.BusPortOffset
			m.start()
		}
		again(source)
		if _, suspended := source.View().Suspended([]uint16{slot}, false); !suspended {
			t.Error("after the restart, commands run although the slot may still be granted to another node")
		}
		for _, m := range others {
			again(m)
		}
		poll.Within(t, "the slot's owner is known", time.Minute, func() bool { _, suspended := source.View().Suspended([]uint16{slot}, false); return !suspended })
		owner := source.View().Owner(slot).ID
		t.Logf("granted late: %v", owner == target)
		settled(t, members)
		for _, m := range members {
			if now := m.View().Owner(slot).ID; now != owner {
				t.Errorf("the slot's owner was %s when commands resumed, and is now %s", owner, now)
			}
		}
	})
}
