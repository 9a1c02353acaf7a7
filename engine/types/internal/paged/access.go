package paged

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// PageID identifies a page. IDs have the order of their sub-keys.
type PageID uint64

const (
	subLen   = 8
	pageBits = 48
	// maxCachedPages bounds the memory of a command that has very many items.
	maxCachedPages = 1 << 21
	// entryBytes is the approximate memory of a cached page without its data.
	entryBytes = 96
	// chargeStep is the amount of the cache's memory that is charged to the transaction at a time.
	chargeStep = 64 << 10
)

// PageOf returns the page that holds a byte.
func PageOf(layer int, offset uint64) PageID {
	return PageID(uint64(layer)<<pageBits | offset/PageSize)
}

func (id PageID) layer() int { return int(id >> pageBits) }

// offset returns the position of the page's first byte in its layer.
func (id PageID) offset() uint64 { return uint64(id) % (1 << pageBits) * PageSize }

func (id PageID) appendTo(dst []byte) []byte { return binary.BigEndian.AppendUint64(dst, uint64(id)) }

// sub returns the sub-key of a page. It is valid until the next call.
func (a *Array) sub(id PageID) []byte { return id.appendTo(a.subBuf[:0]) }

var (
	zeroPage [PageSize]byte
	// storedPageBytes is the contribution of a page to Header.Bytes.
	storedPageBytes = keys.SubBytes(make([]byte, subLen), zeroPage[:])
)

// IsZero reports whether p contains only zeros.
func IsZero(p []byte) bool {
	for ; len(p) > PageSize; p = p[PageSize:] {
		if [PageSize]byte(p) != zeroPage {
			return false
		}
	}
	return string(p) == string(zeroPage[:len(p)])
}

// page is a page that a command has accessed.
type page struct {
	id     PageID
	data   *[PageSize]byte // may be modified only if dirty
	stored bool
	dirty  bool
}

// cache holds the pages that were accessed since the last Flush, so that a command reads and writes
// each page once, however many items it has.
type cache struct {
	pages []page
	index map[PageID]int   // nil while the pages fit in buf
	spare [][PageSize]byte // buffers for dirty pages
	buf   [16]page
	// charged and uncharged add up to the memory of the cache, in bytes.
	charged, uncharged int
}

func (c *cache) find(id PageID) *page {
	if c.index != nil {
		if i, ok := c.index[id]; ok {
			return &c.pages[i]
		}
		return nil
	}
	for i := len(c.pages) - 1; i >= 0; i-- {
		if c.pages[i].id == id {
			return &c.pages[i]
		}
	}
	return nil
}

// add returns a pointer that is valid until the next add.
func (c *cache) add(p page) *page {
	switch len(c.pages) {
	case 0:
		c.pages = c.buf[:0]
	case len(c.buf):
		c.index = make(map[PageID]int, 4*len(c.buf))
		for i := range c.pages {
			c.index[c.pages[i].id] = i
		}
	}
	if c.index != nil {
		c.index[p.id] = len(c.pages)
	}
	c.pages = append(c.pages, p)
	return &c.pages[len(c.pages)-1]
}

func (c *cache) makeDirty(p *page) {
	if len(c.spare) == 0 {
		c.spare = make([][PageSize]byte, min(len(c.pages), 64))
	}
	c.spare[0] = *p.data
	p.data, p.dirty, c.spare = &c.spare[0], true, c.spare[1:]
	c.uncharged += PageSize
}

func (a *Array) page(id PageID) *page {
	if p := a.cache.find(id); p != nil {
		return p
	}
	a.reserveEntry()
	p := page{id: id, data: &zeroPage}
	switch sub := a.sub(id); {
	case a.err != nil:
	case a.cold != nil && !a.txn.SubReady(a.key.Slot, a.header.ID, sub):
		a.cold(sub)
	default:
		var value []byte
		value, p.stored, a.err = a.txn.GetSub(a.key.Slot, a.header.ID, sub)
		if len(value) == PageSize && p.stored {
			p.data = (*[PageSize]byte)(value)
			a.cache.uncharged += PageSize
		} else if p.stored {
			a.fail(errCorrupt)
		}
	}
	return a.cache.add(p)
}

// reserveEntry accounts for one more cached page. After an error it empties the cache, because the
// caller may access many more pages before it checks Err.
func (a *Array) reserveEntry() {
	c := &a.cache
	if len(c.pages) >= maxCachedPages {
		a.fail(engine.ErrTooLarge)
	}
	// A probe accesses few pages, and is not part of a command.
	if c.uncharged += entryBytes; c.uncharged >= chargeStep && a.err == nil && a.cold == nil {
		if a.err = a.txn.Charge(c.uncharged); a.err == nil {
			c.charged, c.uncharged = c.charged+c.uncharged, 0
		}
	}
	if a.err != nil {
		c.pages, c.index = nil, nil
	}
}

