package types

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// TestAddAll checks that adding many elements at once is equivalent to adding them one at a time,
// for any existing contents, duplicates and flags.
func TestAddAll(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	s := openClocked(t, newClock())
	tx := s.NewTxn()
	defer tx.Discard()
	rewritten := 0
	sets := soak.Size(8, 25)
	for seed := range uint64(sets) {
		rng := rand.New(rand.NewPCG(seed, 1))
		tx.WriteInParts(int(seed%2) * engine.PartBytes)
		bulk, oneByOne := key(fmt.Sprint("{s}atonce", seed)), key(fmt.Sprint("{s}inturn", seed))
		for step := range 3 {
			elements := make([]Scored, 1+rng.IntN(4000))
			among, scores := 1+rng.IntN(6000), 1+rng.IntN(9000)
			for i := range elements {
				elements[i] = Scored{fmt.Appendf(nil, "member %d", rng.IntN(among)), float64(rng.IntN(scores) - scores/2)}
			}
			flags := []ZAddFlags{0, 0, 0, ZIfAbsent, ZIfPresent, ZIfGreater, ZIfLess}[rng.IntN(7)]
			tx.Lock([]uint16{bulk.Slot}, true)
			var want ZAddAllResult
			z, err := OpenZSet(tx, oneByOne)
			if err == nil && (z.Exists() || flags&ZIfPresent == 0) {
				err = z.Expect(len(elements), elements[0].Member)
				for _, e := range elements {
					done, failed := z.Add(e.Member, e.Score, flags)
					err = errors.Join(err, failed)
					want.record(done)
					want.Last = done
				}
				err = errors.Join(err, z.Save())
			}
			if err != nil {
				t.Fatal(err)
			}
			if z, err = OpenZSet(tx, bulk); err != nil {
				t.Fatal(err)
			}
			id := z.rec.ID
			done, err := z.AddAll(elements, flags)
			if err != nil || done != want {
				t.Fatalf("seed %d, step %d: got %+v, want %+v: %v", seed, step, done, want, err)
			}
			if id != 0 && z.rec.ID != id {
				rewritten++
			}
			if err := tx.Commit(); err != nil {
				t.Fatal(err)
			}
			tx.Lock([]uint16{bulk.Slot}, true)
			if a, b := allScored(t, tx, bulk), allScored(t, tx, oneByOne); !slices.Equal(a, b) {
				t.Fatalf("seed %d, step %d: elements differ: got %d, want %d", seed, step, len(a), len(b))
			}
			tx.Discard()
		}
	}
	checkStore(t, s)
	if rewritten < sets/3 {
		t.Errorf("only %d sets were rewritten", rewritten)
	}
}

func allScored(t *testing.T, tx *engine.Txn, k engine.Key) (all []string) {
	t.Helper()
	z, err := OpenZSet(tx, k)
	if err == nil {
		err = z.Walk(Span{}, false, 0, -1, func(e Scored) bool {
			if len(all)%200 == 0 {
				rank, score, _, failed := z.Rank(e.Member)
				if failed != nil || rank != int64(len(all)) || score != e.Score {
					t.Fatalf("%s has rank %d and score %v, %v", e.Member, rank, score, failed)
				}
			}
			all = append(all, fmt.Sprint(string(e.Member), e.Score))
			return true
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return all
}
