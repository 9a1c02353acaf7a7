// Package draw picks uniformly random elements from a collection that is ordered by a 32-bit hash
// and has no index by rank. A collection that is in memory offers a shortcut, Sampler.Pick.
//
// Taking the successor of a random hash would favor the elements that follow large gaps. Instead,
// the hash space is divided into cells of about cellLoad elements, each with the same capacity of
// tickets. A probe picks a ticket, and reads its cell. Ticket i belongs to the cell's element i; if
// there is none, the probe is repeated. Every element has one ticket, so a draw is exactly uniform
// as long as no cell holds more than its capacity. It takes two probes on average.
//
// Cells have equal widths until probes show that the hashes are uneven, as they are after deletions
// in scan order. A survey then builds a profile with narrower cells in the dense ranges. Profiles
// hold no elements, and probes detect the outdated ones, so writes never update them.
package draw

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/cairndb/cairn/engine/internal/storeerr"
)

const (
	// Hashes is the exclusive upper bound of a hash.
	Hashes = uint64(1) << 32
	// HashLen is the length of a hash in a key.
	HashLen = 4

	// cellLoad is the mean number of elements in a cell. With even hashes, one cell in 7,000
	// exceeds minCapacity, and one in 30 billion exceeds maxCapacity.
	cellLoad    = 16
	minCapacity = 32
	maxCapacity = 48

	// drawCost is the number of elements that can be scanned in the time of one draw by probes.
	drawCost = 64
	// maxSurveys limits the surveys of one draw, which then scans the collection.
	maxSurveys = 8
)

// ErrShort is returned if a collection has fewer elements than Sampler.Count.
var ErrShort = fmt.Errorf("%w: a collection has fewer elements than its count", storeerr.ErrCorrupt)

// Rand draws from the runtime's generator. It is safe for concurrent use.
var Rand = rand.New(runtimeSource{})

type runtimeSource struct{}

func (runtimeSource) Uint64() uint64 { return rand.Uint64() }

// Sampler draws from one collection.
type Sampler struct {
	// Count is the number of elements, which must be positive.
	Count int64
	// Walk calls fn for the elements with a hash in [from, to), in hash order, until fn returns
	// false. A name is valid during the call.
	Walk func(from, to uint64, fn func(hash uint32, name []byte) bool) error
	// Pick, if not nil, is a shortcut for the elements of Walk. It returns a uniformly random one,
	// or nil. Whether it returns nil must not depend on the element. A name is valid until the next
	// call.
	Pick func() (name []byte, err error)
	// Uneven is set if the hashes are likely to be uneven, so that a survey precedes the first draw.
	Uneven bool
	// ID identifies the collection among Profiles.
	ID       ID
	Profiles *Profiles
	Rand     *rand.Rand

	name []byte // result of One
}

// Sample calls emit for n random elements in random order, until emit returns false. If distinct is
// set, none repeats, n must not exceed Count, and emit may change the collection. emit is never
// called during a walk. The memory for the chosen names is charged to m.
func (s *Sampler) Sample(m Meter, n int64, distinct bool, emit func(name []byte) bool) error {
	byProbes := n < s.Count/drawCost
	if n <= 1 || byProbes && !distinct {
		for ; n > 0; n-- {
			if name, err := s.One(); err != nil || !emit(name) {
				return err
			}
		}
		return nil
	}
	deck := Deck{Meter: m, Rand: s.Rand}
	var err error
	switch {
	case byProbes:
		err = s.probeDistinct(&deck, n)
	case distinct:
		err = s.scanDistinct(&deck, n)
	case n < s.Count:
		err = s.scanRepeated(&deck, n)
	default:
		if err = s.scanDistinct(&deck, s.Count); err == nil {
			for n > 0 && emit(deck.random()) {
				n--
			}
		}
		return err
	}
	if err == nil {
		deck.Deal(emit)
	}
	return err
}

// probeDistinct adds n distinct elements to d, one draw at a time.
func (s *Sampler) probeDistinct(d *Deck, n int64) error {
	const entryBytes = 48 // of the map, without the name
	seen := map[string]bool{}
	for repeats := int64(0); int64(len(seen)) < n; {
		name, err := s.One()
		if err != nil {
			return err
		}
		if seen[string(name)] {
			// A draw repeats with a probability below 1/drawCost, unless Count is wrong.
			if repeats++; repeats > n+drawCost {
				return ErrShort
			}
			continue
		}
		if err := d.Meter.Charge(len(name) + entryBytes); err != nil {
			return err
		}
		seen[string(name)] = true
		if !d.Add(name) {
			return d.Err
		}
	}
	return nil
}

