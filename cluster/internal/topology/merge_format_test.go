package topology

import (
	"bytes"
	"strings"
	"testing"
)

// TestMaxFormatSurvivesOldRelays covers an older release, which forwards records without MaxFormat.
func TestMaxFormatSurvivesOldRelays(t *testing.T) {
	t.Parallel()
	tab := New(Record{ID: digitID("a"), Shard: digitID("1")}, Settings{NodeTimeout: short}, 0)
	for _, step := range []struct {
		name           string
		version, nonce uint64
		maxFormat      uint8
		reads          bool
	}{
		{"relayed first", 1, 1, 0, false},
		{"then received directly", 1, 1, 2, true},
		{"a later version is relayed", 2, 1, 0, true},
		{"downgraded", 3, 2, 0, false},
		{"an outdated record arrives", 2, 1, 2, false},
		{"the previous process used the same version", 3, 1, 2, false},
		{"upgraded", 4, 3, 2, true},
	} {
		r := Record{ID: digitID("b"), Shard: digitID("2"), BusPort: 1, Version: step.version, Nonce: step.nonce, MaxFormat: step.maxFormat}
		tab.mergeRecords([]Record{r}, 0)
		err := tab.View().CheckNodesRead(2)
		if (err == nil) != step.reads || err != nil && !strings.Contains(err.Error(), string(r.ID)) {
			t.Errorf("%s: got %v", step.name, err)
		}
	}
}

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

func TestHostLabelSurvivesOldRelays(t *testing.T) {
	t.Parallel()
	tab := New(Record{ID: digitID("a"), Shard: digitID("1")}, Settings{NodeTimeout: short}, 0)
	const ip = "10.0.0.2"
	for _, step := range []struct {
		name                    string
		version, nonce, changes uint64
		label, want             string
	}{
		{"relayed first", 1, 1, 0, "", ip},
		{"then received directly", 1, 1, 1, "x", "x"},
		{"a later version is relayed", 2, 1, 0, "", "x"},
		{"removed", 3, 1, 2, "", ip},
		{"a peer has retained the old label", 4, 1, 1, "x", ip},
		{"restarted on another host", 5, 2, 1, "y", "y"},
		{"a record of the previous process", 3, 1, 2, "", "y"},
		{"downgraded", 6, 3, 0, "", ip},
	} {
		r := Record{ID: digitID("b"), IP: ip, BusPort: 1, Version: step.version, Nonce: step.nonce, HostLabel: step.label, HostLabelChanges: step.changes}
		b := AppendRecord(nil, &r)
		if step.changes == 0 {
			b = b[:len(b)-len(appendHostLabel(nil, &r))]
		}
		r, err := DecodeRecord(b)
		tab.mergeRecords([]Record{r}, 0)
		if got := tab.GroupView(0).Nodes[1].Host; err != nil || got != step.want {
			t.Errorf("%s: got %q and error %v, want %q", step.name, got, err, step.want)
		}
	}
}
