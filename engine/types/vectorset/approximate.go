package vectorset

import (
	"cmp"
	"math"

	"github.com/cairndb/cairn/engine/search/vector"
)

// DefaultEF is the Query.EF for which the following values are tuned.
const DefaultEF = 100

const (
	// A search for 10 matches scans at least leafFactor * sqrt(n) leaves, where n is the number of
	// elements.
	leafFactor = 0.12
	// The search continues until it has scanned hitFactor times as many leaves as when it last found
	// a match, up to maxExtension times the minimum.
	hitFactor    = 3
	maxExtension = 6
	// A round ends once missesPerMatch candidates per match have turned out to be too far away.
	missesPerMatch = 8
	// lengthSteps is the error allowed in the length of an Int8 vector, in quantization steps.
	lengthSteps = 1

	// A round scans at most roundLeaves leaves, and stops early at roundBytes of candidates' names.
	roundLeaves = 8
	roundBytes  = 1 << 20
	// readCost is roughly how many elements a scan reads in the time that it takes to look one up.
	readCost = 8
	// readsPerMatch is roughly how many elements a search looks up for each match.
	readsPerMatch = 4
	// A search may read candidatesPerMatch elements for each match before it resorts to a scan.
	candidatesPerMatch = 100
	// readsPerAttempt converts Query.FilterEF to a number of elements. It approximates the number
	// of elements that one step of a graph search would test.
	readsPerAttempt = 8
)

// approximation is a search in the index. In each round it scans the codes of the next leaves, and
// reads the elements that may be nearer than the matches so far.
type approximation struct {
	*probe
	best *collector

	minLeaves, maxMisses int
	budget               int64 // the elements that may still be read
	scanned, lastHit     int   // counts of leaves

	// Codes estimate cosines, but Int8 distances are computed from vectors whose lengths are only
	// approximately 1.
	targetLength, lengthError float64

	queue      queue // refers to candidates
	candidates []candidate
	names      []byte
}

type candidate struct {
	from, to int // in names
	leaf     int // the value of scanned when the candidate was found
	lowest   float64
}

// searchIndex collects matches from the index. It returns false if the set has to be scanned
// instead, because that is cheaper or the filter has rejected too many elements.
func (s *Set) searchIndex(best *collector) (ok bool, err error) {
	elements, count := float64(s.header.Count), float64(max(best.Count, 10))
	effort := float64(cmp.Or(best.EF, DefaultEF)) / DefaultEF
	minLeaves := math.Ceil(leafFactor * math.Sqrt(elements*count/10) * effort)
	if count*readsPerMatch*readCost > elements || minLeaves*maxEntries/2 > elements {
		return false, nil
	}
	v := s.direction(best.Target)
	a := &approximation{
		probe: s.newProbe(v, effort), best: best,
		minLeaves: int(minLeaves), maxMisses: int(missesPerMatch * count * max(effort, 1)),
		budget: int64(max(elements/readCost, candidatesPerMatch*count) * max(effort, 1)),
	}
	if a.targetLength = 1; s.Quantization == Int8 && best.Target.Range > 0 {
		step := float64(best.Target.Range) / maxInt8
		a.targetLength, a.lengthError = vector.Norm(v)*step, lengthSteps*step
	}
	limited := best.Accept != nil && best.FilterEF > 0 && best.FilterEF < a.budget/readsPerAttempt
	if limited {
		a.budget = best.FilterEF * readsPerAttempt
	}
	leaves, err := a.leaves()
	for more := true; more && err == nil && a.budget > 0 && a.remainingLeaves() > 0 && !best.overflows(); {
		if more, err = a.scanLeaves(leaves); err == nil {
			err = a.readCandidates()
		}
	}
	return a.budget > 0 || limited, err
}

// limit returns the greatest cosine distance that another match can have.
func (a *approximation) limit() float64 {
	return 1 - (1-a.best.limit())/a.targetLength + a.lengthError
}

// remainingLeaves returns the current estimate of how many more leaves the search must scan.
func (a *approximation) remainingLeaves() int {
	leaves := hitFactor * a.lastHit
	if a.best.full() && a.best.Accept == nil {
		leaves = min(leaves, maxExtension*a.minLeaves)
	}
	return max(leaves, a.minLeaves) - a.scanned
}

// scanLeaves queues the candidates of a round, and reports whether more leaves may follow.
func (a *approximation) scanLeaves(leaves *level) (more bool, err error) {
	a.queue, a.candidates, a.names = a.queue[:0], a.candidates[:0], a.names[:0]
	// The first rounds are short, because there is no useful distance limit yet.
	for range min(a.remainingLeaves(), roundLeaves, 2+a.scanned) {
		leaf, err := leaves.next()
		if leaf == nil {
			return false, err
		}
		a.scanned++
		err = a.scanNode(leaf, a.limit(), func(name []byte, estimate, margin float64) {
			a.queue.push(ranked{estimate, uint64(len(a.candidates))})
			a.candidates = append(a.candidates, candidate{len(a.names), len(a.names) + len(name), a.scanned, estimate - margin})
			a.names = append(a.names, name...)
		})
		if err != nil || len(a.names) >= roundBytes {
			return true, err
		}
	}
	return true, nil
}

func (a *approximation) readCandidates() error {
	for misses := 0; len(a.queue) > 0 && misses < a.maxMisses && a.budget > 0 && !a.best.overflows(); {
		c := a.candidates[a.queue.pop().ref]
		if c.lowest > a.limit() {
			continue
		}
		name := a.names[c.from:c.to]
		e, err := a.peekElement(name)
		if err != nil {
			return err
		}
		a.budget--
		switch near, accepted := a.best.offer(name, e); {
		case !near:
			misses++
		case accepted || !a.best.full(): // so a selective filter cannot end the search
			a.lastHit = max(a.lastHit, c.leaf)
		}
	}
	return nil
}
