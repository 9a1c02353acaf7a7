package damage

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/keys"
)

// SlotRange is an inclusive range of slots.
type SlotRange struct {
	First uint16 `json:"first"`
	Last  uint16 `json:"last"`
}

// slotOf returns the slot of a key, or a number after the last slot for a node-local key.
func slotOf(key []byte) uint16 {
	var prefix [2]byte
	copy(prefix[:], key)
	return binary.BigEndian.Uint16(prefix[:])
}

// commonSlots returns the slots that overlap both a range of a and a range of b.
func commonSlots(a, b []tables.KeyRange) (slots []SlotRange) {
	for _, x := range a {
		for _, y := range b {
			r := SlotRange{max(slotOf(x.First), slotOf(y.First)), min(slotOf(x.Last), slotOf(y.Last), keys.Slots-1)}
			if r.First <= r.Last {
				slots = append(slots, r)
			}
		}
	}
	return Merge(slots)
}

// Merge sorts ranges, and joins those that overlap or are adjacent.
func Merge(ranges []SlotRange) (merged []SlotRange) {
	slices.SortFunc(ranges, func(a, b SlotRange) int { return cmp.Compare(a.First, b.First) })
	for _, r := range ranges {
		if n := len(merged); n > 0 && r.First <= merged[n-1].Last+1 {
			merged[n-1].Last = max(merged[n-1].Last, r.Last)
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}
