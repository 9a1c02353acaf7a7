package types

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// ZSetBuilder builds a sorted set from distinct elements that arrive in any order. It buffers at
// most as many elements as a packed set or a Redis listpack can hold. The next element determines
// the representation, and from then on elements are written directly, incrementally for a large set
// (see engine.Txn.WriteInParts).
type ZSetBuilder struct {
	set        ZSet
	sequential bool
	buffered   []Scored
	size       int // packed size of buffered
}

// NewZSetBuilder returns a builder for a sorted set that replaces the value at k. sequential
// specifies that Redis would insert the elements into a listpack one at a time, which turns -0 into
// 0 even if the set later outgrows the listpack.
func NewZSetBuilder(t *engine.Txn, k engine.Key, sequential bool) *ZSetBuilder {
	return &ZSetBuilder{set: ZSet{txn: t, key: k, dirty: true}, sequential: sequential}
}

// Add adds an element. It does not retain e.Member.
func (m *ZSetBuilder) Add(e Scored) error {
	z, p := &m.set, m.set.txn.Packing()
	if z.spread() {
		return z.insertSpread(e.Member, e.Score)
	}
	full := len(m.buffered) >= p.ZSetEntries
	if (full || len(e.Member) > p.ZSetValue) && !z.skiplist {
		m.markSkiplist()
	}
	m.size += entryLen(len(e.Member)) + scoreLen
	if full || z.skiplist && m.size > p.Bytes {
		if err := m.spreadBuffered(); err != nil {
			return err
		}
		return z.insertSpread(e.Member, e.Score)
	}
	m.buffered = append(m.buffered, e.Clone())
	return nil
}

// markSkiplist records that Redis would not encode the set as a listpack.
func (m *ZSetBuilder) markSkiplist() {
	m.set.skiplist = true
	for i := range m.buffered {
		if e := &m.buffered[i]; m.sequential && e.Score == 0 {
			e.Score = 0
		}
	}
}

// spreadBuffered spreads the set and writes the buffered elements.
func (m *ZSetBuilder) spreadBuffered() error {
	z := &m.set
	err := z.spreadOut()
	for _, e := range m.buffered {
		if err == nil {
			err = z.insertSpread(e.Member, z.stored(e.Score))
		}
	}
	m.buffered = nil
	return err
}

// Store saves the set, or deletes the key if it is empty, and returns the number of elements.
func (m *ZSetBuilder) Store() (int64, error) {
	z := &m.set
	z.rec.Type = keys.TypeZSet
	sortScored(m.buffered)
	if !z.spread() && m.size > z.txn.Packing().Bytes {
		if err := m.spreadBuffered(); err != nil {
			return 0, err
		}
	}
	if len(m.buffered) > 0 {
		z.rec.Value, z.packedCount = make([]byte, 0, m.size), int64(len(m.buffered))
	}
	for _, e := range m.buffered {
		z.rec.Value = appendScored(z.rec.Value, e.Member, z.stored(e.Score))
	}
	return z.Len(), z.Save()
}
