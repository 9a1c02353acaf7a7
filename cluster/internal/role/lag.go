package role

import (
	"slices"
	"sort"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// lagTracker measures, for one term, the age of the oldest write that each replica lacks. It reads
// no clock and does no I/O. Times are in milliseconds, and count only while the primary serves.
//
// The validity period has three parts. A write may age for two thirds of it in the term that
// accepted it. The next primary does not know that age, and allows another quarter. The rest is for
// the grant that removes the replica from the in-sync set.
type lagTracker struct {
	term
	now int64
	// samples covers the log after minOffset, oldest first. Earlier writes must not be lost.
	samples   []sample
	minOffset uint64
	// assumed holds the offset that each member is known to have whenever it is a candidate.
	assumed map[slotmap.NodeID]uint64
}

// sample states that the log between the previous sample and end was written after at.
type sample struct {
	end uint64
	at  int64
}

// lagResolution is the number of samples per validity period.
const lagResolution = 48

func newLagTracker(t term, members []slotmap.NodeID) *lagTracker {
	l := &lagTracker{term: t, assumed: make(map[slotmap.NodeID]uint64)}
	for _, id := range members {
		l.assumed[id] = 0
	}
	for _, id := range t.complete {
		l.assumed[id] = t.base
	}
	return l
}

// advance records the end of the log after the primary has served for another period.
func (l *lagTracker) advance(served, validity int64, end uint64, members []slotmap.NodeID) {
	switch last := len(l.samples) - 1; {
	case end <= l.end():
	case last >= 0 && l.now-l.samples[last].at < validity/lagResolution:
		l.samples[last].end = end
	default:
		l.samples = append(l.samples, sample{end, l.now})
	}
	l.now += served
	for len(l.samples) > 0 && l.now-l.samples[0].at >= validity*2/3 {
		l.minOffset, l.samples = l.samples[0].end, l.samples[1:]
	}
	for _, id := range members {
		if _, ok := l.assumed[id]; !ok { // a new member is a candidate only after its first sync
			l.assumed[id] = end
		}
	}
}

func (l *lagTracker) end() uint64 {
	if len(l.samples) > 0 {
		return l.samples[len(l.samples)-1].end
	}
	return max(l.start, l.minOffset)
}

// position is the primary's knowledge of a replica's log.
type position struct {
	// acked is the last offset that it has acknowledged to this primary, or 0. gossiped is a few
	// seconds old, and may belong to another history.
	acked, gossiped uint64
	down            bool
}

// lag classifies the age of the oldest write that a replica lacks.
type lag uint8

const (
	// lagSmall allows a replica to rejoin the in-sync set.
	lagSmall lag = iota
	// lagLarge allows it to stay. The gap between the two keeps the set from flapping.
	lagLarge
	lagExcessive
)

func (l *lagTracker) lagOf(id slotmap.NodeID, p position, validity int64) lag {
	off := max(p.acked, l.assumed[id])
	if p.acked > 0 && slices.Contains(l.complete, id) { // it may have been restored from a snapshot
		off = p.acked
	}
	switch {
	case off < l.minOffset:
		return lagExcessive
	case off < l.base:
		return l.inheritedLag(p, validity)
	}
	i := sort.Search(len(l.samples), func(i int) bool { return l.samples[i].end > off })
	if i < len(l.samples) && l.now-l.samples[i].at >= validity/3 {
		return lagLarge
	}
	return lagSmall
}

// inheritedLag is lagOf for a replica that may lack writes of earlier terms. A series of short
// terms must not renew its allowance.
func (l *lagTracker) inheritedLag(p position, validity int64) lag {
	switch {
	case p.acked == 0 && l.end() == l.start: // nothing shows that it lacks a write
	case p.down, max(p.acked, p.gossiped) < l.previous, l.now >= validity/4:
		return lagExcessive
	}
	return lagLarge
}
