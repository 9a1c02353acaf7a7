package engine

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
)

// A few keys are drawn evenly, although nearly all others are in slots that are to be skipped.
func TestRandomKeySkipsSlots(t *testing.T) {
	t.Parallel()
	const draws = 600
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	tx := s.NewTxn()
	skipped := keys.Slot([]byte("gone"))
	tx.Lock([]uint16{skipped, key("a").Slot, key("b").Slot}, true)
	for i := range 5000 {
		mustPut(t, tx, fmt.Sprint("{gone}", i), "v", 0)
	}
	mustPut(t, tx, "a", "v", 0)
	mustPut(t, tx, "b", "v", 0)
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
	counts := map[string]int{}
	for range draws {
		name, _, err := s.RandomKeyExcept(nil, s.DB(0), func(slot uint16) bool { return slot == skipped })
		if err != nil {
			t.Fatal(err)
		}
		counts[string(name)]++
	}
	if len(counts) != 2 || min(counts["a"], counts["b"]) < draws/3 {
		t.Errorf("got %v, want a and b equally often", counts)
	}
	if name, ok, err := s.RandomKeyExcept(nil, s.DB(0), func(uint16) bool { return true }); ok || err != nil {
		t.Errorf("got %q and %v, want no key", name, err)
	}
}
