package types

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sort"
	"sync"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// order is an order-statistic index over a large collection: it finds the rank of an element, or
// the element with a given rank, without a full scan. The elements are the sub-keys with one
// prefix, in key order. Markers, which are sub-keys with another prefix, partition them into
// groups:
//
//	markers first → count(uvarint)     the group holds the elements from first (inclusive)
//	                                   to the next group's first
//
// first omits the element prefix. It is empty for the first group, so every key belongs to a group.
// A write changes the count of one group. The marker is written once per command, when the
// collection is saved. A group is split when it grows, and merged with its neighbour when it
// shrinks. Groups are large, so that a burst of writes touches few of them.
//
// All markers are loaded on first use and cached while memory permits (engine.Txn.Derived); 10
// million elements have about 3,500. In memory, a large group is subdivided into sections as it
// grows. A group that was loaded from the store is subdivided by the first rank query that reaches
// it. Every write updates the cache. A rank query therefore scans only one section, except that the
// first query after a restart scans the entire group.
type order struct {
	txn      *engine.Txn
	slot     uint16
	id       uint64
	elements byte // sub-key prefix
	markers  byte // sub-key prefix
	blocks   *orderBlocks
	// least is an optional lower bound on all elements, without the prefix. Scans start there to
	// avoid the tombstones before it.
	least []byte
	buf   []byte
}

const (
	// groupSize and sectionSize are the numbers of elements in each half of a split group or
	// section.
	groupSize   = 2048
	sectionSize = 256
	// blockSize is the number of groups in each half of a split block.
	blockSize = 256
	// minOrderedLen is the minimum size of a collection with an order index. Smaller ones are
	// scanned.
	minOrderedLen = 2 * sectionSize
	// groupBytes is the approximate memory size of a group or section, excluding its key.
	groupBytes = 80
)

// orderBlocks is the cached form of the groups, arranged in blocks that each store their total
// count.
type orderBlocks struct {
	list  []*orderBlock
	dirty []dirtyGroup // groups whose markers save must write
	// last is the position of the last write. At the end of a queue, the next write hits the same
	// group.
	last groupPos
	ends cachedEnds // for sorted sets
	// writer is the order that all writable transactions reuse.
	writer *order
	// mu protects sections that readers create, and bytes, the total memory size.
	mu    sync.Mutex
	bytes int
}

// groupPos is the position of a group. It may be stale.
type groupPos struct{ block, group int }

type dirtyGroup struct {
	first string
	groupPos
}

type orderBlock struct {
	sum    int64
	groups []orderGroup // never empty
}

type orderGroup struct {
	first string
	count int64
	// stored is the count in the stored marker. If dirty is set, the current command will update
	// it.
	stored   int64
	dirty    bool
	sections []orderGroup // nil, or covers the group; the first section starts at first
}

// openOrder returns the order index of a collection, which must have been built.
func openOrder(t *engine.Txn, slot uint16, id uint64, elements, markers byte) (*order, error) {
	if o := cachedOrder(t, slot, id, elements, markers); o != nil {
		return o, nil
	}
	o := &order{txn: t, slot: slot, id: id, elements: elements, markers: markers}
	groups, _, err := o.storedGroups(nil, math.MaxInt)
	if err == nil && (len(groups) == 0 || groups[0].first != "") {
		err = fmt.Errorf("%w: first order marker is missing in slot %d", engine.ErrCorrupt, slot)
	}
	if err != nil {
		return nil, err
	}
	o.cache(groups, sectionsBytes(groups)+len(groups)) // each marker has a prefix byte
	return o, nil
}

// storedGroups reads up to limit markers, starting at from. next is the following one, or nil.
func (o *order) storedGroups(from []byte, limit int) (groups []orderGroup, next []byte, err error) {
	r, valid := prefixRange(o.markers), true
	r.From = append(r.From, from...)
	err = o.txn.WalkSub(o.slot, o.id, r, false, func(sub, value []byte) bool {
		if len(groups) == limit {
			next = slices.Clone(sub[1:])
			return false
		}
		n, used := binary.Uvarint(value)
		valid = used == len(value) && used > 0 && n <= 1<<62
		groups = append(groups, orderGroup{first: string(sub[1:]), count: int64(n), stored: int64(n)})
		return valid
	})
	if err == nil && !valid {
		err = fmt.Errorf("%w: malformed order marker in slot %d", engine.ErrCorrupt, o.slot)
	}
	return groups, next, err
}

