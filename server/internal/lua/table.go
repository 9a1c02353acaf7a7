package lua

import (
	"iter"
	"math"
	"math/bits"
	"unsafe"
)

// Table is a Lua table. It has the same layout as PUC-Rio's, because #t and the order of Next
// expose the layout.
//
// The array part holds the elements from index 1. All other entries are in the hash part, whose
// number of nodes is a power of two. A key's hash determines its main position, and colliding keys
// are chained from there. If a new key's main position is occupied, the key goes to the last free
// node, unless the occupant is not in its own main position, in which case the occupant moves. When
// no node is free, both parts are resized: the array to the largest power of two that would be more
// than half full.
type Table struct {
	array    []Value
	nodes    []node
	meta     *Table
	vm       *VM
	free     int32  // all nodes from this index on have had a key
	mark     uint32 // see budget.go
	id       uint32 // substitutes for the address
	absent   events // events that this table, as a metatable, is known to lack
	readOnly bool
}

// node is an entry of the hash part. It keeps its key when its value becomes nil, so that Next can
// continue from it.
type node struct {
	key, value Value
	hash       uint32 // hash of a string key
	next       int32  // index of the next node in the collision chain, plus 1
}

const (
	maxArrayBits = 26
	nodeBytes    = 40
	valueBytes   = 16
	tableBytes   = 80
)

// hashString is PUC-Rio's string hash, which samples only some bytes of a long string.
func hashString(s string) uint32 {
	h := uint32(len(s))
	step := len(s)>>5 + 1
	for i := len(s); i >= step; i -= step {
		h ^= h<<5 + h>>2 + uint32(s[i-1])
	}
	return h
}

// Get returns t[key], without metamethods.
func (t *Table) Get(key Value) Value {
	switch {
	case key.isNumber():
		f := key.float()
		if i := int(int32(f)); float64(i) == f {
			return t.GetInt(i)
		}
	case key.isString():
		return t.getString(key, hashString(key.str()))
	case key.bits == tagNil:
		return Nil
	}
	if n := t.find(key); n != nil {
		return n.value
	}
	return Nil
}

// GetString returns t[name], without metamethods.
func (t *Table) GetString(name string) Value { return t.getString(String(name), hashString(name)) }

func (t *Table) getString(key Value, hash uint32) Value {
	if n := t.findString(key, hash); n != nil {
		return n.value
	}
	return Nil
}

// findString returns the node of a string, or nil.
func (t *Table) findString(key Value, hash uint32) *node {
	nodes := t.nodes
	if len(nodes) == 0 {
		return nil
	}
	for n := &nodes[int(hash)&(len(nodes)-1)]; ; n = &nodes[n.next-1] {
		if n.hash == hash && n.key.bits == key.bits && (n.key.ref == key.ref || n.key.str() == key.str()) {
			return n
		}
		if n.next == 0 {
			return nil
		}
	}
}

// GetInt returns t[i], without metamethods.
func (t *Table) GetInt(i int) Value {
	if uint(i-1) < uint(len(t.array)) {
		return t.array[i-1]
	}
	if len(t.nodes) == 0 {
		return Nil
	}
	if n := t.find(number(float64(i))); n != nil {
		return n.value
	}
	return Nil
}

// find returns the node of a key, or nil.
func (t *Table) find(key Value) *node {
	if len(t.nodes) == 0 {
		return nil
	}
	for n := &t.nodes[t.mainPosition(key)]; ; n = &t.nodes[n.next-1] {
		if RawEqual(n.key, key) {
			return n
		}
		if n.next == 0 {
			return nil
		}
	}
}

// mainPosition returns the index of the node to which a key hashes.
func (t *Table) mainPosition(key Value) int {
	size := uint32(len(t.nodes))
	odd := (size - 1) | 1
	switch {
	case key.isNumber():
		f := key.float()
		if f == 0 {
			return 0 // -0 as well
		}
		b := math.Float64bits(f)
		return int((uint32(b) + uint32(b>>32)) % odd)
	case key.isString():
		return int(hashString(key.str()) & (size - 1))
	case key.bits == tagTable:
		return int((*Table)(key.ref).id % odd)
	case key.bits == tagFunction:
		return int((*Function)(key.ref).id % odd)
	case key.bits == tagThread:
		return int((*Thread)(key.ref).id % odd)
	case key.bits == tagTrue:
		return int(1 & (size - 1))
	}
	return 0
}

// Set sets t[key], without metamethods. It raises an error if the table is read-only, the key is
// nil or NaN, or the budget is exhausted.
func (t *Table) Set(key, v Value) {
	if t.readOnly {
		t.vm.running.fail(readOnlyText)
	}
	*t.slot(key) = v
}

const readOnlyText = "Attempt to modify a readonly table"

