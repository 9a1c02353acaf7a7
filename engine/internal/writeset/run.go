package writeset

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/cairndb/cairn/engine/internal/counters"
	"github.com/cairndb/cairn/engine/keys"
)

// run is an immutable list of point writes with distinct keys, in key order. They are stored in
// Pebble's batch format, so a commit can pass them to the log without another copy.
type run struct {
	at      int // index of its OpRun
	chunks  [][]byte
	entries []entry
	bytes   int // total length of the chunks
}

// entry locates a write in its run, and holds its counters.Delta. The counts are -1, 0 or 1,
// because they belong to one key.
type entry struct {
	bytes                    int64
	chunk, offset            uint16
	keys, expires, fieldKeys int8
	db                       uint8
}

// chunkBytes is the length at which a chunk is complete. An entry can address 2 GiB, which is more
// than a transaction may pack.
const chunkBytes = 32 << 10

// cutField splits a length-prefixed field off b.
func cutField(b []byte) (field, rest []byte) {
	n, size := binary.Uvarint(b)
	end := size + int(n)
	return b[size:end:end], b[end:]
}

func (r *run) key(i int) []byte {
	e := &r.entries[i]
	key, _ := cutField(r.chunks[e.chunk][int(e.offset)+1:])
	return key
}

// search returns the index of the first write whose key is at least key.
func (r *run) search(key []byte) (i int, found bool) {
	return sort.Find(len(r.entries), func(i int) int { return bytes.Compare(key, r.key(i)) })
}

// decode sets o to a write, except for Hash and Superseded.
func (r *run) decode(o *Op, i int) {
	e := &r.entries[i]
	encoded := r.chunks[e.chunk][e.offset:]
	key, rest := cutField(encoded[1:])
	*o = Op{Key: key, Kind: OpDelete, Slot: binary.BigEndian.Uint16(key), prev: -1}
	if encoded[0] == batchKinds[OpSet] {
		o.Kind = OpSet
		o.Val, _ = cutField(rest)
	}
	o.Meta, o.InTrees = destination(key)
	o.Delta = r.delta(i)
}

func (r *run) delta(i int) counters.Delta {
	e := &r.entries[i]
	return counters.Delta{
		Bytes: e.bytes, Keys: int32(e.keys), Expires: int32(e.expires), FieldKeys: int32(e.fieldKeys), DB: e.db,
	}
}

// destination returns the values of Op.Meta and Op.InTrees for a key of a slot.
func destination(key []byte) (meta, inTrees bool) {
	kind := keys.Kind(key[2])
	return kind == keys.KindMeta, kind == keys.KindSub || kind == keys.KindExpiry
}

// Packable reports whether a run can hold the op.
func (o *Op) Packable() bool {
	if o.Kind > OpDelete || o.Undo != nil || len(o.Key) <= 2 || binary.BigEndian.Uint16(o.Key) != o.Slot {
		return false
	}
	meta, inTrees := destination(o.Key)
	return o.Meta == meta && o.InTrees == inTrees
}

// encoded returns the writes in [from, to), which must be in one chunk.
func (r *run) encoded(from, to int) []byte {
	first := &r.entries[from]
	chunk := r.chunks[first.chunk]
	if to < len(r.entries) && r.entries[to].chunk == first.chunk {
		return chunk[first.offset:r.entries[to].offset]
	}
	return chunk[first.offset:]
}

// runBuilder builds a run from writes in key order.
type runBuilder struct {
	run
	open []byte // the incomplete chunk
}

func (b *runBuilder) add(o *Op) {
	d := &o.Delta
	b.entries = append(b.entries, entry{
		bytes: d.Bytes, chunk: uint16(len(b.chunks)), offset: uint16(len(b.open)),
		keys: int8(d.Keys), expires: int8(d.Expires), fieldKeys: int8(d.FieldKeys), db: d.DB,
	})
	if b.open = AppendOp(b.open, o.Kind, o.Key, o.Val); len(b.open) >= chunkBytes {
		b.completeChunk()
	}
}

func (b *runBuilder) completeChunk() {
	b.bytes += len(b.open)
	if len(b.open) > 8*chunkBytes { // append has left little spare capacity
		b.chunks, b.open = append(b.chunks, b.open), nil
	} else {
		b.chunks, b.open = append(b.chunks, bytes.Clone(b.open)), b.open[:0]
	}
}

func (b *runBuilder) finish() *run {
	if len(b.open) > 0 {
		b.completeChunk()
	}
	r := b.run
	if cap(r.entries) > len(r.entries)+len(r.entries)/8 {
		r.entries = slices.Clone(r.entries)
	}
	return &r
}

// Cursor iterates over the packed writes in a range of keys. It yields the newest one of each key,
// even if an op that is not packed supersedes it. Changes to the set do not affect it.
type Cursor struct {
	spans   []span // oldest first
	reverse bool
	op      Op
}

// span is the part [from, to) of a run that a cursor has not visited.
type span struct {
	*run
	from, to int
}

// Reverse makes a new cursor move in descending order.
func (c *Cursor) Reverse() { c.reverse = true }

func (c *Cursor) front(s *span) int {
	if c.reverse {
		return s.to - 1
	}
	return s.from
}

// Next moves to the first or next write, and reports whether there is one.
func (c *Cursor) Next() bool {
	var first *span
	var key []byte
	for i := range c.spans {
		if s := &c.spans[i]; s.from < s.to {
			k := s.key(c.front(s))
			if order := bytes.Compare(k, key); first == nil || order == 0 || (order > 0) == c.reverse {
				first, key = s, k
			}
		}
	}
	if first == nil {
		return false
	}
	first.decode(&c.op, c.front(first))
	for i := range c.spans {
		s := &c.spans[i]
		if s != first && (s.from == s.to || !bytes.Equal(s.key(c.front(s)), key)) {
			continue
		}
		if s != first {
			c.op.Delta.Add(s.delta(c.front(s)))
		}
		if c.reverse {
			s.to--
		} else {
			s.from++
		}
	}
	return true
}

// Op returns the current write, without its Hash. Its Delta includes those of the older packed
// writes of the key. Its key and value remain valid when the cursor moves.
func (c *Cursor) Op() *Op { return &c.op }
