package types

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// TestQueueOfRandomPriorities checks that a priority queue stays ordered under interleaved inserts
// and pops.
func TestQueueOfRandomPriorities(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	s.SetPacking(engine.Packing{})
	tx, k, rng := s.NewTxn(), key("queue"), rand.New(rand.NewPCG(seeds.Next(t), 1))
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
						t.Fatalf("%s (%v) was popped before %s (%v)", popped[0].Member, popped[0].Score, other, score)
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
	for i := range soak.Size(2500, 10_000) {
		do(i)
	}
}

// TestPopsOfOneTransaction checks that pops at both ends return each element once and in order,
// including when one transaction pops many, and when an element is reinserted with the sort key
// that was just popped.
func TestPopsOfOneTransaction(t *testing.T) {
	t.Parallel()
	for _, size := range []int{minOrderedLen / 2, 4 * minOrderedLen} {
		s := openStore(t)
		s.SetPacking(engine.Packing{})
		tx, k, rng := s.NewTxn(), key("queue"), rand.New(rand.NewPCG(2, 2))
		tx.Lock([]uint16{k.Slot}, true)
		defer tx.Discard()
		z, err := OpenZSet(tx, k)
		check := func(errs ...error) {
			t.Helper()
			if err := errors.Join(errs...); err != nil {
				t.Fatal(err)
			}
		}
		add := func(member string, score float64) error {
			_, err := z.Add([]byte(member), score, 0)
			return err
		}
		check(err)
		var waiting []string // each has the previous one as a prefix, up to a maximum length
		for i := range size {
			waiting = append(waiting, fmt.Sprintf("%04d%s", i/20, strings.Repeat("\x00", i%20)))
			check(add(waiting[i], 0))
		}
		check(z.Save())
		for len(waiting) > 1 {
			greatest := rng.IntN(2) == 0
			want := waiting[0]
			if greatest {
				want = waiting[len(waiting)-1]
			}
			if rng.IntN(2) == 0 {
				check(add(want, 1), add(want, 0), z.Save())
			}
			popped, err := z.Pop(greatest, 1)
			if check(err); string(popped[0].Member) != want {
				t.Fatalf("%d elements: popped %q, want %q", len(waiting), popped[0].Member, want)
			}
			waiting = slices.DeleteFunc(waiting, func(m string) bool { return m == want })
			if rng.IntN(200) == 0 {
				check(z.Check(), tx.Commit())
				tx.Lock([]uint16{k.Slot}, true)
			}
			check(z.Open(tx, k))
		}
	}
}
