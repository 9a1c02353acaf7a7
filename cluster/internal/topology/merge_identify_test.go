package topology

import (
	"bytes"
	"testing"
)

func TestIdentifiesSurvivesForwardingAndRestart(t *testing.T) {
	t.Parallel()
	tab := New(Record{ID: digitID("a"), Shard: digitID("1")}, Settings{NodeTimeout: short}, 0)
	for _, step := range []struct {
		name           string
		version, nonce uint64
		sent, want     bool
	}{
		{"forwarded by an older node", 1, 1, false, false},
		{"same version from the node itself", 1, 1, true, true},
		{"next version forwarded", 2, 1, false, true},
		{"downgraded", 3, 2, false, false},
		{"delayed record", 2, 1, true, false},
	} {
		r, err := DecodeRecord(AppendRecord(nil, &Record{
			ID: digitID("b"), Shard: digitID("2"), BusPort: 1, Version: step.version, Nonce: step.nonce, Identifies: step.sent,
		}))
		if err != nil {
			t.Fatal(err)
		}
		tab.mergeRecords([]Record{r}, 0)
		saved, err := ParseConf(bytes.NewReader(tab.Conf()))
		if err != nil {
			t.Fatal(err)
		}
		restarted, _ := Restore(saved, Process{}, Settings{NodeTimeout: short}, 1)
		now, later := tab.View().Node(r.ID).Identifies, restarted.View().Node(r.ID).Identifies
		if now != step.want || later != step.want {
			t.Errorf("%s: got %t, and %t after a restart", step.name, now, later)
		}
	}
}
