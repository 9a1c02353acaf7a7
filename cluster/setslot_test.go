package cluster

import (
	"os"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/fixture"
	"github.com/cairndb/cairn/cluster/internal/topology"
)

// If a node is killed right after a migrating slot is granted, it must restart without the SETSLOT
// mark, because the slot may have moved again by then.
func TestClearedMarksAreDurable(t *testing.T) {
	t.Parallel()
	bed := newTestbed(t)
	m := start(t, bed.options(short))
	self, other := m.id(), fixture.ID("b")
	err := m.table.ChangeDeferred(func(t *topology.Table, now int64) error {
		t.MergeState(&topology.State{Sender: other, Records: []topology.Record{{ID: other, Version: 1, BusPort: 1}}}, true, now)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := m.AddSlots(set(200, 200)); err != nil {
		t.Fatal(err)
	}
	if err := m.Migrate(200, string(other)); err != nil {
		t.Fatal(err)
	}
	if err := m.Import(7, string(other)); err != nil {
		t.Fatal(err)
	}
	grants, err := epoch.Form(fixture.ID("f"), []epoch.Founder{
		{Shard: fixture.ID("1"), Primary: self, Epoch: 1, Slots: set(0, 99).Ranges()}, {Shard: fixture.ID("2"), Primary: other, Epoch: 2, Slots: set(100, 16383).Ranges()},
	})
	if err != nil {
		t.Fatal(err)
	}
	grants.Version = 1
	m.group.learn(grants)
	if err := m.SaveMarks(); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(m.o.ConfigFile)
	for slot, mark := range map[uint16]string{7: "[7-<-", 200: "[200->-"} {
		if err != nil || strings.LastIndex(string(b), mark) > strings.LastIndex(string(b), strings.TrimSpace(topology.StableLine(slot))) {
			t.Errorf("slot %d is still marked: %v\n%s", slot, err, b)
		}
	}
}
