// Package bloom implements scalable Bloom filters (Almeida et al., 2007). Hashes, sizes and bit
// positions are those of Redis, because a filter cannot be rebuilt without its items.
// The package is not a stable API.
//
// A filter is a paged array (see package paged) with one layer for each sub-filter. Its state is:
//
//	state  options(uvarint) expansion(uvarint) layer…
//	layer  capacity(uvarint) items(uvarint) bits(uvarint) hashes(uvarint) power(uvarint)
//	       error rate(8) bits per item(8); floats are little endian
//
// Bit n of a layer is bit n%8 of its byte n/8.
package bloom

import (
	"cmp"
	"errors"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types/internal/murmur"
	"github.com/cairndb/cairn/engine/types/internal/paged"
)

// Code is the type code of a Bloom filter.
const Code keys.Type = 16

var (
	// ErrFull means that a non-scaling filter has reached its capacity.
	ErrFull = errors.New("bloom: the filter is full")
	// ErrTooLarge means that a filter would exceed the limit for its size, layers or hashes.
	ErrTooLarge = paged.ErrTooLarge
)

// Filter is a handle for the value at one key. It is valid until the command ends. The transaction
// saves its changes, which also reports the errors of earlier reads.
type Filter struct {
	array paged.Array
	header
	probing   bool
	layersBuf [2]layer
}

// Open returns the filter at k, which need not exist. A missing filter contains no items, and
// supports no writes but Create and LoadChunk.
func Open(t *engine.Txn, k engine.Key) (*Filter, error) {
	f := new(Filter)
	state, found, err := f.array.Open(t, k, Code)
	if found {
		err = f.parseState(state)
	}
	return f, err
}

// Exists reports whether the filter is stored or has been created.
func (f *Filter) Exists() bool { return len(f.layers) > 0 }

// Params are the parameters of a new filter.
type Params struct {
	ErrorRate  float64 // between 0 and 1, exclusive
	Capacity   int64   // from 1 to MaxCapacity
	Expansion  int64   // from 0 to MaxExpansion; 0 implies NonScaling
	NonScaling bool
}

// Create initializes a missing filter in constant time. It returns ErrTooLarge if the parameters
// are out of range.
func (f *Filter) Create(p Params) error {
	if p.Expansion < 0 || p.Expansion > MaxExpansion {
		return ErrTooLarge
	}
	return f.addLayer(uint64(p.Capacity), f.configure(p))
}

// configure sets the options of a new filter, and returns the error rate of its first layer.
func (h *header) configure(p Params) (errorRate float64) {
	h.options, h.expansion = optionNoRounding|optionHash64, uint64(p.Expansion)
	if p.NonScaling || p.Expansion == 0 {
		h.options |= optionNonScaling
		return p.ErrorRate
	}
	return p.ErrorRate * tightening
}

func (f *Filter) addLayer(capacity uint64, errorRate float64) error {
	l, ok := newLayer(capacity, errorRate)
	if !ok || len(f.layers) == maxLayers {
		return ErrTooLarge
	}
	if err := f.array.AddLayer(l.bytes); err != nil {
		return err
	}
	f.layers = append(f.layers, l)
	f.array.MarkDirty(f)
	return nil
}

// Save implements engine.Handle.
func (f *Filter) Save() error {
	var buf [128]byte
	return f.array.Save(f.appendState(buf[:0]))
}

// Info describes a filter.
type Info struct {
	Capacity, Layers, Items int64
	// Size is the memory that Redis needs for the filter, in bytes.
	Size int64
	// Expansion is 0 for a non-scaling filter.
	Expansion int64
}

// Info returns the parameters and counters of the filter.
func (f *Filter) Info() Info {
	const filterOverhead, layerOverhead = 32, 64
	info := Info{Layers: int64(len(f.layers)), Items: int64(f.items())}
	info.Size = filterOverhead + layerOverhead*info.Layers + int64(f.array.Total())
	for i := range f.layers {
		info.Capacity += int64(f.layers[i].capacity)
	}
	if f.scales() {
		info.Expansion = int64(f.expansion)
	}
	return info
}

