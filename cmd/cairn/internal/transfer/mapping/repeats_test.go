package mapping

import (
	"maps"
	"math/rand/v2"
	"strconv"
	"testing"
)

// With little memory, the keys spill to the file, and partitions are partitioned again.
func TestRepeats(t *testing.T) {
	for _, memory := range []int{repeatMemory, 2 << 10} {
		r, random := NewRepeats(), rand.New(rand.NewPCG(1, 2))
		defer r.Close()
		r.memory = memory
		first, want, got := map[string]uint64{}, map[uint64]uint64{}, map[uint64]uint64{}
		for position := range uint64(20_000) {
			key := strconv.Itoa(random.IntN(20_000))
			if at, repeated := first[key]; repeated {
				want[position] = at
			} else {
				first[key] = position
			}
			if err := r.Add(key, position); err != nil {
				t.Fatal(err)
			}
		}
		err := r.Each(t.Context(), func(_ string, first, again uint64) { got[again] = first })
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("%d bytes: found %d of %d repeats: %v", memory, len(got), len(want), err)
		}
	}
}
