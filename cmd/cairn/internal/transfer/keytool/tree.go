package keytool

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
)

const (
	// replicates is the number of independent parts of a sample.
	replicates = 16
	// certain is the replicate of a slot that is in every sample.
	certain = -1
	// confidence is the 97.5% quantile of Student's t distribution for that many replicates.
	confidence = 2.131

	// maxNodes bounds the memory of a tree.
	maxNodes = 100_000
	// others is the name of the child that stands for all children that have been merged. No
	// segment is empty, because it includes its separator.
	others = ""
)

// weight converts examined keys into an estimate.
type weight struct {
	keys, bytes float64 // of the slot
	expansion   float64 // of a key within its slot
	replicate   int
}

// estimate is an estimated total. All fields are sums, so that prefixes can be merged.
type estimate struct {
	total, persistent float64
	variance          float64              // within the certain slots
	parts             *[replicates]float64 // the share of total from each replicate, or nil
	// missed bounds the amount that was merged into a sibling before the prefix was tracked.
	missed float64
}

func (e *estimate) add(sum, persistent, squares, slotWeight float64, w weight) {
	scale := slotWeight * w.expansion
	e.total += sum * scale
	e.persistent += persistent * scale
	if w.replicate == certain {
		e.variance += w.expansion * (w.expansion - 1) * squares
	} else {
		e.addPart(w.replicate, sum*scale)
	}
}

func (e *estimate) addPart(replicate int, n float64) {
	if e.parts == nil {
		e.parts = new([replicates]float64)
	}
	e.parts[replicate] += n
}

func (e *estimate) merge(other *estimate) {
	e.total += other.total
	e.persistent += other.persistent
	e.variance += other.variance
	if other.parts != nil {
		for i, n := range other.parts {
			e.addPart(i, n)
		}
	}
}

// margin returns the error margin, given the exact counters of the slots in each replicate.
func (e *estimate) margin(counters *[replicates]float64) float64 {
	variance := e.variance
	if e.parts != nil {
		var sum, counted float64
		for i, n := range e.parts {
			sum += n
			counted += counters[i]
		}
		for i, n := range e.parts {
			residual := n - counters[i]*sum/max(counted, 1)
			variance += residual * residual * replicates / (replicates - 1)
		}
	}
	return confidence*math.Sqrt(variance) + e.missed
}

// node is a prefix in a tree.
type node struct {
	keys, bytes estimate
	children    map[string]*node // by segment
	// mergedKeys and mergedBytes bound the amount that any one name has contributed to the merged
	// child; see others.
	mergedKeys, mergedBytes float64
}

// tree sums keys by prefix in bounded memory. When it is full, the smallest children of each prefix
// are merged, as in lossy counting (Manku and Motwani, 2002). Large prefixes keep their names even
// among millions of IDs.
type tree struct {
	separator string
	root      node
	nodes     int
	maxNodes  int

	// The remaining fields describe a sample.
	slotKeys, slotBytes [replicates]float64 // weighted counters
	// examined counts the sampled small keys that are extrapolated to other keys. represented is
	// the estimated total that they stand for.
	examined     float64
	represented  struct{ keys, bytes float64 }
	unattributed float64
}

func newTree(separator string) *tree { return &tree{separator: separator, maxNodes: maxNodes} }

// addSlot records a sampled slot, and the sum of its examined small keys.
func (t *tree) addSlot(size slotSize, small group, w weight) {
	if w.replicate != certain {
		t.slotKeys[w.replicate] += float64(size.keys) * w.keys
		t.slotBytes[w.replicate] += float64(size.bytes) * w.bytes
	}
	if w.replicate != certain || w.expansion > 1 {
		t.examined += small.keys
		t.represented.keys += small.keys * w.keys * w.expansion
		t.represented.bytes += small.bytes * w.bytes * w.expansion
	}
}