// LayerInfo describes a sub-filter.
type LayerInfo struct {
	Capacity, Items, Bytes, Bits, Hashes uint64
	// HashBits is the width of the hash function: 64, or 32 in filters from early versions of Redis.
	HashBits  int
	ErrorRate float64
}

// Layers describes the sub-filters, starting with the oldest.
func (f *Filter) Layers() []LayerInfo {
	hashBits := 64
	if f.options&optionHash64 == 0 {
		hashBits = 32
	}
	all := make([]LayerInfo, len(f.layers))
	for i, l := range f.layers {
		all[i] = LayerInfo{
			Capacity: l.capacity, Items: l.items, Bytes: l.bytes, Bits: l.bits, Hashes: l.hashes,
			HashBits: hashBits, ErrorRate: l.errorRate,
		}
	}
	return all
}

// hash determines the bits of an item in every layer; see layer.bit.
type hash struct{ a, b uint64 }

func (f *Filter) hash(item []byte) hash {
	if f.options&optionHash64 == 0 { // only in filters from early versions of Redis
		a := murmur.Sum32(item, 0x9747b28c)
		return hash{uint64(a), uint64(murmur.Sum32(item, a))}
	}
	a := murmur.Sum64(item, 0xc6a4a7935bd1e995)
	return hash{a, murmur.Sum64(item, a)}
}

func (f *Filter) isSet(n int, bit uint64) bool { return f.array.Byte(n, bit/8)>>(bit%8)&1 != 0 }

// appendPages appends the pages that hold an item's bits in layer n, skipping the first from bits.
func (f *Filter) appendPages(ids []paged.PageID, n int, h hash, from uint64) []paged.PageID {
	for l, i := &f.layers[n], from; i < l.hashes; i++ {
		ids = append(ids, paged.PageOf(n, l.bit(h, i)/8))
	}
	return ids
}

// inLayer reports whether all of an item's bits are set in layer n. It stops at the first clear
// bit. Up to half of the bits are set, so an absent item costs at most two pages on average.
func (f *Filter) inLayer(n int, h hash) bool {
	// After this many set bits the item is probably present, so a probe requests all other pages.
	const preloadAfterBits = 4
	for l, i := &f.layers[n], uint64(0); i < l.hashes; i++ {
		if f.probing && i == preloadAfterBits {
			f.array.Preload(f.appendPages(nil, n, h, i))
		}
		if !f.isSet(n, l.bit(h, i)) {
			return false
		}
	}
	return true
}

func (f *Filter) contains(h hash) bool {
	for n := len(f.layers) - 1; n >= 0; n-- {
		if f.inLayer(n, h) {
			return true
		}
	}
	return false
}

// batchItems is the number of items whose pages are read together.
const batchItems = 256

// Contains calls reply for each item, in order, with whether it has probably been added.
func (f *Filter) Contains(items [][]byte, reply func(found bool)) error {
	for batch := range slices.Chunk(items, batchItems) {
		if len(batch) > 1 {
			f.preloadLookups(batch, len(f.layers))
		}
		for _, item := range batch {
			reply(f.contains(f.hash(item)))
		}
		if f.array.Err() != nil {
			break
		}
	}
	return f.array.Err()
}

// preloadLookups reads the pages that look-ups of items need from the first layers. It proceeds one
// bit at a time for all items, so that the reads overlap and an item causes no more reads after its
// first clear bit.
func (f *Filter) preloadLookups(items [][]byte, layers int) {
	if layers == 0 || f.array.Total() <= paged.InlineBytes {
		return
	}
	hashes, buf := make([]hash, len(items)), make([]hash, len(items))
	for i, item := range items {
		hashes[i] = f.hash(item)
	}
	ids := make([]paged.PageID, len(items))
	for n := range layers {
		l, candidates := &f.layers[n], append(buf[:0], hashes...)
		for i := uint64(0); i < l.hashes && len(candidates) > 0; i++ {
			for j, h := range candidates {
				ids[j] = paged.PageOf(n, l.bit(h, i)/8)
			}
			f.array.Preload(ids[:len(candidates)])
			candidates = slices.DeleteFunc(candidates, func(h hash) bool { return !f.isSet(n, l.bit(h, i)) })
		}
	}
}

