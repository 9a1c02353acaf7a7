package topology

import (
	"bytes"
	"testing"
)

func TestMaxFormatSurvivesRestart(t *testing.T) {
	t.Parallel()
	for _, maxFormat := range []uint8{0, 2} {
		tab := New(Record{ID: digitID("a"), Shard: digitID("1")}, Settings{NodeTimeout: short}, 0)
		tab.mergeRecords([]Record{
			{ID: digitID("b"), Shard: digitID("2"), BusPort: 1, Version: 1, MaxFormat: 2},
			{ID: digitID("c"), Shard: digitID("3"), BusPort: 2, Version: 1, MaxFormat: maxFormat},
		}, 0)
		saved, err := ParseConf(bytes.NewReader(tab.Conf()))
		if err != nil {
			t.Fatal(err)
		}
		tab, _ = Restore(saved, Process{}, Settings{NodeTimeout: short}, 1)
		if err := tab.View().CheckNodesRead(2); (err == nil) != (maxFormat == 2) {
			t.Errorf("with format %d: got %v", maxFormat, err)
		}
		tab.mergeRecords([]Record{{ID: digitID("c"), Shard: digitID("3"), BusPort: 2, Version: 2}}, 1)
		if tab.View().CheckNodesRead(2) == nil {
			t.Error("the saved format hides a downgrade")
		}
	}
}
