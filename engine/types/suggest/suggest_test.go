package suggest

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"unicode/utf8"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search/text"
	"github.com/cairndb/cairn/engine/types/typetest"
	"github.com/cairndb/cairn/tools/seeds"
)

// add returns a function that increments the score of each word by its position in words, counting
// from 1.
func add(words ...string) typetest.Write {
	return func(t *engine.Txn, k engine.Key) error {
		d, err := Open(t, k)
		for i := 0; i < len(words) && err == nil; i++ {
			_, err = d.Add(Suggestion{String: []byte(words[i]), Score: float32(1 + i), Payload: []byte(strconv.Itoa(i))[:i%2]}, true)
		}
		if err != nil {
			return err
		}
		return d.Save()
	}
}

func randomWords(rng *rand.Rand, n, maxLen int) (words []string) {
	letters := []string{"a", "A", "b", "é", "É", "è", "\x00", "\xff"}
	for range n {
		word := ""
		for range 1 + rng.IntN(maxLen) {
			word += letters[rng.IntN(len(letters))]
		}
		words = append(words, word)
	}
	return words
}

var values = map[string]typetest.Write{"one string": add("Hello"), "many strings": add(randomWords(rand.New(rand.NewPCG(1, 1)), 200, 5)...)}

func TestConformance(t *testing.T) {
	t.Parallel()
	typetest.Run(t, Code, values)
}

func FuzzDecode(f *testing.F) { typetest.Fuzz(f, values) }

// TestCompleteAgreesWithEveryString compares Complete, which scans a range and skips parts of it in
// fuzzy queries, with a reference. The reference applies the matcher of search queries to every
// prefix of every string.
func TestCompleteAgreesWithEveryString(t *testing.T) {
	t.Parallel()
	rng, k := rand.New(rand.NewPCG(seeds.Next(t), 0)), engine.Key{Slot: keys.Slot([]byte("k")), Name: []byte("k")}
	words := slices.Compact(slices.Sorted(slices.Values(randomWords(rng, 1500, 6))))
	txn := typetest.Store(t).NewTxn()
	defer txn.Discard()
	txn.Lock([]uint16{k.Slot}, true)
	if err := add(words...)(txn, k); err != nil {
		t.Fatal(err)
	}
	d, _ := Open(txn, k)
	complete := func(q Query) (found []string) {
		results, err := d.Complete(q)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range results {
			found = append(found, string(s.String))
		}
		return found
	}
	for i, prefix := range randomWords(rng, 100, 5) {
		folded, distance := string(fold([]byte(prefix))), i%2
		near := text.NewFuzzy(folded, distance)
		want := slices.DeleteFunc(slices.Clone(words), func(word string) bool {
			s := string(fold([]byte(word)))
			for end := range len(s) + 1 {
				if (end == len(s) || utf8.RuneStart(s[end])) && near.Match(s[:end]) {
					return false
				}
			}
			return true
		})
		all := complete(Query{Prefix: []byte(prefix), Max: 1 << 62, Fuzzy: distance > 0})
		if !slices.Equal(slices.Sorted(slices.Values(all)), want) {
			t.Fatalf("%q at distance %d: got %d strings, want %d", prefix, distance, len(all), len(want))
		}
		if best := complete(Query{Prefix: []byte(prefix), Max: 3, Fuzzy: distance > 0}); !slices.Equal(best, all[:min(3, len(all))]) {
			t.Fatalf("%q at distance %d: best results %q are not a prefix of the full result", prefix, distance, best)
		}
	}
}
