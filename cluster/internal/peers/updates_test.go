package peers

import (
	"strconv"
	"testing"

	"github.com/cairndb/cairn/cluster/internal/fixture"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// The newest version of each update is retained, regardless of arrival order.
func TestUpdateQueue(t *testing.T) {
	t.Parallel()
	q := newUpdateQueue()
	add := func(id slotmap.NodeID, version uint64) {
		q.add(topology.RelayedRecord{ID: id, Version: version, By: fixture.ID("c")})
	}
	for _, version := range []uint64{2, 3, 1} {
		add(fixture.ID("b"), version)
	}
	if got := q.take(); len(got) != 1 || got[0].Version != 3 || len(q.take()) != 0 {
		t.Errorf("%+v", got)
	}
	for i := range maxQueuedUpdates + 1 {
		add(slotmap.NodeID(strconv.Itoa(i)), 1)
	}
	if n := len(q.take()); n != maxQueuedUpdates {
		t.Errorf("got %d queued records, want maxQueuedUpdates", n)
	}
}