// view returns at least one byte from a position onward, for reading.
func (a *Array) view(layer int, offset uint64) []byte {
	if a.header.ID == 0 && a.err == nil {
		return a.inlineLayer(layer)[offset:]
	}
	return a.page(PageOf(layer, offset)).data[offset%PageSize:]
}

// edit is like view, for writing.
func (a *Array) edit(layer int, offset uint64) []byte {
	if a.header.ID == 0 && a.err == nil {
		a.own()
		return a.inlineLayer(layer)[offset:]
	}
	p := a.page(PageOf(layer, offset))
	if !p.dirty {
		a.cache.makeDirty(p)
	}
	return p.data[offset%PageSize:]
}

// Byte returns the byte at a position.
func (a *Array) Byte(layer int, offset uint64) byte { return a.view(layer, offset)[0] }

// SetByte sets the byte at a position.
func (a *Array) SetByte(layer int, offset uint64, b byte) { a.edit(layer, offset)[0] = b }

// Uint32 returns the little-endian integer at an offset that is a multiple of 4.
func (a *Array) Uint32(layer int, offset uint64) uint32 {
	return binary.LittleEndian.Uint32(a.view(layer, offset))
}

// SetUint32 sets the little-endian integer at an offset that is a multiple of 4.
func (a *Array) SetUint32(layer int, offset uint64, n uint32) {
	binary.LittleEndian.PutUint32(a.edit(layer, offset), n)
}

// Read fills p from a position onward. For more than a few pages, use ReadRange or Scan.
func (a *Array) Read(layer int, offset uint64, p []byte) {
	for len(p) > 0 {
		n := copy(p, a.view(layer, offset))
		p, offset = p[n:], offset+uint64(n)
	}
}

// Write copies p to a position. For more than a few pages, use WriteRange.
func (a *Array) Write(layer int, offset uint64, p []byte) {
	for len(p) > 0 {
		n := copy(a.edit(layer, offset), p)
		p, offset = p[n:], offset+uint64(n)
	}
}

// Preload reads at most engine.MaxPreload pages in order, so that their disk reads and CPU cache
// misses overlap. It affects only the time that later accesses take. It overwrites ids.
func (a *Array) Preload(ids []PageID) {
	if a.header.ID == 0 {
		return
	}
	ids = slices.DeleteFunc(ids, func(id PageID) bool { return a.cache.find(id) != nil })
	slices.Sort(ids)
	ids = slices.Compact(ids)
	if a.cold == nil {
		a.txn.PreloadSubs(a.key.Slot, a.header.ID, len(ids), func(i int) []byte { return a.sub(ids[i]) })
	}
	var bufs [engine.PrefetchKeys][subLen]byte
	var subs [engine.PrefetchKeys][]byte
	for len(ids) > 0 {
		group := ids[:min(len(ids), len(subs))]
		ids = ids[len(group):]
		for i, id := range group {
			subs[i] = id.appendTo(bufs[i][:0])
		}
		a.txn.ExpectSubs(a.key.Slot, a.header.ID, subs[:len(group)])
		for _, id := range group {
			a.page(id)
		}
	}
}

// Flush writes the changed pages in order, and empties the cache. Save must follow.
func (a *Array) Flush() {
	pages := a.cache.pages
	if a.cache.charged > 0 { // the charges for the writes cover the pages from here on
		a.txn.Refund(a.cache.charged)
	}
	a.cache.pages, a.cache.index, a.cache.charged, a.cache.uncharged = nil, nil, 0, 0
	pages = slices.DeleteFunc(pages, func(p page) bool { return !p.dirty })
	slices.SortFunc(pages, func(p, q page) int { return cmp.Compare(p.id, q.id) })
	for _, p := range pages {
		a.store(p.id, p.data, p.stored)
	}
}

// store writes a page, or deletes it if it is zero. stored reports whether it exists.
func (a *Array) store(id PageID, data *[PageSize]byte, stored bool) {
	switch {
	case a.err != nil:
	case *data != zeroPage:
		if !stored {
			a.header.Bytes += storedPageBytes
		}
		a.err = a.txn.PutSub(a.key.Slot, a.header.ID, a.sub(id), data[:])
	case stored:
		a.header.Bytes -= storedPageBytes
		a.err = a.txn.DeleteSub(a.key.Slot, a.header.ID, a.sub(id))
	}
}
