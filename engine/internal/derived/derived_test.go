package derived

import "testing"

func TestEvictsLeastRecentlyUsed(t *testing.T) {
	t.Parallel()
	var c Cache
	c.SetLimit(30)
	c.Set(1, 1, "replaced", 10)
	for id := range uint64(3) {
		c.Set(1, id+1, id, 10)
	}
	c.Get(1, 1)
	c.Set(1, 4, "new", 10)
	for id, want := range map[uint64]any{1: uint64(0), 2: nil, 3: uint64(2), 4: "new"} {
		if got := c.Get(1, id); got != want {
			t.Errorf("id %d: got %v, want %v", id, got, want)
		}
	}
	if c.Set(1, 5, "too large", 31); c.Get(1, 5) != nil || c.bytes != 0 {
		t.Errorf("%d bytes are cached after a value that exceeds the limit", c.bytes)
	}
}

func TestDropAffectsOneSlot(t *testing.T) {
	t.Parallel()
	var c Cache
	c.SetLimit(100)
	c.Set(1, 1, "a", 1)
	c.Set(2, 1, "b", 1)
	if c.Drop(1); c.Get(1, 1) != nil || c.Get(2, 1) != "b" {
		t.Error("Drop did not remove exactly the slot's value")
	}
	if c.Clear(); c.Get(2, 1) != nil {
		t.Error("Clear left a value")
	}
}
