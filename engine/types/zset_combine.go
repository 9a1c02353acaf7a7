package types

import (
	"bytes"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Source is an input of a union, an intersection or a difference: a sorted set, or a set, whose
// members have the score 1.
type Source struct {
	members
	Weight float64
}

// OpenSource returns what is at k; ErrWrongType if it is neither a sorted set nor a set. What is
// absent is empty.
func OpenSource(t *engine.Txn, k engine.Key) (Source, error) {
	rec, found, err := t.Get(k)
	switch {
	case err != nil:
		return Source{}, err
	case found && rec.Type == keys.TypeSet:
		s := &Set{txn: t, key: k, rec: rec, found: true}
		return Source{s, 1}, s.decode(t.Packing())
	case found && rec.Type != keys.TypeZSet:
		return Source{}, ErrWrongType
	}
	z := &ZSet{txn: t, key: k, rec: rec, found: found}
	return Source{z, 1}, z.decode()
}

// Aggregate says how the scores of one member become one.
type Aggregate uint8

// The ways to combine scores.
const (
	Sum Aggregate = iota
	Min
	Max
	Count // the weights of the sources that have the member
)

func (a Aggregate) combine(x, y float64) float64 {
	switch {
	case a == Sum, a == Count:
		if x += y; math.IsNaN(x) {
			return 0
		}
	case a == Min && y < x, a == Max && y > x:
		return y
	}
	return x
}

// weighted is a score that begins a sum; infinity times 0 is 0. The conversion keeps the product
// from being fused with the sum.
func weighted(weight, score float64) float64 {
	product := float64(weight * score)
	if math.IsNaN(product) {
		return 0
	}
	return product
}

// weigh is what a member's score in a source counts for.
func (a Aggregate) weigh(weight, score float64) float64 {
	if a == Count {
		return weight
	}
	return weighted(weight, score)
}

// bySize sorts sources as Redis does, which decides in which order scores are added.
func bySize(sources []Source) {
	slices.SortStableFunc(sources, func(a, b Source) int { return int(max(min(a.Len()-b.Len(), 1), -1)) })
}

// Union calls emit for the elements that are in any source, in no order, until it returns an error.
// It may write. Union sorts sources.
func Union(sources []Source, how Aggregate, emit func(Scored) error) error {
	bySize(sources)
	merged := make([]*memberReader, len(sources))
	for i, s := range sources {
		merged[i] = readMembers(s, shareOf(len(sources)))
	}
	return mergeMembers(merged, func(member []byte, scores []float64, places []int) error {
		score := how.weigh(sources[places[0]].Weight, scores[0])
		for i := 1; i < len(scores); i++ {
			score = how.combine(score, how.weigh(sources[places[i]].Weight, scores[i]))
		}
		return emit(Scored{member, score})
	})
}

// Intersect is Union for the elements that are in all sources.
func Intersect(sources []Source, how Aggregate, emit func(Scored) error) error {
	return intersect(sources, func(member []byte, scores []float64) error {
		score := how.weigh(sources[0].Weight, scores[0])
		for i := 1; i < len(scores); i++ {
			share := float64(scores[i] * sources[i].Weight)
			if how == Count {
				share = sources[i].Weight
			}
			score = how.combine(score, share)
		}
		return emit(Scored{member, score})
	})
}

// IntersectCount counts the elements that are in all sources, up to a limit if it is not 0. It
// sorts sources.
func IntersectCount(sources []Source, limit int64) (n int64, err error) {
	err = intersect(sources, func([]byte, []float64) error {
		if n++; n == limit {
			return errEnough
		}
		return nil
	})
	return n, unlessEnough(err)
}

func intersect(sources []Source, fn func(member []byte, scores []float64) error) error {
	bySize(sources)
	if sources[0].Len() == 0 {
		return nil
	}
	return eachIn(sources[0], sources[1:], true, fn)
}

// Difference is Union for the elements of the first source that no other one has.
func Difference(sources []Source, emit func(Scored) error) error {
	if sources[0].Len() == 0 {
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(sources[1:]), func(s Source) bool { return s.Len() == 0 })
	return eachIn(sources[0], others, false, func(member []byte, scores []float64) error { return emit(Scored{member, scores[0]}) })
}

// InOrder returns the elements for which a function calls emit in the order of a sorted set.
func InOrder(each func(emit func(Scored) error) error) (elements []Scored, err error) {
	err = each(func(e Scored) error {
		elements = append(elements, e.Clone())
		return nil
	})
	sortScored(elements)
	return elements, err
}

// sortScored puts elements in the order of a sorted set.
func sortScored(elements []Scored) {
	slices.SortFunc(elements, compareScored)
}

func compareScored(a, b Scored) int {
	switch {
	case a.Score < b.Score:
		return -1
	case a.Score > b.Score:
		return 1
	}
	return bytes.Compare(a.Member, b.Member)
}
