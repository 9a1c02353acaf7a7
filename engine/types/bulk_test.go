package types

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/tools/seeds"
)

// TestBulkMatchesOneByOne checks that a set or hash created from many elements, including
// duplicates, is stored exactly as if they had been added one at a time.
func TestBulkMatchesOneByOne(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	var args [][]byte
	for range 4 * BulkThreshold {
		args = append(args, fmt.Append(nil, "name", rng.IntN(2*BulkThreshold)))
	}
	for name, add := range map[string]func(*engine.Txn, engine.Key, [][]byte) (int64, error){
		"set": func(tx *engine.Txn, k engine.Key, members [][]byte) (int64, error) {
			s, err := OpenSet(tx, k)
			n, failed := s.Add(members)
			return n, cmp.Or(err, failed)
		},
		"hash": func(tx *engine.Txn, k engine.Key, pairs [][]byte) (int64, error) {
			h, err := OpenHash(tx, k)
			n, failed := h.SetAll(pairs)
			return n, cmp.Or(err, failed, h.Save())
		},
	} {
		for _, part := range []int{0, 16 << 10} {
			t.Run(fmt.Sprint(name, "/", part), func(t *testing.T) {
				t.Parallel()
				tx, many, single := openStore(t).NewTxn(), key("many"), key("single")
				tx.WriteInParts(part)
				tx.Lock([]uint16{many.Slot, single.Slot}, true)
				defer tx.Discard()
				left, err := add(tx, many, args)
				for two := range slices.Chunk(args, 2) {
					n, failed := add(tx, single, two)
					left, err = left-n, cmp.Or(err, failed)
				}
				if left != 0 || err != nil {
					t.Fatalf("the bulk add reported %d more new elements: %v", left, err)
				}
				a, want := storedSubs(t, tx, single)
				b, got := storedSubs(t, tx, many)
				if a.Count != b.Count || a.Bytes != b.Bytes || !bytes.Equal(a.Value, b.Value) || !slices.EqualFunc(want, got, bytes.Equal) {
					t.Errorf("%+v differs from %+v, or their sub-keys differ", b, a)
				}
			})
		}
	}
}