func (t *tree) add(g group, w weight) {
	for n, rest := &t.root, g.prefix; ; {
		n.keys.add(g.keys, g.persistentKeys, g.keys, w.keys, w)
		n.bytes.add(g.bytes, g.persistentBytes, g.squares, w.bytes, w)
		at := strings.Index(rest, t.separator)
		if at < 0 {
			break
		}
		at += len(t.separator)
		if n.children[rest[:at]] == nil {
			t.nodes++
		}
		n, rest = n.child(rest[:at]), rest[at:]
	}
	if t.nodes > t.maxNodes {
		for keep := 1024; t.nodes > t.maxNodes/2; keep /= 2 {
			t.nodes = t.root.prune(keep, 0)
		}
	}
}

func (n *node) child(segment string) *node {
	c := n.children[segment]
	if c != nil {
		return c
	}
	if c = new(node); n.children == nil {
		n.children = map[string]*node{}
	}
	if c.keys.missed, c.bytes.missed = n.keys.missed, n.bytes.missed; segment != others {
		c.keys.missed += n.mergedKeys
		c.bytes.missed += n.mergedBytes
	}
	n.children[segment] = c
	return c
}

func (n *node) merge(other *node) {
	n.keys.merge(&other.keys)
	n.bytes.merge(&other.bytes)
	n.mergedKeys += other.mergedKeys
	n.mergedBytes += other.mergedBytes
	for segment, c := range other.children {
		n.child(segment).merge(c)
	}
}

// prune limits the named children of each prefix to keep. Where it has to merge some, it also merges
// those with less than minShare of their parent. It returns the number of nodes that remain.
func (n *node) prune(keep int, minShare float64) (nodes int) {
	if len(n.children) > keep || n.children[others] != nil {
		type ranked struct {
			segment string
			share   float64
		}
		var named []ranked
		for segment, c := range n.children {
			if segment != others {
				named = append(named, ranked{segment, max(c.keys.total/n.keys.total, c.bytes.total/n.bytes.total)})
			}
		}
		slices.SortFunc(named, func(a, b ranked) int {
			return cmp.Or(cmp.Compare(b.share, a.share), cmp.Compare(a.segment, b.segment))
		})
		for i, r := range named {
			if c := n.children[r.segment]; i >= keep || r.share < minShare {
				n.mergedKeys = max(n.mergedKeys, c.keys.total+c.keys.missed)
				n.mergedBytes = max(n.mergedBytes, c.bytes.total+c.bytes.missed)
				n.child(others).merge(c)
				delete(n.children, r.segment)
			}
		}
		n.children = maps.Collect(maps.All(n.children)) // a map does not shrink
	}
	for _, c := range n.children {
		nodes += c.prune(keep, minShare)
	}
	return nodes + 1
}

// report returns the tree with at most top named children for each prefix.
func (t *tree) report(prefix string, top int) *Prefix {
	// Among many siblings, a small one is most likely an ID.
	t.root.prune(top, min(0.01, 0.2/float64(top)))
	return t.describe(&t.root, prefix, false)
}

func (t *tree) describe(n *node, prefix string, merged bool) *Prefix {
	round := func(x float64) int64 { return int64(math.Round(x)) }
	// The variance understates the error for a prefix with few or no keys in the sample. Three more
	// could be expected by chance (the "rule of three").
	unseen := 3 / max(t.examined, 1)
	p := &Prefix{
		Prefix: prefix, Merged: merged,
		Keys: round(n.keys.total), KeysWithoutTTL: round(n.keys.persistent),
		Bytes: round(n.bytes.total), BytesWithoutTTL: round(n.bytes.persistent),
		KeysMargin:  round(n.keys.margin(&t.slotKeys) + unseen*t.represented.keys),
		BytesMargin: round(n.bytes.margin(&t.slotBytes) + unseen*t.represented.bytes + t.unattributed),
	}
	if !merged {
		p.Pattern = Escape(prefix) + "*"
	}
	for segment, c := range n.children {
		p.Children = append(p.Children, t.describe(c, prefix+cmp.Or(segment, "*"+t.separator), merged || segment == others))
	}
	slices.SortFunc(p.Children, func(a, b *Prefix) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Prefix, b.Prefix))
	})
	return p
}
