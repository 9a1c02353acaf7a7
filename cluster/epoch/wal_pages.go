package epoch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
)

// bbolt checksums only its two meta pages, and follows the offsets in all others through unsafe
// pointers. A wrong one can exhaust the stack or the heap, from which Go cannot recover. This file
// checks the structure of a database before bbolt reads it. Integers are in native byte order.
//
//	page:           number(8) kind(2) count(2) overflow pages(4) body
//	meta body:      magic(4) version(4) page size(4) flags(4) bucket free list(8) pages(8)
//	                transaction(8) FNV-1a(8)
//	free list body: count times page(8)
//	branch element: key position(4) key size(4) page(8)
//	leaf element:   is bucket(4) key position(4) key size(4) value size(4)
//	bucket:         root page(8) sequence(8), followed by a leaf page if the root is 0
//
// A key's position is relative to its element, and its value follows it.
const (
	boltBranch   = 0x01
	boltLeaf     = 0x02
	boltFreeList = 0x10

	boltMagic   = 0xed0cdaed
	boltVersion = 2

	boltHeaderSize  = 16
	boltElementSize = 16
	boltBucketSize  = 16
	boltMetaSize    = 64
)

func native16(b []byte) uint64 { return uint64(binary.NativeEndian.Uint16(b)) }
func native32(b []byte) uint64 { return uint64(binary.NativeEndian.Uint32(b)) }
func native64(b []byte) uint64 { return binary.NativeEndian.Uint64(b) }

// boltFile is a database that is being checked.
type boltFile struct {
	data            []byte
	pageSize, pages uint64
	claimed         map[uint64]bool
}

// checkBoltFile returns an error unless every offset that bbolt would follow is within bounds, and
// no page has two uses. It ignores the content of free pages, which a crash may have torn.
func checkBoltFile(data []byte) error {
	f := &boltFile{data: data, pageSize: uint64(os.Getpagesize()), claimed: map[uint64]bool{0: true, 1: true}}
	meta := f.meta(0)
	if meta != nil {
		f.pageSize = native32(meta[8:])
	}
	if other := f.meta(1); meta == nil || other != nil && native64(other[48:]) > native64(meta[48:]) {
		meta = other
	}
	if meta == nil || native64(meta[56:]) == 0 || native32(meta[8:]) != f.pageSize || f.pageSize < boltHeaderSize+boltMetaSize {
		return errors.New("the meta page is invalid")
	}
	if f.pages = native64(meta[40:]); f.pages > uint64(len(data))/f.pageSize {
		return errors.New("the file is truncated")
	}
	if root := native64(meta[16:]); !f.validNode(f.page(root), true) {
		return fmt.Errorf("page %d, or one that it refers to, is invalid", root)
	}
	if list := native64(meta[32:]); !f.validFreeList(f.page(list)) {
		return fmt.Errorf("page %d is not a valid free list", list)
	}
	return nil
}

// meta returns the body of a meta page if bbolt would accept it, as it does with a checksum of 0.
func (f *boltFile) meta(n uint64) []byte {
	at := n*f.pageSize + boltHeaderSize
	if at+boltMetaSize > uint64(len(f.data)) {
		return nil
	}
	b, h := f.data[at:], fnv.New64a()
	_, _ = h.Write(b[:56]) // never fails
	if sum := native64(b[56:]); native32(b) != boltMagic || native32(b[4:]) != boltVersion || sum != 0 && sum != h.Sum64() {
		return nil
	}
	return b
}

// claim records a use of a page, and reports whether the page exists and has no other use.
func (f *boltFile) claim(n uint64) bool {
	ok := n < f.pages && !f.claimed[n]
	f.claimed[n] = true
	return ok
}

// page claims and returns a page with its overflow pages, or returns nil.
func (f *boltFile) page(n uint64) []byte {
	if !f.claim(n) {
		return nil
	}
	p := f.data[n*f.pageSize:]
	overflow := native32(p[12:])
	for i := range overflow {
		if !f.claim(n + 1 + i) {
			return nil
		}
	}
	if native64(p) != n {
		return nil
	}
	return p[:(1+overflow)*f.pageSize]
}

// validFreeList rejects the encoding for 65,535 or more pages, which exceed maxMetaBytes.
func (f *boltFile) validFreeList(p []byte) bool {
	if p == nil || native16(p[8:]) != boltFreeList {
		return false
	}
	for i := range native16(p[10:]) {
		if at := boltHeaderSize + 8*i; at+8 > uint64(len(p)) || !f.claim(native64(p[at:])) {
			return false
		}
	}
	return true
}

// validNode checks a subtree. The top-level tree has only buckets, and raft-wal nests none.
func (f *boltFile) validNode(p []byte, top bool) bool {
	if len(p) < boltHeaderSize {
		return false
	}
	kind, count := native16(p[8:]), native16(p[10:])
	ok := (kind == boltLeaf || kind == boltBranch && count > 0) && boltHeaderSize+count*boltElementSize <= uint64(len(p))
	for i := uint64(0); ok && i < count; i++ {
		if e := p[boltHeaderSize+i*boltElementSize:]; kind == boltLeaf {
			ok = f.validLeafElement(e, top)
		} else {
			ok = native32(e)+native32(e[4:]) <= uint64(len(e)) && f.validNode(f.page(native64(e[8:])), top)
		}
	}
	return ok
}

// validLeafElement checks the element at the start of e, which extends to the end of its page.
func (f *boltFile) validLeafElement(e []byte, top bool) bool {
	isBucket, at, size := native32(e)&1 != 0, native32(e[4:])+native32(e[8:]), native32(e[12:])
	switch {
	case isBucket != top || at+size > uint64(len(e)):
		return false
	case !isBucket:
		return true
	case size < boltBucketSize:
		return false
	case native64(e[at:]) != 0:
		return f.validNode(f.page(native64(e[at:])), false)
	}
	inline := e[at+boltBucketSize : at+size]
	return f.validNode(inline, false) && native16(inline[8:]) == boltLeaf && native64(inline) == 0
}
