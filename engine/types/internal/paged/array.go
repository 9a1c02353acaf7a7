// Package paged stores the byte arrays of Bloom filters, cuckoo filters, count-min sketches and
// top-k. An array consists of layers, each of a fixed size and initially zero. The data type that
// uses the array, called its owner, keeps further state in the same meta record.
//
// An array of at most InlineBytes is stored in the meta record:
//
//	meta      layers(uvarint) [size(uvarint)]… [contents]… state
//
// A larger one is spread over pages, and stays so if it shrinks:
//
//	meta      layers(uvarint) [size(uvarint)]… state
//	sub-keys  layer(2) page(6) → 128 bytes; numbers are big endian
//	          0xFF 0xFF …      → the owner's own sub-keys; see ExtraPrefix
//
// A page of zeros is never stored, so an empty array of any size takes no space. The last page of a
// layer is padded with zeros. Pages are small because one item changes several scattered bytes, and
// the log holds every changed page in full.
//
// Header.Count is the number of pages, stored or not. Serializing an array takes time in proportion
// to that number, and the server weighs requests by it.
package paged

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
)

const (
	// PageSize is the size of a page in bytes.
	PageSize = 128
	// InlineBytes is the maximum total size of an array that is stored in its meta record.
	InlineBytes = 2 << 10
	// MaxBytes is the maximum total size of an array. It bounds the time that an export takes.
	MaxBytes = 256 << 30
	// MaxLayers is the maximum number of layers.
	MaxLayers = 1<<16 - 1
	// ExtraPrefix starts the sub-keys that an owner stores beside the pages. See Array.ID.
	ExtraPrefix = "\xff\xff"
)

// ErrTooLarge means that an array would exceed MaxBytes or MaxLayers.
var ErrTooLarge = errors.New("paged: the array would be too large")

var errCorrupt = fmt.Errorf("%w: malformed paged array", engine.ErrCorrupt)

// Array is a handle for the value at one key. It is valid until the command ends, and must not be
// copied. The owner calls MarkDirty when it changes the array or its state.
//
// Accessors return no errors. After the first error they read zeros, and Err and Save return that
// error. Positions must be within their layer.
type Array struct {
	txn    *engine.Txn
	key    engine.Key
	header keys.Header
	err    error

	sizes []uint64
	total uint64
	// inline holds the concatenated layers if header.ID is 0. It aliases the record unless owned.
	inline []byte
	owned  bool

	cache cache
	cold  func(sub []byte) // see Probe

	sizesBuf [4]uint64
	subBuf   [subLen]byte
}

// Open binds a to the value at k, which must have the given type, and returns the owner's state.
// The state must not be modified. If k does not exist, a has no layers.
func (a *Array) Open(t *engine.Txn, k engine.Key, code keys.Type) (state []byte, found bool, err error) {
	rec, found, err := types.ReadRecord(t, k, code)
	if !found {
		a.Init(t, k, code)
		return nil, false, err
	}
	state, err = a.Parse(&rec)
	a.txn, a.key = t, k
	return state, err == nil, err
}

// Init binds a to k as a new array without layers or an expiry. Save replaces any existing value.
func (a *Array) Init(t *engine.Txn, k engine.Key, code keys.Type) {
	*a = Array{txn: t, key: k, header: keys.Header{Type: code}}
	a.sizes = a.sizesBuf[:0]
}

// Reset removes all layers and extra sub-keys, but keeps the expiry. Other handles can read the old
// pages until the transaction ends.
func (a *Array) Reset() {
	expireAt := a.header.ExpireAt
	a.Init(a.txn, a.key, a.header.Type)
	a.header.ExpireAt = expireAt
}

// Parse decodes a meta record and returns the owner's state. The array can then report its sizes
// and create a Verifier without a transaction.
func (a *Array) Parse(rec *engine.Record) (state []byte, err error) {
	*a = Array{header: rec.Header}
	a.sizes = a.sizesBuf[:0]
	layers, n := binary.Uvarint(rec.Value)
	if n <= 0 || layers > MaxLayers {
		return nil, errCorrupt
	}
	state = rec.Value[n:]
	for range layers {
		size, n := binary.Uvarint(state)
		if n <= 0 || size > MaxBytes-a.total {
			return nil, errCorrupt
		}
		a.sizes, a.total, state = append(a.sizes, size), a.total+size, state[n:]
	}
	if rec.ID != 0 {
		return state, nil
	}
	if a.total > InlineBytes || a.total > uint64(len(state)) {
		return nil, errCorrupt
	}
	a.inline = state[:a.total:a.total]
	return state[a.total:], nil
}

// Inspect is Parse for a record of any type. It passes the state to the owner's parseState, or
// returns an error if the record does not have the given type.
func (a *Array) Inspect(rec *engine.Record, code keys.Type, parseState func([]byte) error) error {
	if rec.Type != code {
		return errCorrupt
	}
	state, err := a.Parse(rec)
	if err != nil {
		return err
	}
	return parseState(state)
}

