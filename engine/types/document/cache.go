package document

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// This file reads, writes and frees pages, and keeps the counts in the header exact.

// The prefixes of sub-keys.
const (
	indexPrefix = 'n'
	pagePrefix  = 'p'
)

const (
	// prefixLen is the length of a prefix and a page number.
	prefixLen = 1 + 8
	// cachedPages limits the clean pages that a Document caches and, separately, the dirty pages
	// of a new collection.
	cachedPages = 256
	// pointReads is the number of pages that a Document reads with GetSub before it switches to
	// WalkSub. GetSub is faster than WalkSub, but its results count towards the transaction's
	// memory, and it cannot stream a reply.
	pointReads = 16
	// readBlock is the number of consecutive pages that one WalkSub reads.
	readBlock = 8
)

// pageCache is the part of a Document that is valid only for its current collection ID.
type pageCache struct {
	nextPage     uint64
	clean, dirty map[uint64]*page // dirty takes precedence
	freed        freedPages
	reads        int
	indexDeletes int // see maxIndexDeletes

	entries  map[string]uint64 // changed index entries, by sub-key: an ordinal, or deletedEntry
	buffered int               // bytes in dirty and in the keys of entries
	charged  int               // memory for dirty and entries that is charged to the transaction
	checked  int               // the value of charged at the last call of limitBuffers
}

func subKey(prefix byte, number uint64) []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, prefixLen), prefix), number)
}

func subRange(prefix byte, from, to uint64) engine.SubRange {
	return engine.SubRange{From: subKey(prefix, from), To: subKey(prefix, to)}
}

// count adds n sub-keys of the size of sub and value to the header's totals. n may be negative.
func (d *Document) count(n int, sub, value []byte) {
	d.header.Count += uint64(n)
	d.header.Bytes += uint64(n) * keys.SubBytes(sub, value)
}

// read returns a page, or the zero page after an error.
func (d *Document) read(number uint64) *page {
	p := cmp.Or(d.dirty[number], d.clean[number])
	if p == nil && d.err == nil && d.Paged() {
		d.fetch(number)
		p = d.clean[number]
	}
	if p == nil || d.err != nil {
		d.fail(errCorrupt)
		return &page{}
	}
	return p
}

// fetch adds a stored page to the cache, unless it is missing or malformed.
func (d *Document) fetch(number uint64) {
	if d.clean == nil || len(d.clean) >= cachedPages {
		d.clean = make(map[uint64]*page)
	}
	if d.reads++; d.reads <= pointReads {
		stored, _, err := d.txn.GetSub(d.key.Slot, d.header.ID, subKey(pagePrefix, number))
		d.clean[number] = decodePage(number, stored, (*pager)(d))
		d.fail(err)
		return
	}
	first := number - number%readBlock
	block := subRange(pagePrefix, first, first+readBlock)
	d.fail(d.txn.WalkSub(d.key.Slot, d.header.ID, block, false, func(sub, stored []byte) bool {
		if len(sub) == prefixLen {
			n := binary.BigEndian.Uint64(sub[1:])
			d.clean[n] = decodePage(n, bytes.Clone(stored), (*pager)(d))
		}
		return true
	}))
}

// allocate returns a placeholder for a new page, which must then be written.
func (d *Document) allocate() *page {
	if !d.Paged() && d.err == nil {
		d.header.Encoding = keys.EncodingSpread
		d.header.ID, d.err = d.txn.NewID(d.key.Slot)
	}
	d.nextPage++
	return &page{number: d.nextPage - 1}
}

// write replaces the current version of a page, and returns the entry for its parent.
func (d *Document) write(old *page, stored []byte, ordinal uint64) child {
	p := decodePage(old.number, stored, (*pager)(d))
	if p == nil || d.err != nil {
		d.fail(errCorrupt)
		return child{}
	}
	sub := subKey(pagePrefix, p.number)
	if old.stored != nil {
		d.count(-1, sub, old.stored)
	}
	d.count(1, sub, stored)
	if d.dirty == nil {
		d.dirty = make(map[uint64]*page)
	}
	d.discardDirty(p.number)
	d.buffer(len(stored))
	if d.dirty[p.number] = p; len(d.dirty) >= cachedPages && !d.buffering() {
		d.flushPages()
	}
	return child{count: p.count, page: p.number, ordinal: ordinal}
}

// flushPages passes the dirty pages to the transaction.
func (d *Document) flushPages() {
	for _, number := range slices.Sorted(maps.Keys(d.dirty)) {
		if delete(d.clean, number); d.err == nil {
			d.err = d.txn.PutSub(d.key.Slot, d.header.ID, subKey(pagePrefix, number), d.dirty[number].stored)
		}
		d.discardDirty(number)
	}
}

func (d *Document) discardDirty(number uint64) {
	if p := d.dirty[number]; p != nil {
		d.buffered -= len(p.stored)
		delete(d.dirty, number)
	}
}
