// Package cuckoo implements cuckoo filters (Fan et al., 2014) that grow by adding sub-filters.
// Hashes, sizes and positions are those of Redis, because a filter cannot be rebuilt without its
// items. The package is not a stable API.
//
// A filter is a paged array (see package paged) with one layer for each sub-filter. A layer is a
// sequence of buckets, whose number is a power of two. Each byte of a bucket is a slot that holds a
// fingerprint, or 0 if it is free. The state consists of uvarints:
//
//	state  bucket size, max iterations, expansion, items, deletions, cursor layer, cursor offset
//
// The cursor is the position at which a compaction resumes. Its layer is 0 if none is in progress.
package cuckoo

import (
	"bytes"
	"cmp"
	"errors"
	"math/bits"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types/internal/murmur"
	"github.com/cairndb/cairn/engine/types/internal/paged"
)

// Code is the type code of a cuckoo filter.
const Code keys.Type = 17

// ErrTooLarge means that the parameters of a new filter are out of range.
var ErrTooLarge = paged.ErrTooLarge

// Filter is a handle for the value at one key. It is valid until the command ends. The transaction
// saves its changes.
type Filter struct {
	array paged.Array
	header
	cursor cursor
	buf    [MaxBucketSize]byte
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
func (f *Filter) Exists() bool { return f.array.Layers() > 0 }

// Params are the parameters of a new filter.
type Params struct {
	Capacity      int64 // the number of slots; the buckets are rounded up to a power of two
	BucketSize    int64 // from 1 to MaxBucketSize
	MaxIterations int64 // from 1 to MaxIterations
	Expansion     int64 // from 0 to MaxExpansion, rounded up to a power of two; 0 prevents growth
}

// Create initializes a missing filter in constant time.
func (f *Filter) Create(p Params) error {
	if p.Capacity < 1 || p.BucketSize < 1 || p.Expansion < 0 {
		return ErrTooLarge
	}
	h := header{
		buckets: roundUp(max(uint64(p.Capacity/p.BucketSize), 1)), bucketSize: uint64(p.BucketSize),
		maxIterations: uint64(p.MaxIterations), expansion: roundUp(uint64(p.Expansion)),
	}
	sizes, ok := h.layerSizes(1)
	if !ok {
		return ErrTooLarge
	}
	f.header = h
	f.array.MarkDirty(f)
	return f.array.AddLayer(sizes[0])
}

// roundUp returns the smallest power of two that is at least n, or 0 for 0.
func roundUp(n uint64) uint64 { return 1 << bits.Len64(n-1) }

// Save implements engine.Handle.
func (f *Filter) Save() error {
	var buf [64]byte
	return f.array.Save(f.appendState(buf[:0]))
}

// Info describes a filter.
type Info struct {
	// Size is the memory that Redis needs for the filter, in bytes.
	Size int64
	// Buckets is the number of buckets in the first layer.
	Buckets, Layers, Items int64
	// Deletions is the number of deletions since the last complete compaction.
	Deletions                            int64
	BucketSize, Expansion, MaxIterations int64
}

// Info returns the parameters and counters of the filter.
func (f *Filter) Info() Info {
	const filterOverhead, layerOverhead = 40, 16
	layers := int64(f.array.Layers())
	return Info{
		Size:    filterOverhead + layerOverhead*layers + int64(f.array.Total()),
		Buckets: int64(f.buckets), Layers: layers, Items: int64(f.items), Deletions: int64(f.deletions),
		BucketSize: int64(f.bucketSize), Expansion: int64(f.expansion), MaxIterations: int64(f.maxIterations),
	}
}

// entry is a fingerprint with the hash of one of its two buckets.
type entry struct {
	hash        uint64
	fingerprint byte
}

func entryOf(item []byte) entry {
	hash := murmur.Sum64(item, 0)
	return entry{hash, byte(hash%255 + 1)}
}

// alternate returns the same fingerprint in its other bucket.
func (e entry) alternate() entry {
	return entry{e.hash ^ uint64(e.fingerprint)*0x5bd1e995, e.fingerprint}
}

// offset returns the position of an entry's bucket in a layer.
func (f *Filter) offset(layer int, e entry) uint64 {
	return e.hash & (f.array.Size(layer)/f.bucketSize - 1) * f.bucketSize
}

// bucket returns a copy of the bucket at an offset. It is valid until the next call.
func (f *Filter) bucket(layer int, offset uint64) []byte {
	f.array.Read(layer, offset, f.buf[:f.bucketSize])
	return f.buf[:f.bucketSize]
}

// replaceIn changes the first slot in e's bucket that holds from, and reports whether there is one.
func (f *Filter) replaceIn(layer int, e entry, from, to byte) bool {
	offset := f.offset(layer, e)
	i := bytes.IndexByte(f.bucket(layer, offset), from)
	if i >= 0 && from != to {
		f.array.SetByte(layer, offset+uint64(i), to)
	}
	return i >= 0
}

// replace is like replaceIn, but tries both buckets of e.
func (f *Filter) replace(layer int, e entry, from, to byte) bool {
	return f.replaceIn(layer, e, from, to) || f.replaceIn(layer, e.alternate(), from, to)
}

// replaceNewest is like replace, but tries all layers, starting with the newest.
func (f *Filter) replaceNewest(e entry, from, to byte) bool {
	for layer := f.array.Layers() - 1; layer >= 0; layer-- {
		if f.replace(layer, e, from, to) {
			return true
		}
	}
	return false
}

func (f *Filter) contains(e entry) bool { return f.replaceNewest(e, e.fingerprint, e.fingerprint) }

// appendPages appends the pages of both buckets of an item in a layer.
func (f *Filter) appendPages(ids []paged.PageID, layer int, e entry) []paged.PageID {
	for _, offset := range [...]uint64{f.offset(layer, e), f.offset(layer, e.alternate())} {
		for id := paged.PageOf(layer, offset); id <= paged.PageOf(layer, offset+f.bucketSize-1); id++ {
			ids = append(ids, id)
		}
	}
	return ids
}

// preload reads the buckets of items in the layers from first onward.
func (f *Filter) preload(items [][]byte, first int) {
	if f.array.Total() <= paged.InlineBytes {
		return
	}
	var ids []paged.PageID
	for layer := first; layer < f.array.Layers(); layer++ {
		for _, item := range items {
			ids = f.appendPages(ids, layer, entryOf(item))
		}
		f.array.Preload(ids)
		ids = ids[:0]
	}
}

// each calls fn for the items in order. It reads the buckets of many items together, in the layers
// from first onward.
func (f *Filter) each(items [][]byte, first int, fn func(e entry) error) error {
	const batchItems = 256
	for batch := range slices.Chunk(items, batchItems) {
		if len(batch) > 1 {
			f.preload(batch, first)
		}
		for _, item := range batch {
			if err := cmp.Or(fn(entryOf(item)), f.array.Err()); err != nil {
				return err
			}
		}
	}
	return nil
}

// Contains calls reply for each item, in order, with whether it is probably in the filter.
func (f *Filter) Contains(items [][]byte, reply func(found bool)) error {
	return f.each(items, 0, func(e entry) error {
		reply(f.contains(e))
		return nil
	})
}

// Count returns an upper bound on the number of times that an item is in the filter.
func (f *Filter) Count(item []byte) (int64, error) {
	e := entryOf(item)
	n := f.count(e, e.fingerprint)
	return int64(n), f.array.Err()
}

// count returns the number of slots that hold b, in all buckets of e.
func (f *Filter) count(e entry, b byte) (n int) {
	for layer := range f.array.Layers() {
		first, second := f.offset(layer, e), f.offset(layer, e.alternate())
		if n += bytes.Count(f.bucket(layer, first), []byte{b}); second != first {
			n += bytes.Count(f.bucket(layer, second), []byte{b})
		}
	}
	return n
}

// Outcome is the result of adding one item. Its values are those of CF.INSERTNX.
type Outcome int

// The outcomes of Add. Only Added changes the filter.
const (
	Full    Outcome = -1
	Present Outcome = 0
	Added   Outcome = 1
)

// All items of a command share one budget of evictions. Otherwise each item could cause up to
// MaxIterations evictions in a full filter, and a small request would take seconds.
const evictionsPerItem = 64

// WithinEvictionBudget reports whether Add can evict maxIterations times for each of n items, and
// therefore places them exactly as Redis does.
func WithinEvictionBudget(n int, maxIterations uint64) bool {
	return uint64(n)*maxIterations <= MaxIterations+uint64(n)*evictionsPerItem
}

// Add adds items in order, and calls reply with the outcome of each. If unique is set, it skips
// those that are probably present. The filter grows to at most layerLimit layers.
func (f *Filter) Add(items [][]byte, unique bool, layerLimit int, reply func(Outcome)) error {
	allowance, first := uint64(MaxIterations), f.array.Layers()-1
	if unique {
		first = 0
	}
	if f.items == 0 && f.deletions == 0 {
		f.array.Renew()
	}
	return f.each(items, first, func(e entry) error {
		allowance += evictionsPerItem
		if unique && f.contains(e) {
			reply(Present)
			return nil
		}
		if !f.replaceNewest(e, 0, e.fingerprint) && !f.evict(e, &allowance) {
			if err := f.grow(layerLimit); errors.Is(err, paged.ErrTooLarge) {
				reply(Full)
				return nil
			} else if err != nil {
				return err
			}
			f.replace(f.array.Layers()-1, e, 0, e.fingerprint)
		}
		f.items++
		f.array.MarkDirty(f)
		reply(Added)
		return nil
	})
}

// evict inserts e into the newest layer by moving a chain of fingerprints to their other buckets.
// If the chain does not reach a free slot, it restores every slot and returns false.
func (f *Filter) evict(e entry, allowance *uint64) bool {
	type slot struct {
		offset      uint64
		fingerprint byte
	}
	layer, undo := f.array.Layers()-1, make([]slot, 0, 32)
	for i := uint64(0); i < f.maxIterations && *allowance > 0; i++ {
		*allowance--
		offset := f.offset(layer, e) + i%f.bucketSize
		victim := f.array.Byte(layer, offset)
		f.array.SetByte(layer, offset, e.fingerprint)
		undo = append(undo, slot{offset, victim})
		if e = (entry{e.hash, victim}).alternate(); f.replaceIn(layer, e, 0, victim) {
			return true
		}
	}
	for _, s := range slices.Backward(undo) {
		f.array.SetByte(layer, s.offset, s.fingerprint)
	}
	return false
}

func (f *Filter) grow(layerLimit int) error {
	layers := f.array.Layers()
	if f.expansion == 0 || layers >= min(layerLimit, maxLayers) {
		return paged.ErrTooLarge
	}
	return f.array.AddLayer(f.array.Size(layers-1) * f.expansion)
}

// Delete removes one occurrence of an item, and reports whether there was one. After many
// deletions it also performs a step of a compaction.
func (f *Filter) Delete(item []byte) (bool, error) {
	e := entryOf(item)
	if !f.replaceNewest(e, e.fingerprint, 0) {
		return false, f.array.Err()
	}
	f.array.MarkDirty(f)
	due := f.deletionCompacts()
	f.items -= min(f.items, 1) // a loaded header may understate the items
	if f.deletions++; due {
		return true, f.compact(deleteBudget, false)
	}
	return true, f.array.Err()
}

// Access is the way in which a command uses its items.
type Access int

// The kinds of access for Probe and PagesPerItem.
const (
	Reading Access = iota
	Adding
	Deleting
)

// Probe calls cold with each sub-key that must be read from disk for items. It returns false if the
// reads cannot be predicted: if rec is not a valid filter, or if an eviction or a compaction is
// possible.
func Probe(t *engine.Txn, k engine.Key, rec *engine.Record, items [][]byte, access Access, cold func(sub []byte)) bool {
	if rec.Type != Code {
		return false
	}
	f := new(Filter)
	state, err := f.array.Probe(t, k, rec, cold)
	if err != nil || f.parseState(state) != nil || access == Deleting && f.deletionCompacts() {
		return false
	}
	f.preload(items, 0)
	if access == Adding {
		// The items may compete for slots, so each item needs as many free slots as there are
		// items.
		for _, item := range items {
			if f.count(entryOf(item), 0) < len(items) {
				return false
			}
		}
	}
	return f.array.Err() == nil
}

// PagesPerItem returns how many buckets one item may access in the filter whose record is rec. It
// returns 0 for any other record.
func PagesPerItem(rec *engine.Record, access Access) int {
	f := new(Filter)
	if f.array.Inspect(rec, Code, f.parseState) != nil {
		return 0
	}
	n := 2 * f.array.Layers()
	switch {
	case access == Adding:
		n += int(f.maxIterations)
	case access == Deleting && f.deletionCompacts():
		n += deleteBudget
	}
	return n
}
