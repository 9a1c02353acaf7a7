package plan

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/search/expr"
)

const (
	// maxClassBytes bounds the memory for the distinct values of a chunk. Each document with a
	// further value gets a class of its own.
	maxClassBytes = 512 << 10
	// classBytes estimates the memory of a distinct value without its text.
	classBytes = 48
	// minCachedShare is the inverse of the share of a chunk's documents that must match before the
	// classes of all its documents are computed and cached.
	minCachedShare = 16
)

// classes divides documents of one chunk into sets with identical sort keys in some fields.
type classes struct {
	of    []uint16 // by the low bits of a document
	count int
}

// Collapse makes the cursor return one candidate in place of many matches that have identical sort
// keys in the fields. Candidate.Count is their number. Several candidates may still have the same
// sort keys, and a sort key that may be truncated equals no other. Collapse must precede Next.
func (c *Cursor) Collapse(fields []int) { c.collapsed, c.fields = true, fields }

// class is the matches of a chunk that have identical sort keys.
type class struct{ first, count uint32 }

// nextCollapsed is Next after Collapse.
func (c *Cursor) nextCollapsed(ctx context.Context) ([]Candidate, error) {
	m := c.m
	m.seeker.Hold()
	defer m.seeker.Release()
	for len(c.classes) == 0 && c.part < len(m.parts) && !m.fail(ctx.Err()) {
		if p := m.parts[c.part]; c.chunkStart >= p.Reader.Docs() {
			c.part, c.chunkStart = c.part+1, 0
		} else {
			c.classes = m.countClasses(p, c.chunkStart, c.fields)
			c.chunkStart += chunkDocs
		}
	}
	n := min(len(c.classes), checkEvery)
	c.batch = c.batch[:0]
	for _, class := range c.classes[:n] {
		c.batch = append(c.batch, Candidate{Ref: Ref{c.part, class.first}, Count: class.count})
		m.identify(&c.batch[len(c.batch)-1])
	}
	if c.classes = c.classes[n:]; m.err != nil {
		return nil, m.err
	}
	return c.batch, nil
}

// countClasses returns the classes of the matches in the chunk that starts at first, in order of
// their first documents.
func (m *Matches) countClasses(p *part, first uint32, fields []int) (found []class) {
	all := roaring.New()
	all.AddRange(uint64(first), uint64(min(first+chunkDocs, p.Reader.Docs())))
	matches := roaring.And(p.matches, all)
	if matches.IsEmpty() {
		return nil
	}
	cs := m.chunkClasses(p, all, matches, fields)
	if m.err != nil {
		return nil
	}
	indexes := make([]uint32, cs.count) // 1 plus the index in found, by class
	var batch [256]uint32
	for it, n := matches.ManyIterator(), len(batch); n == len(batch); {
		n = it.NextMany(batch[:])
		for _, doc := range batch[:n] {
			index := &indexes[cs.of[uint16(doc)]]
			if *index == 0 {
				found = append(found, class{first: doc})
				*index = uint32(len(found))
			}
			found[*index-1].count++
		}
	}
	return found
}

// chunkClasses returns classes that cover at least the matches among all documents of a chunk.
func (m *Matches) chunkClasses(p *part, all, matches *roaring.Bitmap, fields []int) *classes {
	key := cacheKey{kind: cachedClasses, number: int(all.Minimum()), term: fmt.Sprint(fields)}
	if cs, ok := m.c.Cache.get(p, key).(*classes); ok {
		return cs
	}
	var docs int64
	for _, p := range m.parts {
		docs += int64(p.Reader.Docs())
	}
	// If the cache can't hold the classes of all chunks, each query would compute them again.
	if !p.cacheable() || minCachedShare*matches.GetCardinality() < all.GetCardinality() || 4*docs > m.c.Cache.limit() {
		return m.classify(p, matches, fields)
	}
	cs := m.classify(p, all, fields)
	if m.err == nil {
		m.c.Cache.put(p, key, cs, 2*int64(len(cs.of)))
	}
	return cs
}

// classify computes the classes of docs, which are in one chunk.
func (m *Matches) classify(p *part, docs *roaring.Bitmap, fields []int) *classes {
	cs := &classes{of: make([]uint16, int(uint16(docs.Maximum()))+1)}
	known, bytes := map[string]uint16{}, 0
	var encoded []byte
	docs.Iterate(func(doc uint32) bool {
		var complete bool
		encoded, complete = m.appendSortKeys(encoded[:0], p, doc, fields)
		id, ok := known[string(encoded)]
		if !ok {
			id, cs.count = uint16(cs.count), cs.count+1
			if size := classBytes + len(encoded); complete && bytes+size <= maxClassBytes {
				known[string(encoded)], bytes = id, bytes+size
			}
		}
		cs.of[uint16(doc)] = id
		return !m.step()
	})
	return cs
}

// appendSortKeys appends an unambiguous encoding of a document's sort keys. complete is false if
// any of them may be truncated.
func (m *Matches) appendSortKeys(dst []byte, p *part, doc uint32, fields []int) (_ []byte, complete bool) {
	complete = true
	for _, field := range fields {
		v, err := p.columns().Sort(field, doc)
		m.fail(err)
		if dst = append(dst, byte(v.Kind)); v.Kind == expr.Number {
			dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(v.Num))
		} else {
			dst = append(binary.AppendUvarint(dst, uint64(len(v.Str))), v.Str...)
		}
		complete = complete && !m.c.Schema.Fields[field].MaybeTruncated(v)
	}
	return dst, complete
}
