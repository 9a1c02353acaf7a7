package epoch

import (
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// TestHolderWithDataLoss checks that a primary without its data holds no lease, and is replaced if
// another member may have the data.
func TestHolderWithDataLoss(t *testing.T) {
	t.Parallel()
	for name, replicas := range map[string][]slotmap.NodeID{"alone": nil, "with a replica": {nid(2)}} {
		table, err := Form(nid(9), []Founder{{Shard: sid(1), Primary: nid(1), Replicas: replicas, Epoch: 1, Slots: []slotmap.Range{{First: 0, Last: 16383}}}})
		if err != nil {
			t.Fatal(err)
		}
		h := NewHolder(nid(1), time.Second, 1)
		h.SetDataLost(true)
		h.Learn(table)
		if _, holds := h.Begin(0); holds {
			t.Errorf("%s: node requests a lease without its data", name)
		}
		h.servesAlone = true
		h.Learn(table)
		if _, holds := h.Begin(0); holds != (replicas == nil) {
			t.Errorf("%s: a node that serves alone requests a lease = %v, want the opposite", name, holds)
		}
		g := &Group{}
		g.view.Store(&View{Nodes: []Node{{ID: nid(1), Alive: true, Lost: true}}})
		if got := g.mustReplace(table.Shard(sid(1))); got != (replicas != nil) {
			t.Errorf("%s: mustReplace() = %v, want the opposite", name, got)
		}
		h.SetDataLost(false)
		if _, holds := h.Begin(0); !holds {
			t.Errorf("%s: node requests no lease although it has regained its data", name)
		}
	}
}