// cachedOrder is like openOrder, but returns nil if the index is not cached.
func cachedOrder(t *engine.Txn, slot uint16, id uint64, elements, markers byte) *order {
	cached, ok := t.Derived(slot, id).(*orderBlocks)
	if !ok {
		return nil
	}
	o := cached.writer
	if o == nil || !t.Writable(slot) {
		o = &order{}
	}
	*o = order{txn: t, slot: slot, id: id, elements: elements, markers: markers, blocks: cached, buf: o.buf}
	if t.Writable(slot) {
		cached.writer = o
	}
	return o
}

func prefixRange(prefix byte) engine.SubRange {
	return engine.SubRange{From: []byte{prefix}, To: []byte{prefix + 1}}
}

func (o *order) cache(groups []orderGroup, bytes int) {
	b := &orderBlocks{bytes: bytes}
	for len(groups) > 0 {
		n := min(blockSize, len(groups))
		b.list = append(b.list, newOrderBlock(groups[:n]))
		groups = groups[n:]
	}
	o.blocks = b
	o.txn.SetDerived(o.slot, o.id, b, bytes)
}

func newOrderBlock(groups []orderGroup) *orderBlock {
	b := &orderBlock{groups: slices.Clone(groups)}
	for _, g := range groups {
		b.sum += g.count
	}
	return b
}

// buildOrder writes the markers for a collection that has none, and returns the bytes that they add
// to Header.Bytes.
func buildOrder(t *engine.Txn, slot uint16, id uint64, elements, markers byte) (*order, int64, error) {
	o := &order{txn: t, slot: slot, id: id, elements: elements, markers: markers}
	groups, bytes := []orderGroup{{}}, groupBytes
	var d sectionBuilder
	end := func() { groups[len(groups)-1].sections = d.sections }
	err := t.WalkSub(slot, id, prefixRange(elements), false, func(sub, _ []byte) bool {
		g := &groups[len(groups)-1]
		if g.count == groupSize {
			end()
			groups = append(groups, orderGroup{first: string(sub[1:])})
			bytes += len(sub) + groupBytes
			g = &groups[len(groups)-1]
			d = sectionBuilder{bytes: d.bytes}
		}
		d.add(g.first, sub[1:])
		g.count++
		return true
	})
	if err != nil {
		return nil, 0, err
	}
	end()
	size := int64(0)
	for i := range groups {
		n, err := o.put(&groups[i])
		if err != nil {
			return nil, 0, err
		}
		size += n
	}
	o.cache(groups, bytes+d.bytes)
	return o, size, nil
}

// sectionBuilder partitions a group's elements, which are added in order, into sections.
type sectionBuilder struct {
	sections []orderGroup
	bytes    int // memory size of the sections, including those of earlier groups
}

func (d *sectionBuilder) add(first string, key []byte) {
	switch n := len(d.sections); {
	case n == 0:
		d.sections = append(d.sections, orderGroup{first: first})
	case d.sections[n-1].count == sectionSize:
		d.sections = append(d.sections, orderGroup{first: string(key)})
	default:
		d.sections[n-1].count++
		return
	}
	p := &d.sections[len(d.sections)-1]
	p.count++
	d.bytes += len(p.first) + groupBytes
}

