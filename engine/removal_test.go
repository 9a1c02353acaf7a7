package engine

import (
	"math"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/subtree"
)

type limitedMeter struct {
	testMeter
	limit int
}

func (m *limitedMeter) Usage() (used, limit int) { return m.limit - m.left, m.limit }

func TestShouldRebuild(t *testing.T) {
	t.Parallel()
	const limit = 64 << 20
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	for _, c := range []struct {
		name                   string
		used, deletes          int
		size                   uint64
		noParts, rebuilt, want bool
	}{
		{name: "fits", deletes: 100_000, size: 1 << 30},
		{name: "too many", deletes: 2_000_000, size: 1 << 40, want: true},
		{name: "no parts", deletes: 2_000_000, size: 1 << 30, noParts: true},
		{name: "no disk space", deletes: 2_000_000, size: math.MaxUint64},
		{name: "small value", used: limit, deletes: 1000, size: 1 << 20, want: true},
		{name: "small value again", used: limit, deletes: 1000, size: 1 << 20, rebuilt: true},
		{name: "large value", used: limit, deletes: 1000, size: 1 << 30},
		{name: "one deletion", used: limit, deletes: 1, size: 1 << 10},
	} {
		tx := s.NewTxn()
		if !c.noParts {
			tx.WriteInParts(PartBytes)
		}
		if c.rebuilt {
			tx.partialIDs = map[subtree.ValueID]bool{{ID: 1}: true}
		}
		tx.StartMeter(&limitedMeter{testMeter{left: limit - c.used}, limit})
		if got := tx.ShouldRebuild(0, 1, c.size, Deletes{Count: c.deletes}); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

// A transaction has a maximum size, however much memory the node has.
func TestDeletesFitInOneTransaction(t *testing.T) {
	t.Parallel()
	tx := openTest(t, "d", testOptions(vfs.NewMem())).NewTxn()
	tx.StartMeter(&limitedMeter{testMeter{left: math.MaxInt}, math.MaxInt})
	if tx.DeletesFit(Deletes{Count: 1 << 20, Bytes: MaxTxnBytes}) {
		t.Error("deletions beyond MaxTxnBytes fit")
	}
}

func TestFruitlessSearchesAreNotRepeated(t *testing.T) {
	t.Parallel()
	const limit = 8 << 20
	tx := openTest(t, "d", testOptions(vfs.NewMem())).NewTxn()
	tx.WriteInParts(PartBytes)
	tx.Lock([]uint16{0}, true)
	defer tx.Discard()
	tx.StartMeter(&limitedMeter{testMeter{left: limit / spareShare}, limit})
	rebuilds, spills := map[int]bool{}, map[int]bool{} // each search sets a new threshold
	for id := range uint64(4000) {
		noError(t, tx.DeleteSub(0, id+1, nil))
		tx.ShouldRebuild(0, id+1, 1<<30, Deletes{Count: 1000})
		tx.Fold(0)
		rebuilds[tx.nextRebuild], spills[tx.nextSpill] = true, true
	}
	for _, n := range []int{len(rebuilds), len(spills)} {
		if n < 2 || n > rescanShare {
			t.Errorf("got %d searches, want 2 to %d", n, rescanShare)
		}
	}
}