// Probe is like Open for a record that is in memory, but the array never reads from disk. It passes
// the sub-key of a page that would need a read to cold, and treats the page as zeros. The caller
// must not write.
func (a *Array) Probe(t *engine.Txn, k engine.Key, rec *engine.Record, cold func(sub []byte)) (state []byte, err error) {
	state, err = a.Parse(rec)
	a.txn, a.key, a.cold = t, k, cold
	return state, err
}

// Err returns the first error of an accessor.
func (a *Array) Err() error { return a.err }

func (a *Array) fail(err error) {
	if a.err == nil {
		a.err = err
	}
}

// Layers returns the number of layers.
func (a *Array) Layers() int { return len(a.sizes) }

// Size returns the size of a layer in bytes.
func (a *Array) Size(layer int) uint64 { return a.sizes[layer] }

// Total returns the size of all layers in bytes.
func (a *Array) Total() uint64 { return a.total }

// AddLayer appends a layer of zeros. After ErrTooLarge the array is unchanged.
func (a *Array) AddLayer(size uint64) error {
	if size > MaxBytes-a.total || len(a.sizes) == MaxLayers {
		return ErrTooLarge
	}
	if a.total+size > InlineBytes {
		a.spread()
	}
	if a.header.ID == 0 && a.err == nil {
		a.own()
		a.inline = append(a.inline, make([]byte, size)...)
	}
	a.sizes, a.total = append(a.sizes, size), a.total+size
	return a.err
}

// RemoveLayer removes the last layer, which must contain only zeros.
func (a *Array) RemoveLayer() {
	last := len(a.sizes) - 1
	a.sizes, a.total = a.sizes[:last], a.total-a.sizes[last]
	if a.header.ID == 0 {
		a.inline = a.inline[:a.total]
	}
}

// ID spreads the array if it is inline, and returns the id of its sub-keys. The owner may store
// sub-keys that start with ExtraPrefix under it, and must account for them with AddBytes.
func (a *Array) ID() (uint64, error) {
	a.spread()
	return a.header.ID, a.err
}

// Renew gives a stored array that has no sub-keys a new id. The engine caches all sub-keys of an id
// only if the transaction that allocates the id also writes to it. Without Renew, the pages of an
// array that was created empty would be read back from Pebble after every drain.
//
// The old id has to be reclaimed, so an owner whose array is often emptied should not call Renew
// each time.
func (a *Array) Renew() {
	// Count is 0 until Save, so an id that this handle allocated is not replaced.
	if h := &a.header; h.ID != 0 && h.Count > 0 && h.Bytes == 0 && a.err == nil {
		h.Count = 0
		h.ID, a.err = a.txn.NewID(a.key.Slot)
	}
}

// AddBytes adds the change in keys.SubBytes of the owner's sub-keys to the header.
func (a *Array) AddBytes(delta int64) { a.header.Bytes += uint64(delta) }

// spread moves the contents of an inline array to pages.
func (a *Array) spread() {
	if a.header.ID != 0 || a.err != nil {
		return
	}
	if a.header.ID, a.err = a.txn.NewID(a.key.Slot); a.err != nil {
		return
	}
	a.header.Encoding = keys.EncodingSpread
	for layer, size := range a.sizes {
		a.Write(layer, 0, a.inline[:size])
		a.inline = a.inline[size:]
	}
	a.inline = nil
}

// own makes the inline contents writable.
func (a *Array) own() {
	if !a.owned {
		a.inline, a.owned = slices.Clone(a.inline), true
	}
}

func (a *Array) inlineLayer(layer int) []byte {
	p := a.inline
	for _, size := range a.sizes[:layer] {
		p = p[size:]
	}
	return p[:a.sizes[layer]]
}

func (a *Array) pageCount() (n uint64) {
	for _, size := range a.sizes {
		n += (size + PageSize - 1) / PageSize
	}
	return n
}

// MarkDirty makes the transaction save the owner, which must call Save.
func (a *Array) MarkDirty(owner engine.Handle) { a.txn.MarkDirty(a.key, owner) }

// Save writes the changed pages, and the meta record with the owner's state.
func (a *Array) Save(state []byte) error {
	a.txn.MarkClean(a.key)
	if a.Flush(); a.err != nil {
		return a.err
	}
	if a.header.ID != 0 {
		a.header.Count = a.pageCount()
	}
	var buf [256]byte
	value := binary.AppendUvarint(buf[:0], uint64(len(a.sizes)))
	for _, size := range a.sizes {
		value = binary.AppendUvarint(value, size)
	}
	return a.txn.Put(a.key, a.header, append(append(value, a.inline...), state...))
}

// Uvarints decodes the integers at the start of an owner's state, and returns what follows them.
func Uvarints(state []byte, into ...*uint64) (rest []byte, ok bool) {
	for _, field := range into {
		value, n := binary.Uvarint(state)
		if n <= 0 {
			return nil, false
		}
		*field, state = value, state[n:]
	}
	return state, true
}
