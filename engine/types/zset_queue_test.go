package types

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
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

// Urgent elements come and go before the head of a long queue. To look at them and pop them reads
// no places, because a search from there would pass all that was ever popped.
func TestUrgentElementsNeedNoSearch(t *testing.T) {
	t.Parallel()
	for _, greatest := range []bool{false, true} {
		tx, k, sign := openStore(t).NewTxn(), key("queue"), map[bool]float64{false: 1, true: -1}[greatest]
		do := func(fn func(z *ZSet) error) {
			t.Helper()
			tx.Lock([]uint16{k.Slot}, true)
			defer tx.Discard()
			z, err := OpenZSet(tx, k)
			if err == nil {
				err = errors.Join(fn(&z), tx.Commit())
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		add := func(n int) {
			do(func(z *ZSet) error {
				_, err := z.Add(fmt.Append(nil, n), sign*float64(n), 0)
				return errors.Join(err, z.Save())
			})
		}
		for n := range 2 * orderFrom {
			add(1000 + n)
		}
		do(func(z *ZSet) error { _, err := z.Pop(greatest, 1); return err })
		read := 0
		for n := range 4 * endsAhead {
			add(1 + n)
			do(func(z *ZSet) error {
				tx.Between(func() { read++ })
				defer tx.Between(nil)
				var head []string
				err := z.Walk(Span{}, greatest, 0, 3, func(e Scored) bool { head = append(head, string(e.Member)); return true })
				if want := []string{fmt.Sprint(1 + n), "1001", "1002"}; err == nil && !slices.Equal(head, want) {
					t.Fatalf("the head is %v, not %v", head, want)
				}
				_, failed := z.Pop(greatest, 1)
				return errors.Join(err, failed)
			})
		}
		if read > 0 {
			t.Errorf("greatest %v: %d places were read", greatest, read)
		}
	}
}
