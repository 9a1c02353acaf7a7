package subtree

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/lsm"
)

// A collection that is too large to be resident is iterated in Pebble, which steps over tombstones
// one by one until a compaction removes them. Every read of a queue with one old element left would
// step over all elements ever popped. To avoid that, an iteration that finds a long run of deleted
// sub-keys records it as a gap in the id's trees, and later iterations seek past it.
//
// A gap describes Pebble only: every sub-key that Pebble has in that range is shadowed by a
// deletion. A new write within a gap is found in the trees, and the gap is removed when that write
// is drained. Gaps therefore add no cost to writes.

// gap is the immutable range of stored keys [from, to).
type gap struct {
	from, to []byte
	steps    int // approximate number of steps saved by skipping the gap
}

const (
	// MinGapSteps is the minimum number of consecutive versions of deleted sub-keys that form a
	// gap.
	MinGapSteps = 32
	// maxGaps limits the gaps per id; those that save the most steps are kept. maxGapKey limits the
	// length of their bounds.
	maxGaps   = 16
	maxGapKey = 1 << 10
	gapBytes  = 64
)

// holds reports whether one of an id's trees has a sub-key within the gap.
func (g *gap) holds(tree *btree.Tree) bool {
	c := tree.Cursor()
	if !c.SeekGE(g.from[SubPrefixLen:]) {
		return false
	}
	return !bytes.HasPrefix(g.to, g.from[:SubPrefixLen]) || bytes.Compare(c.Key(), g.to[SubPrefixLen:]) < 0
}

// withGap returns a new sorted list in which g is merged with the gaps that it overlaps or adjoins.
func withGap(gaps []gap, g gap) []gap {
	list := make([]gap, 0, len(gaps)+1)
	for _, other := range gaps {
		if bytes.Compare(other.to, g.from) < 0 || bytes.Compare(g.to, other.from) < 0 {
			list = append(list, other)
			continue
		}
		g.steps += other.steps
		if bytes.Compare(other.from, g.from) < 0 {
			g.from = other.from
		}
		if bytes.Compare(other.to, g.to) > 0 {
			g.to = other.to
		}
	}
	list = append(list, g)
	if len(list) > maxGaps {
		slices.SortFunc(list, func(a, b gap) int { return cmp.Compare(b.steps, a.steps) })
		list = list[:maxGaps]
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

// AddGaps records the gaps that an iteration has found. The slot's lock must have been held since
// the iteration started, and the publish lock must be held. See Trim for clean.
func (t *Set) AddGaps(w *Iter, clean func(*Trees) bool) {
	v, walked := w.ValueID, &w.skipper.Layers
	x := t.of(v)
	if x == nil {
		// Evict here, because the next drain may be far off. The caller is waiting, so try only a
		// few trees.
		const few = 16
		if t.Trim(few, clean); t.OverBudget() {
			return
		}
		x = t.add(v, false)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	// A tree that was drained in the meantime may have added sub-keys to Pebble that the iteration
	// did not see there.
	saved := func(tree *btree.Tree) bool { return tree.Len() > 0 && tree != x.live && tree != x.oldLive }
	if x.resident || saved(walked.live) || saved(walked.oldLive) {
		return
	}
	for _, g := range w.skipper.found {
		x.gaps = withGap(x.gaps, g)
	}
	t.bytes.Add(x.resize())
}

// closeGaps removes the gaps into which the drainer has written.
func (x *Trees) closeGaps() {
	if len(x.gaps) > 0 {
		x.gaps = slices.DeleteFunc(slices.Clone(x.gaps), func(g gap) bool { return g.holds(x.oldLive) })
	}
}

// gapSkipper positions the Pebble iterator of an Iter. It bounds the iterator at the next gap, so
// that Pebble stops there, and then repositions it past the gap. It also detects new gaps.
type gapSkipper struct {
	lower, upper []byte // bounds of the iteration
	reverse      bool
	Layers              // at the start of the iteration
	beyond       []byte // far end of the gap that bounds the iterator, or nil
	// Pebble has returned no live sub-key at or after since (before it, in reverse). steps is the
	// iterator's step count at that position.
	since []byte
	steps int
	found []gap
}

// begin moves to the first key in iteration order.
func (l *gapSkipper) begin(it *lsm.Iter) bool {
	start := l.lower
	if l.reverse {
		start = l.upper
	}
	l.since, l.steps = bytes.Clone(start), it.Steps()
	return l.seek(it, start)
}

// seek moves to the first key at or after key or, in reverse, to the last key before it.
func (l *gapSkipper) seek(it *lsm.Iter, key []byte) bool {
	for {
		from, to := l.nextSpan(key)
		if bytes.Compare(from, to) >= 0 {
			return false
		}
		if it.Seek(from, to, l.reverse) {
			return true
		}
		if key = l.beyond; key == nil || it.Error() != nil {
			return false
		}
	}
}

// nextSpan returns the range from key to the next gap, in iteration order.
func (l *gapSkipper) nextSpan(key []byte) (from, to []byte) {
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

// step advances past the current key. hidden specifies whether a committed deletion shadows that
// key.
func (l *gapSkipper) step(it *lsm.Iter, hidden bool) bool {
	if !hidden {
		l.endRun(it, true)
		if l.since = append(l.since[:0], it.Key()...); !l.reverse {
			l.since = append(l.since, 0)
		}
	}
	if it.Next() {
		return true
	}
	return l.beyond != nil && it.Error() == nil && l.seek(it, l.beyond)
}

// endRun ends the current run of deleted sub-keys, and records it as a gap if it is long enough.
// The run ends at the iterator's key if valid is true, and at the iteration's bound otherwise.
func (l *gapSkipper) endRun(it *lsm.Iter, valid bool) {
	before := l.steps
	if l.steps = it.Steps(); l.steps-before < MinGapSteps {
		return
	}
	g := gap{from: l.since, to: l.upper, steps: l.steps - before}
	switch {
	case l.reverse && valid:
		g.from, g.to = append(slices.Clip(it.Key()), 0), l.since
	case l.reverse:
		g.from, g.to = l.lower, l.since
	case valid:
		g.to = it.Key()
	}
	if len(g.from) <= maxGapKey && len(g.to) <= maxGapKey && bytes.Compare(g.from, g.to) < 0 {
		l.found = withGap(l.found, gap{bytes.Clone(g.from), bytes.Clone(g.to), g.steps})
	}
}
