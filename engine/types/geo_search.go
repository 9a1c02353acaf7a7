package types

import (
	"bytes"
	"cmp"
	"slices"
)

// GeoPoint is a member found by a geospatial search. Place is its location.
type GeoPoint struct {
	Member   []byte
	Score    float64
	Place    Location
	Distance float64 // from the shape's center, in metres
}

// Within returns the members inside shape, in the order in which Redis finds them. If limit is not
// 0, it returns at most limit members.
func (z *ZSet) Within(shape *GeoShape, limit int64) (points []GeoPoint, err error) {
	more := func() bool { return limit == 0 || int64(len(points)) < limit }
	for _, r := range shape.Ranges() {
		if !more() {
			break
		}
		err := z.Walk(z.ByScore(r), false, 0, -1, func(e Scored) bool {
			if p, ok := shape.point(e); ok {
				if z.txn.Charge(len(p.Member)+2*ElementOverhead) != nil {
					return false
				}
				p.Member = bytes.Clone(p.Member)
				points = append(points, p)
			}
			return more()
		})
		if err = cmp.Or(err, z.txn.Err()); err != nil {
			return nil, err
		}
	}
	return points, nil
}

// EachWithin calls fn once for each member inside shape, until fn returns an error. fn may write.
func (z *ZSet) EachWithin(shape *GeoShape, fn func(GeoPoint) error) error {
	ranges := shape.Ranges()
	for i, r := range ranges {
		if slices.Contains(ranges[:i], r) {
			continue
		}
		err := z.Each(z.ByScore(r), false, 0, -1, func(e Scored) error {
			if p, ok := shape.point(e); ok {
				return fn(p)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// point decodes an element's location and reports whether it is inside the shape.
func (s *GeoShape) point(e Scored) (GeoPoint, bool) {
	location := LocationOf(e.Score)
	metres, ok := s.Distance(location)
	return GeoPoint{Member: e.Member, Score: e.Score, Place: location, Distance: metres}, ok
}

// SortByDistance moves the n nearest (or farthest) points to the front, in order of distance. It
// orders ties as Redis does.
func SortByDistance(points []GeoPoint, n int, farthest bool) {
	compare := func(a, b *GeoPoint) int { return cmp.Compare(a.Distance, b.Distance) }
	if farthest {
		compare = func(a, b *GeoPoint) int { return cmp.Compare(b.Distance, a.Distance) }
	}
	if n == len(points) {
		slices.SortStableFunc(points, func(a, b GeoPoint) int { return compare(&a, &b) })
		return
	}
	partialSort(points, 0, n-1, compare)
}

// Distinct removes duplicate members from points; see GeoShape.Ranges.
func Distinct(points []GeoPoint) []GeoPoint {
	seen := make(map[string]struct{}, len(points))
	return slices.DeleteFunc(points, func(p GeoPoint) bool {
		before := len(seen)
		seen[string(p.Member)] = struct{}{}
		return len(seen) == before
	})
}

// partialSort moves the elements that belong at indexes first through last to their sorted
// positions. It orders equal elements as Redis's pqsort does.
func partialSort[T any](a []T, first, last int, compare func(a, b *T) int) {
	for len(a) >= 7 {
		less, greater := partition(a, compare)
		if less > 1 && first < less && last >= 0 {
			partialSort(a[:less], first, last, compare)
		}
		rest := len(a) - greater
		if greater <= 1 || first >= len(a) || last < rest {
			return
		}
		a, first, last = a[rest:], first-rest, last-rest
	}
	for i := 1; i < len(a); i++ {
		for j := i; j > 0 && compare(&a[j-1], &a[j]) > 0; j-- {
			a[j-1], a[j] = a[j], a[j-1]
		}
	}
}

// partition moves the elements less than a pivot to the front and those greater to the end, and
// returns the size of each part (Bentley and McIlroy, "Engineering a Sort Function").
func partition[T any](a []T, compare func(a, b *T) int) (less, greater int) {
	swap := func(i, j int) { a[i], a[j] = a[j], a[i] }
	n := len(a)
	swap(0, median(a, compare))
	equalLow, low, high, equalHigh := 1, 1, n-1, n-1
	for {
		for ; low <= high; low++ {
			c := compare(&a[low], &a[0])
			if c > 0 {
				break
			}
			if c == 0 {
				swap(equalLow, low)
				equalLow++
			}
		}
		for ; low <= high; high-- {
			c := compare(&a[high], &a[0])
			if c < 0 {
				break
			}
			if c == 0 {
				swap(high, equalHigh)
				equalHigh--
			}
		}
		if low > high {
			break
		}
		swap(low, high)
		low++
		high--
	}
	swapRun := func(i, j, n int) {
		for k := range n {
			swap(i+k, j+k)
		}
	}
	r := min(equalLow, low-equalLow)
	swapRun(0, low-r, r)
	r = min(equalHigh-high, n-1-equalHigh)
	swapRun(low, n-r, r)
	return low - equalLow, equalHigh - high
}

// median returns the index of an approximate median of a, which must have at least seven elements.
func median[T any](a []T, compare func(a, b *T) int) int {
	n := len(a)
	of3 := func(i, j, k int) int {
		if compare(&a[i], &a[j]) < 0 {
			switch {
			case compare(&a[j], &a[k]) < 0:
				return j
			case compare(&a[i], &a[k]) < 0:
				return k
			}
			return i
		}
		switch {
		case compare(&a[j], &a[k]) > 0:
			return j
		case compare(&a[i], &a[k]) < 0:
			return i
		}
		return k
	}
	low, middle, high := 0, n/2, n-1
	if n == 7 {
		return middle
	}
	if n > 40 {
		d := n / 8
		low = of3(low, low+d, low+2*d)
		middle = of3(middle-d, middle, middle+d)
		high = of3(high-2*d, high-d, high)
	}
	return of3(low, middle, high)
}