// SetString is like Set for a string key.
func (t *Table) SetString(name string, v Value) { t.Set(String(name), v) }

// SetInt is like Set for an integer key.
func (t *Table) SetInt(i int, v Value) { t.Set(number(float64(i)), v) }

// slot returns a pointer to t[key], creating the entry if needed. The pointer is valid until the
// next entry is created.
func (t *Table) slot(key Value) *Value {
	t.absent = 0
	if key.isNumber() {
		f := key.float()
		if i := int(int32(f)); float64(i) == f {
			if uint(i-1) < uint(len(t.array)) {
				return &t.array[i-1]
			}
		} else if f != f {
			t.vm.running.fail("table index is NaN")
		}
	} else if key.bits == tagNil {
		t.vm.running.fail("table index is nil")
	}
	if n := t.find(key); n != nil {
		return &n.value
	}
	return t.insert(key)
}

// ResetList reinitializes t as a list of strings, reusing its memory. It is meant for a table that
// belongs to the VM, between runs. The strings are not copied, and must not change until t is reset
// again.
func (t *Table) ResetList(texts [][]byte) {
	const maxCap = 64 // maximum capacity that is reused
	clear(t.array)
	array := t.array
	if cap(array) > maxCap || cap(array) < len(texts) {
		array = make([]Value, len(texts))
	}
	array = array[:len(texts)]
	for i, text := range texts {
		array[i] = String(unsafe.String(unsafe.SliceData(text), len(text)))
		t.vm.borrowed += len(text)
	}
	t.vm.charge(tableBytes + int64(len(texts))*valueBytes)
	*t = Table{vm: t.vm, id: t.vm.nextID(), array: array}
}

// NewList returns a list of copies of texts, which a script may keep after its run. It must be
// called between runs, and does not enforce the memory limit.
func (vm *VM) NewList(texts [][]byte) *Table {
	t := &Table{vm: vm, id: vm.nextID(), array: make([]Value, len(texts))}
	vm.charged += tableBytes
	for i, text := range texts {
		t.array[i] = String(string(text))
		vm.charged += valueBytes + stringBytes + int64(len(text))
	}
	return t
}

// insert creates a node for a new key.
func (t *Table) insert(key Value) *Value {
	if len(t.nodes) == 0 {
		t.grow(key)
		return t.slot(key)
	}
	at := t.mainPosition(key)
	n := &t.nodes[at]
	if !n.value.IsNil() {
		free := t.freeNode()
		if free < 0 {
			t.grow(key)
			return t.slot(key)
		}
		spare := &t.nodes[free]
		if home := t.mainPosition(n.key); home != at {
			before := &t.nodes[home]
			for int(before.next)-1 != at {
				before = &t.nodes[before.next-1]
			}
			before.next = int32(free + 1)
			*spare = *n
			n.next = 0
			n.value = Nil
		} else {
			spare.next = n.next
			n.next = int32(free + 1)
			n = spare
		}
	}
	n.key = key
	n.hash = 0
	if key.isString() {
		n.hash = hashString(key.str())
	}
	return &n.value
}

// freeNode returns a node that has never had a key, or -1.
func (t *Table) freeNode() int {
	for t.free > 0 {
		t.free--
		if t.nodes[t.free].key.IsNil() {
			return int(t.free)
		}
	}
	return -1
}

// histogram counts the keys that could be in the array part. counts[i] is the number of keys k with
// 2^(i-1) < k <= 2^i.
type histogram struct {
	counts [maxArrayBits + 1]int
	all    int
}

func (c *histogram) count(key Value) {
	f := key.float()
	if i := int(int32(f)); key.isNumber() && float64(i) == f && 0 < i && i <= 1<<maxArrayBits {
		c.counts[bits.Len(uint(i-1))]++
		c.all++
	}
}

// arraySize returns the largest power-of-two size that would be more than half full, and the number
// of keys that it would hold.
func (c *histogram) arraySize() (size, used int) {
	sum := 0
	for i, power := 0, 1; i <= maxArrayBits && power/2 < c.all; i, power = i+1, 2*power {
		sum += c.counts[i]
		if c.counts[i] > 0 && sum > power/2 {
			size, used = power, sum
		}
		if sum == c.all {
			break
		}
	}
	return size, used
}

// grow resizes both parts to fit the existing entries and one more key.
func (t *Table) grow(key Value) {
	var c histogram
	total := 1
	for i, first := 0, 1; i <= maxArrayBits && first <= len(t.array); i++ {
		last := min(1<<i, len(t.array))
		used := 0
		for _, v := range t.array[first-1 : last] {
			if !v.IsNil() {
				used++
			}
		}
		c.counts[i] += used
		c.all += used
		total += used
		first = last + 1
	}
	for i := range t.nodes {
		if n := &t.nodes[i]; !n.value.IsNil() {
			c.count(n.key)
			total++
		}
	}
	c.count(key)
	size, used := c.arraySize()
	t.resize(size, total-used)
}