// put writes a marker and returns its size.
func (o *order) put(g *orderGroup) (int64, error) {
	var value [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(value[:], uint64(g.count))
	sub := o.marker(g.first)
	g.stored, g.dirty = g.count, false
	return subSize(sub, value[:n]), o.txn.PutSub(o.slot, o.id, sub, value[:n])
}

// marker returns the sub-key of a marker, valid until the next call.
func (o *order) marker(first string) []byte {
	o.buf = append(append(o.buf[:0], o.markers), first...)
	return o.buf
}

// markerSize returns the bytes that a group's stored marker contributes to Header.Bytes.
func (o *order) markerSize(g *orderGroup) int64 {
	return subSize(nil, nil) + 1 + int64(len(g.first)) + int64(keys.UvarintLen(uint64(g.stored)))
}

// resized adjusts the accounted memory size after groups or sections were added or removed.
func (o *order) resized(by int) {
	o.blocks.mu.Lock()
	o.blocks.bytes += by
	bytes := o.blocks.bytes
	o.blocks.mu.Unlock()
	o.txn.SetDerived(o.slot, o.id, o.blocks, bytes)
}

// find returns the position of the group that contains key, which has no prefix.
func (b *orderBlocks) find(key []byte) (block, group int) {
	block = sort.Search(len(b.list), func(i int) bool { return b.list[i].groups[0].first > string(key) }) - 1
	return block, findGroup(b.list[block].groups, key)
}

// findFrom is like find, but first tries the group at p.
func (b *orderBlocks) findFrom(p groupPos, key []byte) (block, group int) {
	if p.block < len(b.list) {
		groups := b.list[p.block].groups
		if p.group+1 < len(groups) && groups[p.group].first <= string(key) && string(key) < groups[p.group+1].first {
			return p.block, p.group
		}
	}
	return b.find(key)
}

// findGroup returns the index of the group or section that contains key.
func findGroup(groups []orderGroup, key []byte) int {
	return sort.Search(len(groups), func(i int) bool { return groups[i].first > string(key) }) - 1
}

// add records that an element was written (delta 1) or deleted (delta -1), and returns the change
// to Header.Bytes. Call it after writing the element, and call save after the last add.
func (o *order) add(key []byte, delta int64) (int64, error) {
	at, i := o.blocks.findFrom(o.blocks.last, key)
	o.blocks.last = groupPos{at, i}
	b := o.blocks.list[at]
	g := &b.groups[i]
	g.count += delta
	b.sum += delta
	if err := o.addToSection(g, key, delta); err != nil {
		return 0, err
	}
	switch {
	case g.count >= 2*groupSize:
		return o.split(at, i)
	case delta < 0 && g.count < groupSize/4:
		if n, joined, err := o.merge(at, i); joined || err != nil {
			return n, err
		}
	}
	if !g.dirty {
		g.dirty = true
		o.blocks.dirty = append(o.blocks.dirty, dirtyGroup{g.first, groupPos{at, i}})
	}
	return 0, nil
}

// save writes the modified markers and returns the change to Header.Bytes.
func (o *order) save() (size int64, err error) {
	for _, d := range o.blocks.dirty {
		at, i := o.blocks.findFrom(d.groupPos, []byte(d.first))
		g := &o.blocks.list[at].groups[i]
		if !g.dirty || g.count == g.stored {
			g.dirty = false
			continue
		}
		size -= o.markerSize(g)
		n, err := o.put(g)
		if err != nil {
			return 0, err
		}
		size += n
	}
	o.blocks.dirty = o.blocks.dirty[:0]
	return size, nil
}

// addToSection updates the count of the section that contains key, if g has sections, and splits
// the section if it has grown too large.
func (o *order) addToSection(g *orderGroup, key []byte, delta int64) error {
	if g.sections == nil {
		if delta > 0 && g.count == 2*sectionSize {
			_, err := o.sectionsOf(g)
			return err
		}
		return nil
	}
	i := findGroup(g.sections, key)
	p := &g.sections[i]
	if p.count += delta; p.count < 2*sectionSize {
		return nil
	}
	half := p.count / 2
	first, err := o.walk(p.first, half)
	if err != nil {
		return err
	}
	right := orderGroup{first: string(first), count: p.count - half}
	p.count = half
	g.sections = slices.Insert(g.sections, i+1, right)
	o.resized(len(right.first) + groupBytes)
	return nil
}

// sectionsOf returns the sections of a group, or nil if the group is small. Readers may call it
// concurrently.
func (o *order) sectionsOf(g *orderGroup) ([]orderGroup, error) {
	if g.count < 2*sectionSize {
		return nil, nil
	}
	o.blocks.mu.Lock()
	sections := g.sections
	o.blocks.mu.Unlock()
	if sections != nil {
		return sections, nil
	}
	var d sectionBuilder
	left := g.count
	r := engine.SubRange{From: o.from(g.first), To: []byte{o.elements + 1}}
	err := o.txn.WalkSub(o.slot, o.id, r, false, func(sub, _ []byte) bool {
		d.add(g.first, sub[1:])
		left--
		return left > 0
	})
	if err == nil && left > 0 {
		err = o.corrupt("too many")
	}
	if err != nil {
		return nil, err
	}
	o.blocks.mu.Lock()
	if g.sections == nil {
		g.sections = d.sections
		o.blocks.bytes += d.bytes
	}
	bytes := o.blocks.bytes
	o.blocks.mu.Unlock()
	o.txn.SetDerived(o.slot, o.id, o.blocks, bytes)
	return d.sections, nil
}

func (o *order) corrupt(mismatch string) error {
	return fmt.Errorf("%w: order markers in slot %d count %s elements", engine.ErrCorrupt, o.slot, mismatch)
}

// split splits a group in two and returns the change in the size of the markers.
func (o *order) split(at, i int) (int64, error) {
	b := o.blocks.list[at]
	left, right, err := o.halves(b.groups[i])
	if err != nil {
		return 0, err
	}
	size := -o.markerSize(&b.groups[i])
	for _, g := range [...]*orderGroup{&left, &right} {
		n, err := o.put(g)
		if err != nil {
			return 0, err
		}
		size += n
	}
	b.groups[i] = left
	b.groups = slices.Insert(b.groups, i+1, right)
	if len(b.groups) >= 2*blockSize {
		o.blocks.split(at)
	}
	o.resized(len(right.first) + groupBytes)
	return size, nil
}

// halves splits g at a section boundary or, if it has no sections, in the middle.
func (o *order) halves(g orderGroup) (left, right orderGroup, err error) {
	left, right = orderGroup{first: g.first}, orderGroup{}
	if g.sections == nil {
		left.count = g.count / 2
		first, err := o.walk(g.first, left.count)
		if err != nil {
			return left, right, err
		}
		right.first = string(first)
	} else {
		n := 0
		for left.count < g.count/2 && n+1 < len(g.sections) {
			left.count += g.sections[n].count
			n++
		}
		left.sections, right.sections = slices.Clone(g.sections[:n]), slices.Clone(g.sections[n:])
		right.first = right.sections[0].first
	}
	right.count = g.count - left.count
	return left, right, nil
}

func (b *orderBlocks) split(at int) {
	left := b.list[at]
	right := newOrderBlock(left.groups[blockSize:])
	left.groups = left.groups[:blockSize]
	left.sum -= right.sum
	b.list = append(b.list, nil)
	copy(b.list[at+2:], b.list[at+1:])
	b.list[at+1] = right
}

// merge merges a small group into its predecessor if the result has at most groupSize elements, and
// returns the change in the size of the markers.
func (o *order) merge(at, i int) (size int64, joined bool, err error) {
	if at == 0 && i == 0 {
		return 0, false, nil
	}
	b := o.blocks.list[at]
	g := b.groups[i]
	left, j := b, i-1
	if i == 0 {
		left = o.blocks.list[at-1]
		j = len(left.groups) - 1
	}
	if left.groups[j].count+g.count > groupSize {
		return 0, false, nil
	}
	size -= o.markerSize(&left.groups[j]) + o.markerSize(&g)
	before := sectionsBytes(left.groups[j].sections) + sectionsBytes(g.sections) + len(g.first) + groupBytes
	left.groups[j].sections = mergeSections(&left.groups[j], &g)
	o.resized(sectionsBytes(left.groups[j].sections) - before)
	left.groups[j].count += g.count
	left.sum += g.count
	b.sum -= g.count
	b.groups = append(b.groups[:i], b.groups[i+1:]...)
	if len(b.groups) == 0 {
		o.blocks.list = append(o.blocks.list[:at], o.blocks.list[at+1:]...)
	}
	if err := o.txn.DeleteSub(o.slot, o.id, o.marker(g.first)); err != nil {
		return 0, false, err
	}
	n, err := o.put(&left.groups[j])
	return size + n, true, err
}

func sectionsBytes(sections []orderGroup) (n int) {
	for i := range sections {
		n += len(sections[i].first) + groupBytes
	}
	return n
}

// mergeSections returns the combined sections of two groups, without the empty ones, or nil if they
// are unknown.
func mergeSections(a, b *orderGroup) (sections []orderGroup) {
	for _, g := range []*orderGroup{a, b} {
		switch {
		case g.sections != nil:
			sections = append(sections, g.sections...)
		case g.count < 2*sectionSize:
			sections = append(sections, orderGroup{first: g.first, count: g.count})
		default:
			return nil
		}
	}
	kept := sections[:1]
	for _, p := range sections[1:] {
		if p.count > 0 {
			kept = append(kept, p)
		}
	}
	return kept
}

// rank returns the number of elements less than key, which has no prefix and need not exist.
func (o *order) rank(key []byte) (int64, error) {
	first, before, err := o.section(key)
	if err != nil {
		return 0, err
	}
	n, err := o.countByScan(first, key)
	return before + n, err
}

// between returns the number of elements in [from, to). If both keys are in the same section, it
// scans only that range. A short range does not justify the scan that subdivides a group.
func (o *order) between(from, to []byte) (int64, error) {
	if o.lacksSections(from) || o.lacksSections(to) {
		if n, err := o.countUpTo(string(from), to, sectionSize); n < sectionSize || err != nil {
			return n, err
		}
	}
	first, before, err := o.section(from)
	if err != nil {
		return 0, err
	}
	last, n, err := o.section(to)
	if err != nil {
		return 0, err
	}
	if first == last {
		return o.countByScan(string(from), to)
	}
	less, err := o.countByScan(first, from)
	if err != nil {
		return 0, err
	}
	more, err := o.countByScan(last, to)
	return n + more - before - less, err
}

// lacksSections reports whether a rank query for key would have to subdivide its group.
func (o *order) lacksSections(key []byte) bool {
	at, i := o.blocks.find(key)
	g := &o.blocks.list[at].groups[i]
	o.blocks.mu.Lock()
	defer o.blocks.mu.Unlock()
	return g.sections == nil && g.count >= 2*sectionSize
}

// section returns the first key of the section (or small group) that contains key, and the number
// of elements before it.
func (o *order) section(key []byte) (first string, before int64, err error) {
	at, i := o.blocks.find(key)
	for _, b := range o.blocks.list[:at] {
		before += b.sum
	}
	groups := o.blocks.list[at].groups
	for i := range groups[:i] {
		before += groups[i].count
	}
	sections, err := o.sectionsOf(&groups[i])
	if err != nil || sections == nil {
		return groups[i].first, before, err
	}
	i = findGroup(sections, key)
	for j := range sections[:i] {
		before += sections[j].count
	}
	return sections[i].first, before, nil
}

// countByScan counts the elements in [from, to) by scanning them.
func (o *order) countByScan(from string, to []byte) (int64, error) {
	return o.countUpTo(from, to, math.MaxInt64)
}

// countUpTo is like countByScan, but stops at limit.
func (o *order) countUpTo(from string, to []byte, limit int64) (n int64, err error) {
	r := engine.SubRange{From: o.from(from), To: o.element(string(to))}
	err = o.txn.WalkSub(o.slot, o.id, r, false, func(_, _ []byte) bool {
		n++
		return n < limit
	})
	return n, err
}

// at returns the element with zero-based rank i, without its prefix. The element must exist.
func (o *order) at(i int64) ([]byte, error) {
	for _, b := range o.blocks.list {
		if i >= b.sum {
			i -= b.sum
			continue
		}
		for j := range b.groups {
			g := &b.groups[j]
			if i < g.count {
				return o.within(g, i)
			}
			i -= g.count
		}
	}
	return nil, o.corrupt("too few")
}

// within returns element i of a group.
func (o *order) within(g *orderGroup, i int64) ([]byte, error) {
	sections, err := o.sectionsOf(g)
	if err != nil {
		return nil, err
	}
	first := g.first
	for _, p := range sections {
		if first = p.first; i < p.count {
			break
		}
		i -= p.count
	}
	return o.walk(first, i)
}

func (o *order) element(key string) []byte { return append([]byte{o.elements}, key...) }

// from returns the sub-key at which a scan from key starts.
func (o *order) from(key string) []byte { return o.element(max(key, string(o.least))) }

// walk skips the first skip elements at or after key and returns the next one.
func (o *order) walk(key string, skip int64) (found []byte, err error) {
	r := engine.SubRange{From: o.from(key), To: []byte{o.elements + 1}}
	err = o.txn.WalkSub(o.slot, o.id, r, false, func(sub, _ []byte) bool {
		if skip == 0 {
			found = append(make([]byte, 0, len(sub)), sub[1:]...)
		}
		skip--
		return skip >= 0
	})
	if err == nil && found == nil {
		err = o.corrupt("too many")
	}
	return found, err
}