// scanDistinct adds n distinct elements to d in a single scan (Knuth, The Art of Computer
// Programming 3.4.2, algorithm S).
func (s *Sampler) scanDistinct(d *Deck, n int64) error {
	left := s.Count
	err := s.Walk(0, Hashes, func(_ uint32, name []byte) bool {
		if s.Rand.Int64N(left) < n && d.Add(name) {
			n--
		}
		left--
		return n > 0 && d.Err == nil
	})
	return scanError(err, d, n > 0)
}

// scanRepeated adds n elements, which may repeat, to d in a single scan.
func (s *Sampler) scanRepeated(d *Deck, n int64) error {
	if err := d.Meter.Charge(8 * int(n)); err != nil {
		return err
	}
	ranks := make([]int64, n)
	for i := range ranks {
		ranks[i] = s.Rand.Int64N(s.Count)
	}
	slices.Sort(ranks)
	rank := int64(0)
	err := s.Walk(0, Hashes, func(_ uint32, name []byte) bool {
		for len(ranks) > 0 && ranks[0] == rank && d.Add(name) {
			ranks = ranks[1:]
		}
		rank++
		return len(ranks) > 0 && d.Err == nil
	})
	return scanError(err, d, len(ranks) > 0)
}

// scanError returns the result of a walk that has filled d.
func scanError(walked error, d *Deck, incomplete bool) error {
	switch {
	case walked != nil:
		return walked
	case d.Err == nil && incomplete:
		return ErrShort
	}
	return d.Err
}

// One returns the name of a random element, which is not nil, and is valid until the next draw.
func (s *Sampler) One() ([]byte, error) {
	if s.name == nil {
		s.name = []byte{}
	}
	if s.Pick != nil {
		name, err := s.Pick()
		if err != nil {
			return nil, err
		}
		if name != nil {
			s.name = append(s.name[:0], name...)
			return s.name, nil
		}
	}
	if s.Count <= drawCost {
		return s.byRank()
	}
	p := s.Profiles.get(s.ID)
	for range maxSurveys {
		var last probe
		usable := p.suits(s.Count) && (p.layout != nil || !s.Uneven)
		for misses := 0; usable && !last.crowded && misses < p.maxMisses(s.Count); misses++ {
			c := p.randomCell(s.Count, s.Rand)
			if err := s.read(c, p.capacity, &last); err != nil {
				return nil, err
			}
			switch {
			case last.crowded:
			case last.elements > c.weight*p.capacity: // some had no ticket
				p = s.Profiles.put(s.ID, profile{capacity: (last.elements-1)/c.weight + 1, layout: p.layout})
			case last.hit:
				return s.name, nil
			}
		}
		next, err := s.survey(p, &last)
		if err != nil {
			return nil, err
		}
		p = s.Profiles.put(s.ID, next)
	}
	return s.byRank()
}

// probe is the result of reading a cell.
type probe struct {
	elements    int64
	first, last uint32 // hashes of the elements that were read
	hit         bool   // the ticket has an element, which is in Sampler.name
	crowded     bool   // the cell exceeds maxCapacity, and was not read to its end
}

// read probes a cell for a random one of its tickets.
func (s *Sampler) read(c cell, capacity int64, p *probe) error {
	*p = probe{}
	ticket := s.Rand.Int64N(c.weight * capacity)
	return s.Walk(c.from, c.to, func(hash uint32, name []byte) bool {
		if p.elements == 0 {
			p.first = hash
		}
		if p.elements == ticket {
			s.name, p.hit = append(s.name[:0], name...), true
		}
		p.elements++
		p.last, p.crowded = hash, p.elements > c.weight*maxCapacity
		return !p.crowded
	})
}

// byRank is like One, but scans up to a random rank.
func (s *Sampler) byRank() ([]byte, error) {
	skip := s.Rand.Int64N(s.Count)
	err := s.Walk(0, Hashes, func(_ uint32, name []byte) bool {
		if skip == 0 {
			s.name = append(s.name[:0], name...)
		}
		skip--
		return skip >= 0
	})
	if err == nil && skip >= 0 {
		err = ErrShort
	}
	return s.name, err
}

// Bounds returns the range of the keys "prefix hash(4) name" whose hash is in [from, to). prefix is
// empty, or one byte below 0xFF. upper is nil if the range is unbounded.
func Bounds(prefix []byte, from, to uint64) (lower, upper []byte) {
	size := len(prefix) + HashLen
	buf := make([]byte, 2*size)
	lower = binary.BigEndian.AppendUint32(append(buf[:0:size], prefix...), uint32(from))
	switch upper = buf[size:size]; {
	case to < Hashes:
		return lower, binary.BigEndian.AppendUint32(append(upper, prefix...), uint32(to))
	case len(prefix) > 0:
		return lower, append(upper, prefix[0]+1)
	}
	return lower, nil
}
