package epoch

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/cluster/slotmap"
)

func TestStandbyRecord(t *testing.T) {
	t.Parallel()
	own, peer := slotmap.NodeID(strings.Repeat("a", 40)), slotmap.NodeID(strings.Repeat("b", 40))
	table, err := Form(own, nil)
	if err != nil {
		t.Fatal(err)
	}
	if flags := appendTable(nil, table, false)[1]; flags > 1 {
		t.Errorf("a table without a record has the flags %d, which 1.0.0-rc.1 rejects", flags)
	}
	var want Standby
	for i, step := range []struct {
		record  Standby
		outcome Outcome
	}{
		{Standby{RoleStandby, own, 1, 1}, Malformed},
		{Standby{RoleStandby, peer, 1, 2}, Stale},
		{Standby{RoleStandby, peer, 1, 1}, OK},
		{Standby{RoleActive, peer, 2, 1}, Stale},
		{Standby{RoleActive, peer, 2, 2}, OK},
	} {
		r, err := decodeRequest(appendRequest(nil, &Request{ID: NewRequestID(), Op: OpStandby, Standby: step.record}))
		if err != nil {
			t.Fatal(err)
		}
		next, result := apply(table, uint64(i+1), r)
		if table, err = decodeTable(appendTable(nil, next, true)); err != nil {
			t.Fatal(err)
		}
		if step.outcome == OK {
			want = step.record
		}
		if result.Outcome != step.outcome || table.Standby != want {
			t.Errorf("step %d: got %v and %v, want %v and %v", i, result.Outcome, table.Standby, step.outcome, want)
		}
	}
}
