package aggregate

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/cairndb/cairn/engine/search/expr"
)

type reducerKind uint8

const (
	reduceCount reducerKind = iota
	reduceSum
	reduceAverage
	reduceMin
	reduceMax
	reduceDeviation
	reduceQuantile
	reduceDistinct
	reduceList
	reduceFirst
	reduceSample
)

// reducerSyntax gives each reducer's kind and its range of argument counts.
var reducerSyntax = map[string]struct {
	kind             reducerKind
	minArgs, maxArgs int
}{
	"COUNT":             {reduceCount, 0, 0},
	"SUM":               {reduceSum, 1, 1},
	"AVG":               {reduceAverage, 1, 1},
	"MIN":               {reduceMin, 1, 1},
	"MAX":               {reduceMax, 1, 1},
	"STDDEV":            {reduceDeviation, 1, 1},
	"QUANTILE":          {reduceQuantile, 2, 3}, // the third is a resolution, and has no effect
	"COUNT_DISTINCT":    {reduceDistinct, 1, 1},
	"COUNT_DISTINCTISH": {reduceDistinct, 1, 1},
	"TOLIST":            {reduceList, 1, 1},
	"FIRST_VALUE":       {reduceFirst, 1, 4},
	"RANDOM_SAMPLE":     {reduceSample, 2, 2},
}

// reducer is one REDUCE clause. observe converts a row to a state, and merge combines states in any
// order. Reducers that need all distinct values receive them afterwards through collect.
type reducer struct {
	kind         reducerKind
	property, as string
	quantile     float64
	by           sortKey // of FIRST_VALUE
	size         int     // the number of candidates that FIRST_VALUE or RANDOM_SAMPLE retains
}

// state is the partial result of a reducer. The zero state has seen no row.
type state struct {
	n float64 // the number of values
	x float64 // their sum, minimum, maximum or mean; for QUANTILE, the result
	y float64 // their sum of squared deviations; for QUANTILE, the values collected so far
	// items holds the best candidates in order, each as a list of rank, position and value. For
	// TOLIST, it holds the result.
	items []expr.Value
}

const (
	candidateRank = iota
	candidatePosition
	candidateValue
	candidateLength
)

func (s state) encode() expr.Value {
	numbers := []expr.Value{expr.NumberValue(s.n), expr.NumberValue(s.x), expr.NumberValue(s.y)}
	return expr.ListValue(append(numbers, s.items...))
}

func decodeState(v expr.Value) state {
	return state{v.List[0].Num, v.List[1].Num, v.List[2].Num, v.List[3:]}
}

func malformedState(v expr.Value) bool {
	return len(v.List) < 3 ||
		slices.ContainsFunc(v.List[3:], func(c expr.Value) bool { return len(c.List) != candidateLength })
}

// observe returns the state of a single row, in which the reducer's property has the value v.
func (r *reducer) observe(row expr.Row, v expr.Value) state {
	var rank expr.Value
	switch r.kind {
	case reduceCount:
		return state{n: 1}
	case reduceDistinct, reduceList:
		return state{}
	case reduceFirst:
		if r.by.name != "" {
			rank, _ = row[1:].Get(r.by.name)
		}
	case reduceSample:
		if v.Kind == expr.Null {
			return state{}
		}
		rank = expr.NumberValue(rand.Float64()) // the smallest ranks are a uniform sample
	default:
		if f, ok := v.Float(); ok {
			return state{n: 1, x: f}
		}
		return state{}
	}
	return state{n: 1, items: []expr.Value{expr.ListValue([]expr.Value{rank, row[0].Value, v})}}
}

// merge adds t to s, and returns the change in the memory of s.
func (r *reducer) merge(s *state, t state) (bytes int) {
	if t.n == 0 {
		return 0
	}
	n := s.n + t.n
	switch {
	case r.kind == reduceFirst || r.kind == reduceSample:
		for _, c := range t.items {
			bytes += r.offer(s, c)
		}
	case s.n == 0:
		*s = t
	case r.kind == reduceSum || r.kind == reduceAverage:
		s.x += t.x
	case r.kind == reduceMin:
		s.x = min(s.x, t.x)
	case r.kind == reduceMax:
		s.x = max(s.x, t.x)
	case r.kind == reduceDeviation: // the pairwise update of Chan, Golub and LeVeque
		delta := t.x - s.x
		s.x += delta * t.n / n
		s.y += t.y + delta*delta*s.n*t.n/n
	}
	s.n = n
	return bytes
}

// offer inserts a candidate if it is among the best, and returns the change in the memory of s.
func (r *reducer) offer(s *state, candidate expr.Value) (bytes int) {
	at, _ := slices.BinarySearchFunc(s.items, candidate, func(a, b expr.Value) int {
		if c := compareValues(a.List[candidateRank], b.List[candidateRank], r.by.descending); c != 0 {
			return c
		}
		return expr.Compare(a.List[candidatePosition], b.List[candidatePosition])
	})
	if at >= r.size {
		return 0
	}
	if len(s.items) >= r.size {
		bytes -= s.items[r.size-1].Bytes()
		s.items = s.items[:r.size-1]
	}
	s.items = slices.Insert(s.items, at, candidate)
	return bytes + candidate.Bytes()
}

// elements returns the values that collect must see for a row in which the property is v.
func (r *reducer) elements(v expr.Value) []expr.Value {
	switch {
	case v.Kind == expr.Null:
	case r.kind == reduceList && v.Kind == expr.List:
		return v.List
	case r.kind == reduceList || r.kind == reduceDistinct:
		return []expr.Value{v}
	case r.kind == reduceQuantile:
		if f, ok := v.Float(); ok {
			return []expr.Value{expr.NumberValue(f)}
		}
	}
	return nil
}

// collect receives the distinct elements of a complete group in ascending order, and returns the
// change in the memory of s.
func (r *reducer) collect(s *state, element expr.Value, occurrences float64) (bytes int) {
	switch r.kind {
	case reduceDistinct:
		s.n++
	case reduceList:
		s.items = append(s.items, element)
		return element.Bytes()
	case reduceQuantile:
		if s.y < max(1, math.Ceil(r.quantile*s.n)) { // the nearest-rank method
			s.x = element.Num
		}
		s.y += occurrences
	}
	return 0
}

func (r *reducer) result(s state) expr.Value {
	switch r.kind {
	case reduceCount, reduceDistinct:
		return expr.NumberValue(s.n)
	case reduceList:
		return expr.ListValue(s.items)
	case reduceFirst, reduceSample:
		values := make([]expr.Value, len(s.items))
		for i, c := range s.items {
			values[i] = c.List[candidateValue]
		}
		if r.kind == reduceFirst {
			return itemsOrNull(expr.ListValue(values))[0]
		}
		return expr.ListValue(values)
	case reduceDeviation:
		return expr.NumberValue(math.Sqrt(s.y / max(1, s.n-1)))
	case reduceAverage:
		return expr.NumberValue(s.x / s.n)
	}
	switch {
	case s.n > 0:
		return expr.NumberValue(s.x)
	case r.kind == reduceMin:
		return expr.NumberValue(math.Inf(1))
	case r.kind == reduceMax:
		return expr.NumberValue(math.Inf(-1))
	}
	return expr.NumberValue(math.NaN())
}
