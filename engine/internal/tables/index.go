package tables

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2/sstable/block"

	"github.com/cairndb/cairn/engine/keys"
)

// blockIndex maps a key to the data block of a table that may hold it. It takes about 8 bytes per
// block, a third of what Pebble's index blocks take.
//
// An entry is a block's separator, which is at least the block's last key, and its length:
//
//	shared(uvarint) unshared(uvarint) unshared bytes of the separator, length(uvarint)
//
// Entries form groups of adjacent blocks. A group's first separator is stored in full, and the
// others omit the prefix that they share with their predecessor.
type blockIndex struct {
	entries []byte
	groups  []indexGroup
	end     uint64 // end offset of the last block in the file
}

type indexGroup struct {
	prefix uint64 // abbreviation of the group's last separator; see abbreviate
	offset uint64 // file offset of the group's first block
	start  int    // position of the group in entries
}

const groupEntries = 16

// abbreviate returns a number that orders keys by their first 8 bytes. That is enough for records,
// whose keys begin with a slot and a hash.
func abbreviate(key []byte) uint64 {
	if len(key) >= 8 {
		return binary.BigEndian.Uint64(key)
	}
	var b [8]byte
	copy(b[:], key)
	return binary.BigEndian.Uint64(b[:])
}

// indexBuilder builds a blockIndex from blocks in ascending order.
type indexBuilder struct {
	blockIndex
	previous []byte
	inGroup  int
}

func (b *indexBuilder) add(separator []byte, h block.Handle) {
	shared := 0
	if b.inGroup++; len(b.groups) == 0 || b.inGroup == groupEntries || h.Offset != b.end {
		b.groups, b.inGroup = append(b.groups, indexGroup{offset: h.Offset, start: len(b.entries)}), 0
	} else {
		shared = commonPrefix(separator, b.previous)
	}
	b.groups[len(b.groups)-1].prefix = abbreviate(separator)
	b.entries = binary.AppendUvarint(b.entries, uint64(shared))
	b.entries = binary.AppendUvarint(b.entries, uint64(len(separator)-shared))
	b.entries = append(b.entries, separator[shared:]...)
	b.entries = binary.AppendUvarint(b.entries, h.Length)
	b.previous, b.end = append(b.previous[:0], separator...), h.Offset+h.Length+block.TrailerLen
}

func commonPrefix(a, b []byte) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

func (b *indexBuilder) finish() blockIndex {
	return blockIndex{entries: slices.Clone(b.entries), groups: slices.Clone(b.groups), end: b.end}
}

func (x *blockIndex) bytes() int64 { return int64(cap(x.entries) + 24*cap(x.groups)) }

// decodeEntry returns the first entry of p and the rest of p.
func decodeEntry(p []byte) (shared int, unshared []byte, length uint64, rest []byte) {
	if u := int(p[1]); p[0]|p[1] < 0x80 && p[2+u] >= 0x80 && p[3+u] < 0x80 { // the usual sizes
		return int(p[0]), p[2 : 2+u], uint64(p[2+u]&0x7f) | uint64(p[3+u])<<7, p[4+u:]
	}
	s, n := binary.Uvarint(p)
	u, m := binary.Uvarint(p[n:])
	p = p[n+m:]
	length, n = binary.Uvarint(p[u:])
	return int(s), p[:u], length, p[int(u)+n:]
}

// find returns the first block whose separator is at least key.
func (x *blockIndex) find(key []byte) (block.Handle, bool) {
	prefix := abbreviate(key)
	// Find the first group whose separators are all at least key. The block is that group's first,
	// or is in the group before.
	g := sort.Search(len(x.groups), func(i int) bool {
		if x.groups[i].prefix < prefix {
			return false
		}
		if i > 0 && x.groups[i-1].prefix > prefix {
			return true
		}
		_, first, _, _ := decodeEntry(x.entries[x.groups[i].start:])
		return bytes.Compare(first, key) >= 0
	})
	matched := 0 // the length of the prefix that key shares with the last separator
	for g = max(g-1, 0); g < len(x.groups); g++ {
		for p, offset := x.group(g), x.groups[g].offset; len(p) > 0; {
			shared, unshared, length, rest := decodeEntry(p)
			if shared <= matched { // otherwise it repeats the byte that made the last one too small
				n := commonPrefix(unshared, key[shared:])
				if matched = shared + n; matched == len(key) || n < len(unshared) && unshared[n] > key[matched] {
					return block.Handle{Offset: offset, Length: length}, true
				}
			}
			p, offset = rest, offset+length+block.TrailerLen
		}
	}
	return block.Handle{}, false
}

// findLast returns the last block that may have keys before limit.
func (x *blockIndex) findLast(limit []byte) (block.Handle, bool) {
	if h, ok := x.find(limit); ok {
		return h, true
	}
	return x.before(x.end)
}

// rangeOfID returns the blocks that may hold the id of a sub-key for which find has succeeded.
func (x *blockIndex) rangeOfID(key []byte) byteRange {
	p, _ := keys.Parse(key)
	first, _ := x.find(key[:idPrefixLen])
	last, _ := x.findLast(keys.AppendSubEnd(make([]byte, 0, 16), p.Slot, p.ID))
	return rangeOf(first).union(rangeOf(last))
}

// next returns the block that follows h, which must be in the index.
func (x *blockIndex) next(h block.Handle) (block.Handle, bool) {
	g := sort.Search(len(x.groups), func(i int) bool { return x.groups[i].offset > h.Offset })
	for g--; g < len(x.groups); g++ {
		for p, offset := x.group(g), x.groups[g].offset; len(p) > 0; {
			_, _, length, rest := decodeEntry(p)
			if offset > h.Offset {
				return block.Handle{Offset: offset, Length: length}, true
			}
			p, offset = rest, offset+length+block.TrailerLen
		}
	}
	return block.Handle{}, false
}

// before returns the last block that starts before an offset.
func (x *blockIndex) before(limit uint64) (h block.Handle, ok bool) {
	g := sort.Search(len(x.groups), func(i int) bool { return x.groups[i].offset >= limit }) - 1
	if g < 0 {
		return h, false
	}
	for p, offset := x.group(g), x.groups[g].offset; len(p) > 0 && offset < limit; offset = rangeOf(h).end {
		h.Offset = offset
		_, _, h.Length, p = decodeEntry(p)
	}
	return h, true
}

// group returns the entries of a group.
func (x *blockIndex) group(g int) []byte {
	if g+1 < len(x.groups) {
		return x.entries[x.groups[g].start:x.groups[g+1].start]
	}
	return x.entries[x.groups[g].start:]
}
