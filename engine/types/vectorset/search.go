package vectorset

import (
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"errors"
	"math"
	"math/bits"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/vector"
)

const (
	// A set within both limits is searched in a cached copy.
	maxCopyElements = 4096
	maxCopyBytes    = 8 << 20
	// maxResultBytes bounds the memory of a search's matches.
	maxResultBytes = 64 << 20
	// entryOverhead approximates the size of a Match, or of an entry in a copy, without its bytes.
	entryOverhead = 104
)

// ErrLargeResult means that the matches of a search need too much memory.
var ErrLargeResult = errors.New("the result exceeds 64 MiB: use a smaller COUNT")

// Query describes a search for the nearest elements.
type Query struct {
	// Target is the result of Quantize or Get.
	Target Element
	// Count is the maximum number of matches. It must be positive.
	Count int64
	// Epsilon is the maximum difference between a match's score and 1.
	Epsilon float64
	// Accept, if set, selects the elements that may match.
	Accept func(name, attributes []byte) bool
	// WithAttributes fills in Match.Attributes.
	WithAttributes bool
	// Exact compares the target with every element, even if the set has an index.
	Exact bool
	// EF scales the part of the index that is searched. 0 means DefaultEF.
	EF int64
	// FilterEF, if positive, limits the effort of a search with Accept in the index, which may then
	// return fewer than Count matches although more exist.
	FilterEF int64
}

// Match is a result of a search.
type Match struct {
	Name, Attributes []byte
	distance         float32 // from 0 to 2
}

// Score returns the similarity: 1 for the same direction, and 0 for the opposite one.
func (m *Match) Score() float64 { return 1 - float64(m.distance)/2 }

func (m *Match) size() int { return entryOverhead + len(m.Name) + len(m.Attributes) }

func compareMatches(a, b Match) int {
	return cmp.Or(cmp.Compare(a.distance, b.distance), bytes.Compare(a.Name, b.Name))
}

// matches is a heap whose root is the worst match.
type matches []Match

func (h *matches) Len() int           { return len(*h) }
func (h *matches) Less(i, j int) bool { return compareMatches((*h)[i], (*h)[j]) > 0 }
func (h *matches) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *matches) Push(any)           { panic("unused") }
func (h *matches) Pop() any           { panic("unused") }

// Search returns the nearest elements, by distance and name. The result is exact for a set of
// up to 4,096 elements. Otherwise it can miss elements, but its scores are exact.
func (s *Set) Search(q Query) (_ []Match, err error) {
	best := &collector{Query: q, distance: s.distanceTo(q.Target), txn: s.txn}
	indexed := s.root != 0 && s.header.Count > maxCopyElements && !q.Exact
	if indexed {
		if indexed, err = s.searchIndex(best); err != nil {
			return nil, err
		}
	}
	offer := func(name []byte, e Element) bool {
		best.offer(name, e)
		return !best.overflows()
	}
	switch {
	case !indexed:
		best.matches, best.size = nil, 0
		err = s.scan(offer)
	case s.building && !best.overflows():
		var cursor []byte
		if cursor, err = s.cursor(); err == nil {
			err = s.eachFrom(cursor, offer)
		}
	}
	if best.err != nil {
		return nil, best.err
	}
	if best.overflows() {
		return nil, ErrLargeResult
	}
	slices.SortFunc(best.matches, compareMatches)
	return best.matches, err
}

// collector keeps the best matches of a query.
type collector struct {
	Query
	distance func(Element) float32
	matches  matches // a heap once it is full
	size     int

	txn     *engine.Txn
	charged int   // the greatest size charged so far
	err     error // from charging memory
}

func (c *collector) full() bool      { return int64(len(c.matches)) == c.Count }
func (c *collector) overflows() bool { return c.size > maxResultBytes || c.err != nil }

// limit returns the greatest distance that another match can have.
func (c *collector) limit() float64 {
	switch {
	case c.full():
		return float64(c.matches[0].distance)
	case c.Epsilon >= 1:
		return math.Inf(1) // estimates can exceed 2
	}
	return 2 * c.Epsilon
}

