package recordcache

import (
	"encoding/binary"

	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// The summary of a separated record is cached like a sub-key of the id 0, which no value has. Its
// key includes the slot's SavedRound, so writes need not invalidate it: as for FillIf, a later
// write is either in the cache, or has changed that round.

const (
	summaryLen = 4 + 1
	// shortKey is the length up to which the key of a summary is built on the stack.
	shortKey = 128
)

func appendSummaryKey(dst, key []byte, saved uint32) []byte {
	dst = keys.AppendSub(dst, binary.BigEndian.Uint16(key), 0, nil)
	return append(binary.BigEndian.AppendUint32(dst, saved), key...)
}

// FillSummary caches the summary of a meta record. For saved, see FillIf.
func (c *Cache) FillSummary(key []byte, s keys.Summary, saved uint32) {
	key = appendSummaryKey(make([]byte, 0, shortKey), key, saved)
	value := append(binary.BigEndian.AppendUint32(make([]byte, 0, summaryLen), s.Len), byte(s.Attribute))
	c.FillIf(writeset.Hash(key), key, value, &saved)
}

// Summary returns the cached summary of a meta record, or the zero Summary. The slot's lock must
// have been held since a lookup of the record itself missed.
func (c *Cache) Summary(key []byte) keys.Summary {
	key = appendSummaryKey(make([]byte, 0, shortKey), key, c.SavedRound(binary.BigEndian.Uint16(key)))
	value, ok := c.Peek(make([]byte, 0, summaryLen), writeset.Hash(key), key)
	if !ok {
		return keys.Summary{}
	}
	return keys.Summary{Len: binary.BigEndian.Uint32(value), Attribute: keys.Attribute(value[4])}
}
