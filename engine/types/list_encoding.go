package types

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// ListEncoding returns the OBJECT ENCODING of a list's record.
func ListEncoding(rec engine.Record) string {
	var s listState
	if rec.Encoding == keys.EncodingSpread && s.decode(rec.Value, rec.Count) == nil && s.quicklist {
		return "quicklist"
	}
	return "listpack"
}

// The following limits implement list-max-listpack-size (t_list.c and quicklist.c in Redis 7.2). A
// list becomes a quicklist when it no longer fits in one listpack, and becomes a listpack again
// when it shrinks to half of the limit.

// listpackSizes are the size limits, in bytes, for the settings -1 to -5.
var listpackSizes = [...]uint64{4 << 10, 8 << 10, 16 << 10, 32 << 10, 64 << 10}

const (
	// listpackSafe is the size limit that applies when the setting is an element count.
	listpackSafe = 8 << 10
	// listpackOverhead is the size of a listpack's header and terminator.
	listpackOverhead = 7
)

// listpackLimits returns the maximum size and element count of a listpack. 0 means no limit.
func listpackLimits(p *engine.Packing) (size uint64, count int64) {
	if p.ListSize < 0 {
		return listpackSizes[min(-(p.ListSize+1), len(listpackSizes)-1)], 0
	}
	return 0, int64(max(p.ListSize, 1))
}

// exceedsListpack reports whether adding others to a list of count elements and the given size
// would exceed the listpack limits.
func exceedsListpack(p *engine.Packing, bytes uint64, count int64, others [][]byte) bool {
	bytes += listpackOverhead
	for _, e := range others {
		bytes += uint64(len(e))
	}
	maxBytes, maxCount := listpackLimits(p)
	if maxCount > 0 {
		return bytes > listpackSafe || count+int64(len(others)) > maxCount
	}
	return bytes > maxBytes
}

// saveShrunk saves the list after a removal, updating its Redis encoding.
func (l *List) saveShrunk() error {
	if l.quicklist {
		maxBytes, maxCount := listpackLimits(l.txn.Packing())
		fits := l.listpack+listpackOverhead <= maxBytes/2
		if maxCount > 0 {
			fits = l.Len() <= maxCount/2
		}
		l.quicklist = !fits
	}
	return l.save()
}

// packList encodes elements as consecutive entries.
func packList(elements [][]byte) []byte {
	size := 0
	for _, e := range elements {
		size += entryLen(len(e))
	}
	b := make([]byte, 0, size)
	for _, e := range elements {
		b = appendEntry(b, e)
	}
	return b
}

// unpackList decodes a packed list. The elements alias b, and the slice has capacity for one more.
func unpackList(b []byte) ([][]byte, error) {
	n := 0
	for rest, err := b, error(nil); len(rest) > 0; n++ {
		if _, rest, err = takeEntry(rest); err != nil {
			return nil, err
		}
	}
	if n == 0 {
		return nil, errPacked
	}
	elements := make([][]byte, 0, n+1)
	for len(b) > 0 {
		var e []byte
		e, b, _ = takeEntry(b)
		elements = append(elements, e)
	}
	return elements, nil
}
