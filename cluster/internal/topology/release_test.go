package topology

import (
	"errors"
	"strings"
	"testing"
)

func TestOldReleaseIsRejected(t *testing.T) {
	t.Parallel()
	tab := New(Record{ID: digitID("a"), Shard: digitID("1")}, Settings{NodeTimeout: short}, 0)
	old := Record{ID: digitID("b"), Shard: digitID("2"), IP: "10.0.0.2", Port: 7000, BusPort: 1, Version: 1, MaxFormat: oldestMaxFormat - 1}
	state := &State{Sender: old.ID, Records: []Record{old, {ID: digitID("c"), BusPort: 2, Version: 1}}}
	wantRejected := func(err error) {
		t.Helper()
		if !errors.Is(err, ErrOldRelease) || !strings.Contains(err.Error(), string(old.ID)+" (10.0.0.2:7000)") {
			t.Errorf("got %v, want ErrOldRelease with the node's ID and address", err)
		}
	}
	wantRejected(state.CheckRelease())
	if tab.MergeSender(state, 0); tab.Len() != 1 {
		t.Errorf("a stranger has added %d nodes", tab.Len()-1)
	}

	stored := old
	stored.Version = 0
	tab.mergeRecords([]Record{stored}, 0)
	if err := tab.View().Node(old.ID).CheckRelease(); err != nil {
		t.Errorf("a record from nodes.conf: %v", err)
	}
	if tab.MergeSender(state, 0); tab.Len() != 2 {
		t.Errorf("got %d nodes, want only the member besides this one", tab.Len())
	}
	wantRejected(tab.View().Node(old.ID).CheckRelease())

	state.Records[0].Version, state.Records[0].MaxFormat = 2, oldestMaxFormat
	tab.MergeState(state, false, 0)
	if err := errors.Join(state.CheckRelease(), tab.View().Node(old.ID).CheckRelease()); err != nil {
		t.Errorf("after an upgrade: %v", err)
	}
}

func TestRecordHasFlagsThatRC1Needs(t *testing.T) {
	t.Parallel()
	plain := AppendRecord(nil, &Record{ID: digitID("a")})
	for i, b := range AppendRecord(nil, &Record{ID: digitID("a"), Granted: true}) {
		if b != plain[i] && plain[i] != flagBallots {
			t.Errorf("got the flags %#x, want flagBallots", plain[i])
		}
	}
}
