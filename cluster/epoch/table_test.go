package epoch

import (
	"testing"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// A node that never claimed a slot has no epoch. Form must assign one, because a primary without an
// epoch gets no lease.
func TestFormAssignsEpochs(t *testing.T) {
	t.Parallel()
	id := scriptNode
	all := slotmap.Range{First: 0, Last: slotmap.Slots - 1}
	tab, err := Form(id("f"), []Founder{
		{Shard: id("1"), Primary: id("a")},
		{Shard: id("2"), Primary: id("b"), Epoch: 4, Slots: []slotmap.Range{all}},
		{Shard: id("3"), Primary: id("c")},
	})
	if err != nil {
		t.Fatal(err)
	}
	if a, b, c := tab.Shard(id("1")).Epoch, tab.Shard(id("2")).Epoch, tab.Shard(id("3")).Epoch; a != 5 || b != 4 || c != 6 || tab.Epoch != 6 {
		t.Errorf("got shard epochs %d %d %d and table epoch %d, want 5 4 6 and 6", a, b, c, tab.Epoch)
	}
	slots := slotmap.SetOf([]slotmap.Range{{First: 7, Last: 9}})
	if !tab.Owns(id("b"), slots) || tab.Owns(id("a"), slots) || tab.Owns(id("d"), slots) {
		t.Error("the wrong node owns the slots")
	}
	h := NewHolder(id("a"), 1, 1)
	h.Learn(tab)
	if _, ok := h.Begin(0); !ok {
		t.Error("a primary without slots requests no lease")
	}
}