// offer considers an element as a match.
func (c *collector) offer(name []byte, e Element) {
	m, full := Match{Name: name, distance: c.distance(e)}, c.full()
	if float64(m.distance) > c.limit() || full && compareMatches(m, c.matches[0]) > 0 {
		return
	}
	if c.Accept != nil && !c.Accept(name, e.Attributes) {
		return
	}
	if m.Name = bytes.Clone(name); c.WithAttributes {
		m.Attributes = bytes.Clone(e.Attributes)
	}
	if c.size += m.size(); full {
		c.size -= c.matches[0].size()
		c.matches[0] = m
		heap.Fix(&c.matches, 0)
	} else if c.matches = append(c.matches, m); c.full() {
		heap.Init(&c.matches)
	}
	if c.size > c.charged {
		c.err, c.charged = c.txn.Charge(c.size-c.charged), c.size
	}
}

// distanceTo returns a function that computes the cosine distance of an element from the target.
func (c *Config) distanceTo(target Element) func(Element) float32 {
	switch c.Quantization {
	case Int8:
		q := make([]int16, c.Dim)
		for i, x := range target.Vector {
			q[i] = int16(int8(x))
		}
		return func(e Element) float32 {
			scale := (target.Range / maxInt8) * (e.Range / maxInt8)
			return clampDistance(1 - float32(float32(vector.DotInt8(q, e.Vector))*scale))
		}
	case Binary:
		return func(e Element) float32 {
			differing := 0
			for i := 0; i < len(e.Vector); i += 8 {
				differing += bits.OnesCount64(binary.LittleEndian.Uint64(e.Vector[i:]) ^ binary.LittleEndian.Uint64(target.Vector[i:]))
			}
			return clampDistance(float32(differing) * 2 / float32(c.Dim))
		}
	default:
		q, v := make([]float32, c.Dim), make([]float32, c.Dim)
		for i := range q {
			q[i] = floatAt(target.Vector, i)
		}
		return func(e Element) float32 {
			for i := range v {
				v[i] = floatAt(e.Vector, i)
			}
			return clampDistance(vector.Distance(vector.IP, q, v))
		}
	}
}

// clampDistance corrects rounding errors. It also maps NaN to 2, which can occur only for a
// restored vector whose length is not 1.
func clampDistance(d float32) float32 {
	if d <= 2 {
		return max(d, 0)
	}
	return 2
}

// cachedCopy holds the elements of a small set in order. It is immutable. An empty one is invalid.
type cachedCopy []cachedElement

type cachedElement struct {
	name []byte
	Element
}

// scan is like Each, but reads a small set from a cached copy, which it creates if necessary.
func (s *Set) scan(fn func(name []byte, e Element) bool) error {
	if !s.Exists() || s.header.Count > maxCopyElements || s.header.Bytes > maxCopyBytes {
		return s.Each(fn)
	}
	elements, _ := s.txn.Derived(s.key.Slot, s.header.ID).(cachedCopy)
	if len(elements) == 0 {
		if !s.txn.TryCharge(int(s.header.Bytes) + int(s.header.Count)*entryOverhead) {
			return s.Each(fn)
		}
		elements = make(cachedCopy, 0, s.header.Count)
		buf := make([]byte, 0, s.header.Bytes) // holds all elements without growing
		keep := func(p []byte) []byte {
			buf = append(buf, p...)
			return buf[len(buf)-len(p):]
		}
		err := s.Each(func(name []byte, e Element) bool {
			elements = append(elements, cachedElement{keep(name), Element{Range: e.Range, Vector: keep(e.Vector), Attributes: keep(e.Attributes)}})
			return true
		})
		if err != nil {
			return err
		}
		s.txn.SetDerived(s.key.Slot, s.header.ID, elements, cap(buf)+len(elements)*entryOverhead)
	}
	for i := 0; i < len(elements) && fn(elements[i].name, elements[i].Element); i++ {
	}
	return nil
}

func (s *Set) dropCopy() {
	if elements, _ := s.txn.Derived(s.key.Slot, s.header.ID).(cachedCopy); len(elements) > 0 {
		s.txn.SetDerived(s.key.Slot, s.header.ID, cachedCopy(nil), entryOverhead)
	}
}
