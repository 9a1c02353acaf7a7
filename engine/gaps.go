package engine

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/btree"
)

// A collection that is too large to be whole in memory is walked in Pebble, which passes what was
// deleted one by one until a compaction has removed it. A queue with one old element left would
// thus pass all that was ever taken out, at each look. So a walk that has passed many deleted
// sub-keys in a row leaves a gap with the id's trees, and later walks leap over the gap.
//
// A gap speaks of Pebble alone: each sub-key that Pebble has there is hidden by a deletion. What is
// written into a gap is found in the trees, and ends the gap when the drainer has saved it. So
// writes pay nothing for gaps.

// gap are the stored keys from one (inclusive) to another (exclusive). It never changes.
type gap struct {
	from, to []byte
	passed   int // about how many steps a leap saves
}

const (
	// gapFrom is how many versions of deleted sub-keys in a row make a gap.
	gapFrom = 32
	// mostGaps are kept for an id, those that save most; mostGapKey bounds their keys.
	mostGaps   = 16
	mostGapKey = 1 << 10
	gapBytes   = 64
)

// holds reports whether a tree of an id has a sub-key within the gap.
func (g *gap) holds(tree *btree.Tree) bool {
	c := tree.Cursor()
	if !c.SeekGE(g.from[subPrefix:]) {
		return false
	}
	return !bytes.HasPrefix(g.to, g.from[:subPrefix]) || bytes.Compare(c.Key(), g.to[subPrefix:]) < 0
}

// withGap returns a new list, in order, in which g is joined with the gaps that it touches.
func withGap(gaps []gap, g gap) []gap {
	list := make([]gap, 0, len(gaps)+1)
	for _, other := range gaps {
		if bytes.Compare(other.to, g.from) < 0 || bytes.Compare(g.to, other.from) < 0 {
			list = append(list, other)
			continue
		}
		g.passed += other.passed
		if bytes.Compare(other.from, g.from) < 0 {
			g.from = other.from
		}
		if bytes.Compare(other.to, g.to) > 0 {
			g.to = other.to
		}
	}
	list = append(list, g)
	if len(list) > mostGaps {
		slices.SortFunc(list, func(a, b gap) int { return cmp.Compare(b.passed, a.passed) })
		list = list[:mostGaps]
	}
	slices.SortFunc(list, func(a, b gap) int { return bytes.Compare(a.from, b.from) })
	return list
}

func gapsBytes(gaps []gap) (n int64) {
	for _, g := range gaps {
		n += int64(gapBytes + len(g.from) + len(g.to))
	}
	return n
}

// noteGaps keeps the gaps that a walk over some layers has found. Under the slot's lock, which the
// walk has held all the time.
func (s *Store) noteGaps(v valueID, walked *layers, found []gap) {
	s.commitMu.Lock()
	defer s.commitMu.Unlock()
	t := &s.records.trees
	x := t.of(v)
	if x == nil {
		// There may be no drain for long that would make room. The caller waits, so few are tried.
		const few = 16
		if t.trim(few, s.records.clean); t.bytes.Load() > t.limit {
			return
		}
		x = t.add(v, false)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	// A tree that was saved meanwhile may have brought Pebble sub-keys that the walk did not meet
	// there.
	saved := func(tree *btree.Tree) bool { return tree.Len() > 0 && tree != x.live && tree != x.oldLive }
	if x.whole || saved(walked.live) || saved(walked.oldLive) {
		return
	}
	for _, g := range found {
		x.gaps = withGap(x.gaps, g)
	}
	t.bytes.Add(x.resize())
}

// closeGaps forgets the gaps into which the drainer has written.
func (x *idTrees) closeGaps() {
	if len(x.gaps) > 0 {
		x.gaps = slices.DeleteFunc(slices.Clone(x.gaps), func(g gap) bool { return g.holds(x.oldLive) })
	}
}

// leaper moves a walk's iterator of Pebble. It bounds the iterator by the next gap, so that Pebble
// stops there, and sets it anew behind the gap. It also finds new gaps.
type leaper struct {
	lower, upper []byte // of the walk
	reverse      bool
	layers              // with which the walk began
	beyond       []byte // the far side of the gap that bounds the iterator, nil if none does
	// No sub-key that lives in Pebble was met from since on (up to since in reverse); steps were
	// the iterator's then.
	since []byte
	steps int
	found []gap
}

// begin goes to the first key in the direction of the walk.
func (l *leaper) begin(it *pebble.Iterator) bool {
	start := l.lower
	if l.reverse {
		start = l.upper
	}
	l.since, l.steps = bytes.Clone(start), steps(it)
	return l.seek(it, start)
}

// seek goes to the first key from one on, or in reverse to the last one before it.
func (l *leaper) seek(it *pebble.Iterator, key []byte) bool {
	for {
		from, to := l.stretch(key)
		if bytes.Compare(from, to) >= 0 {
			return false
		}
		if it.SetBounds(from, to); l.reverse && it.Last() || !l.reverse && it.First() {
			return true
		}
		if key = l.beyond; key == nil || it.Error() != nil {
			return false
		}
	}
}

// stretch returns the keys from one on, in the direction of the walk, up to the next gap.
func (l *leaper) stretch(key []byte) (from, to []byte) {
	l.beyond = nil
	if l.reverse {
		for _, g := range slices.Backward(l.gaps) {
			switch {
			case bytes.Compare(g.from, key) >= 0:
			case bytes.Compare(g.to, key) >= 0:
				key = g.from
			case bytes.Compare(g.to, l.lower) > 0:
				l.beyond = g.from
				return g.to, key
			}
		}
		return l.lower, key
	}
	for _, g := range l.gaps {
		switch {
		case bytes.Compare(g.to, key) <= 0:
		case bytes.Compare(g.from, key) <= 0:
			key = g.to
		case bytes.Compare(g.from, l.upper) < 0:
			l.beyond = g.to
			return key, g.from
		}
	}
	return key, l.upper
}

// step leaves a key, which a committed deletion hides or not.
func (l *leaper) step(it *pebble.Iterator, hidden bool) bool {
	if !hidden {
		l.endRun(it, true)
		if l.since = append(l.since[:0], it.Key()...); !l.reverse {
			l.since = append(l.since, 0)
		}
	}
	if l.reverse && it.Prev() || !l.reverse && it.Next() {
		return true
	}
	return l.beyond != nil && it.Error() == nil && l.seek(it, l.beyond)
}

// endRun ends a run of deleted sub-keys before the key at which the iterator stands, or if it
// stands at none, at the end of the walk.
func (l *leaper) endRun(it *pebble.Iterator, stands bool) {
	before := l.steps
	if l.steps = steps(it); l.steps-before < gapFrom {
		return
	}
	g := gap{from: l.since, to: l.upper, passed: l.steps - before}
	switch {
	case l.reverse && stands:
		g.from, g.to = append(slices.Clip(it.Key()), 0), l.since
	case l.reverse:
		g.from, g.to = l.lower, l.since
	case stands:
		g.to = it.Key()
	}
	if len(g.from) <= mostGapKey && len(g.to) <= mostGapKey && bytes.Compare(g.from, g.to) < 0 {
		l.found = withGap(l.found, gap{bytes.Clone(g.from), bytes.Clone(g.to), g.passed})
	}
}
