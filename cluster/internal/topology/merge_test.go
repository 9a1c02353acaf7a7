package topology

import "testing"

// An update is merged only if the node that relayed it or the node that it describes is still a
// member, because this node may have been reset while the update was queued.
func TestUpdatesFromMembersOnly(t *testing.T) {
	t.Parallel()
	updates := []RelayedRecord{{Record{ID: digitID("b"), Version: 3}, digitID("c")}}
	tab := New(Record{ID: digitID("a")}, Settings{NodeTimeout: short}, 0)
	if len(tab.fromMembers(updates)) != 0 {
		t.Error("updates from unknown nodes were accepted")
	}
	for _, member := range []string{"b", "c"} {
		tab.Reset(false, 0)
		tab.accept(&Record{ID: digitID(member), Version: 1, BusPort: 1}, 0)
		if len(tab.fromMembers(updates)) != 1 {
			t.Errorf("the update from %s was not accepted", member)
		}
	}
}
