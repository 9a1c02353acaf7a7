package types

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cairndb/cairn/engine"
)

// TestQueueOfRandomPriorities: a queue stays in order, whatever comes between its elements and was
// popped there.
func TestQueueOfRandomPriorities(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	s.SetPacking(engine.Packing{})
	tx, k, rng := s.NewTxn(), key("queue"), rand.New(rand.NewPCG(1, 1))
	waiting := map[string]float64{}
	do := func(i int) {
		tx.Lock([]uint16{k.Slot}, true)
		defer tx.Discard()
		z, err := OpenZSet(tx, k)
		if err != nil {
			t.Fatal(err)
		}
		member := fmt.Sprint("element ", i)
		waiting[member] = rng.Float64()
		_, err = z.Add([]byte(member), waiting[member], 0)
		if err == nil {
			err = z.Save()
		}
		if err == nil && len(waiting) > 50 {
			var popped []Scored
			if popped, err = z.Pop(false, 1); err == nil {
				for other, score := range waiting {
					if score < popped[0].Score {
						t.Fatalf("%s (%v) came before %s (%v)", popped[0].Member, popped[0].Score, other, score)
					}
				}
				delete(waiting, string(popped[0].Member))
			}
		}
		if err == nil {
			err = z.Check()
		}
		if err == nil {
			err = tx.Commit()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for i := range 10_000 {
		do(i)
	}
}
