package index

import (
	"slices"

	"github.com/cairndb/cairn/engine/keys"
)

// router finds the indexes whose prefixes match a key, with one map lookup for each distinct prefix
// length.
type router struct {
	byPrefix map[string][]*index
	lengths  []int // ascending
	prefixes map[int]int
}

// minimalPrefixes omits the prefixes that another one implies, so that a key matches at most one.
func minimalPrefixes(ix *index) (minimal []string) {
	if len(ix.schema.Prefixes) == 0 {
		return []string{""}
	}
	for _, p := range slices.Sorted(slices.Values(ix.schema.Prefixes)) {
		if n := len(minimal); n == 0 || len(p) < len(minimal[n-1]) || p[:len(minimal[n-1])] != minimal[n-1] {
			minimal = append(minimal, p)
		}
	}
	return minimal
}

func (r *router) add(ix *index) {
	if r.byPrefix == nil {
		r.byPrefix, r.prefixes = map[string][]*index{}, map[int]int{}
	}
	for _, p := range minimalPrefixes(ix) {
		r.byPrefix[p] = append(r.byPrefix[p], ix)
		r.prefixes[len(p)]++
		if i, found := slices.BinarySearch(r.lengths, len(p)); !found {
			r.lengths = slices.Insert(r.lengths, i, len(p))
		}
	}
}

func (r *router) remove(ix *index) {
	for _, p := range minimalPrefixes(ix) {
		if r.byPrefix[p] = without(r.byPrefix[p], ix); len(r.byPrefix[p]) == 0 {
			delete(r.byPrefix, p)
		}
		if r.prefixes[len(p)]--; r.prefixes[len(p)] == 0 {
			r.lengths = without(r.lengths, len(p))
		}
	}
}

// match calls yield for each index, of any database, whose schema covers key.
func (r *router) match(key []byte, yield func(*index)) {
	if keys.IsStaging(key) {
		return
	}
	for _, n := range r.lengths {
		if n > len(key) {
			return
		}
		for _, ix := range r.byPrefix[string(key[:n])] {
			yield(ix)
		}
	}
}