// preloadAdds reads the pages that adding items needs, unless the filter grows meanwhile.
func (f *Filter) preloadAdds(items [][]byte) {
	if f.array.Total() <= paged.InlineBytes {
		return
	}
	last := len(f.layers) - 1
	if len(items) > 1 {
		f.preloadLookups(items, last)
	}
	ids := make([]paged.PageID, 0, 16)
	for _, item := range items {
		ids = f.appendPages(ids, last, f.hash(item), 0)
	}
	f.array.Preload(ids)
}

// Add adds items in order, and calls reply for each with whether it is new. It stops with ErrFull
// or ErrTooLarge at the first item for which there is no space; earlier items stay added.
func (f *Filter) Add(items [][]byte, reply func(added bool)) error {
	if f.items() == 0 {
		f.array.Renew()
	}
	for batch := range slices.Chunk(items, batchItems) {
		f.preloadAdds(batch)
		for _, item := range batch {
			added, err := f.add(f.hash(item))
			if err = cmp.Or(f.array.Err(), err); err != nil {
				return err
			}
			reply(added)
		}
	}
	return nil
}

func (f *Filter) add(h hash) (bool, error) {
	if f.contains(h) {
		return false, nil
	}
	if last := &f.layers[len(f.layers)-1]; last.items >= last.capacity {
		if !f.scales() {
			return false, ErrFull
		}
		if err := f.addLayer(last.capacity*f.expansion, last.errorRate*tightening); err != nil {
			return false, err
		}
	}
	n := len(f.layers) - 1
	l := &f.layers[n]
	for i := range l.hashes {
		bit := l.bit(h, i)
		// A page in which no bit changes is not rewritten.
		if old, mask := f.array.Byte(n, bit/8), byte(1)<<(bit%8); old&mask == 0 {
			f.array.SetByte(n, bit/8, old|mask)
		}
	}
	l.items++
	f.array.MarkDirty(f)
	return true, nil
}

// Probe passes to cold the sub-keys that must next be read from disk to look up items, or to add
// them. It returns false if rec is not a valid filter, or if Work exceeds maxWork.
func Probe(t *engine.Txn, k engine.Key, rec *engine.Record, items [][]byte, adding bool, maxWork int, cold func(sub []byte)) bool {
	if rec.Type != Code {
		return false
	}
	f := &Filter{probing: true}
	state, err := f.array.Probe(t, k, rec, cold)
	if err != nil || f.parseState(state) != nil || f.Work(len(items), adding) > maxWork {
		return false
	}
	if adding {
		f.preloadAdds(items)
	}
	for _, item := range items {
		f.contains(f.hash(item))
	}
	return f.array.Err() == nil
}

// Work returns the maximum number of bits that looking up n items tests. If adding is set, it
// includes the layers that the items may create.
func (f *Filter) Work(n int, adding bool) int {
	hashes := uint64(0)
	for i := range f.layers {
		hashes += f.layers[i].hashes
	}
	if adding && f.Exists() && f.scales() {
		l := f.layers[len(f.layers)-1]
		for free := l.capacity - min(l.items, l.capacity); free < uint64(n) && l.hashes < maxHashes; {
			l.capacity, l.hashes = l.capacity*f.expansion, l.hashes+1
			free, hashes = free+l.capacity, hashes+l.hashes
		}
	}
	return n * int(hashes)
}

// Work is Filter.Work for adding n items to a new filter. It returns 0 for invalid parameters.
func (p Params) Work(n int) int {
	var f Filter
	l, ok := newLayer(uint64(p.Capacity), f.configure(p))
	if !ok {
		return 0
	}
	f.layers = append(f.layersBuf[:0], l)
	return f.Work(n, true)
}

// WorkOf is Filter.Work for the filter whose record is rec. It returns 0 for any other record.
func WorkOf(rec *engine.Record, n int, adding bool) int {
	f := new(Filter)
	if f.array.Inspect(rec, Code, f.parseState) != nil {
		return 0
	}
	return f.Work(n, adding)
}