// resize reallocates the table for the given numbers of elements and fields.
func (t *Table) resize(elements, fields int) {
	oldArray, oldNodes := t.array, t.nodes
	nodes := 0
	if fields > 0 {
		nodes = 1 << bits.Len(uint(fields-1))
	}
	if nodes > 1<<maxArrayBits {
		t.vm.running.fail("table overflow")
	}
	t.vm.charge(int64(max(elements-len(oldArray), 0))*valueBytes + int64(nodes)*nodeBytes)
	t.nodes, t.free = nil, int32(nodes)
	if nodes > 0 {
		t.nodes = make([]node, nodes)
	}
	switch {
	case elements > len(oldArray):
		t.array = make([]Value, elements)
		copy(t.array, oldArray)
	case elements < len(oldArray):
		t.array = append([]Value(nil), oldArray[:elements]...)
		for i, v := range oldArray[elements:] {
			if !v.IsNil() {
				*t.slot(number(float64(elements + i + 1))) = v
			}
		}
	}
	for i := len(oldNodes) - 1; i >= 0; i-- {
		if n := &oldNodes[i]; !n.value.IsNil() {
			*t.slot(n.key) = n.value
		}
	}
}

// Len returns the border that the operator # returns.
func (t *Table) Len() int {
	n := len(t.array)
	if n > 0 && t.array[n-1].IsNil() {
		low, high := 0, n // t[low] isn't nil or low is 0, and t[high] is nil
		for high-low > 1 {
			if middle := (low + high) / 2; t.array[middle-1].IsNil() {
				high = middle
			} else {
				low = middle
			}
		}
		return low
	}
	if len(t.nodes) == 0 {
		return n
	}
	return t.farBorder(n)
}

// farBorder finds a border beyond the array part.
func (t *Table) farBorder(low int) int {
	high := low + 1
	for !t.GetInt(high).IsNil() {
		low = high
		high *= 2
		if high > math.MaxInt32 { // adversarial table: fall back to a linear search
			i := 1
			for !t.GetInt(i).IsNil() {
				i++
			}
			return i - 1
		}
	}
	for high-low > 1 {
		if middle := (low + high) / 2; t.GetInt(middle).IsNil() {
			high = middle
		} else {
			low = middle
		}
	}
	return low
}

// Next returns the entry after key, or the first entry if key is nil. After the last entry it
// returns a nil key. ok is false if key is not in the table. Existing fields may be changed or
// cleared during an iteration.
func (t *Table) Next(key Value) (next, v Value, ok bool) {
	at, ok := t.position(key)
	if !ok {
		return Nil, Nil, false
	}
	next, v, _ = t.entryFrom(at)
	return next, v, true
}

// position returns the number of entries up to and including key, counting those with nil values.
func (t *Table) position(key Value) (at int, ok bool) {
	if key.IsNil() {
		return 0, true
	}
	if f := key.float(); key.isNumber() {
		if i := int(int32(f)); float64(i) == f && uint(i-1) < uint(len(t.array)) {
			return i, true
		}
	}
	if len(t.nodes) == 0 {
		return 0, false
	}
	for i := t.mainPosition(key); ; i = int(t.nodes[i].next) - 1 {
		if RawEqual(t.nodes[i].key, key) {
			return len(t.array) + i + 1, true
		}
		if t.nodes[i].next == 0 {
			return 0, false
		}
	}
}

// entryFrom returns the first non-nil entry at or after a position, and the position after it.
func (t *Table) entryFrom(at int) (key, v Value, next int) {
	for ; at < len(t.array); at++ {
		if v := t.array[at]; !v.IsNil() {
			return number(float64(at + 1)), v, at + 1
		}
	}
	for i := at - len(t.array); i < len(t.nodes); i++ {
		if n := &t.nodes[i]; !n.value.IsNil() {
			return n.key, n.value, len(t.array) + i + 1
		}
	}
	return Nil, Nil, 0
}

// All iterates over the entries in the order of Next.
func (t *Table) All() iter.Seq2[Value, Value] {
	return func(yield func(Value, Value) bool) {
		for key, v, at := t.entryFrom(0); at > 0 && yield(key, v); {
			key, v, at = t.entryFrom(at)
		}
	}
}

// Meta returns the metatable or nil.
func (t *Table) Meta() *Table { return t.meta }

// SetMeta sets the metatable. nil removes it.
func (t *Table) SetMeta(meta *Table) { t.meta = meta }

// ReadOnly reports whether the table is read-only.
func (t *Table) ReadOnly() bool { return t.readOnly }

// SetReadOnly sets whether writes to the table fail with "Attempt to modify a readonly table".
func (t *Table) SetReadOnly(on bool) { t.readOnly = on }
