package types

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// ZSetMaker makes a sorted set of elements that come in any order, each once. It holds no more of
// them than a packed set may have, or Redis would keep in a listpack. With the next one it is known
// how the set is stored, and all are written, those of a large set in parts (see
// engine.Txn.WriteInParts).
type ZSetMaker struct {
	set      ZSet
	inTurn   bool
	buffered []Scored
	size     int // of buffered when it is packed
}

// MakeZSet begins the sorted set that is to take the place of what is at k. inTurn says that Redis
// would put the elements into a listpack one after another, where they lose the sign of -0, even if
// the set outgrows it.
func MakeZSet(t *engine.Txn, k engine.Key, inTurn bool) *ZSetMaker {
	return &ZSetMaker{set: ZSet{txn: t, key: k, dirty: true}, inTurn: inTurn}
}

// Add adds an element. The caller may use the memory of its member again.
func (m *ZSetMaker) Add(e Scored) error {
	z, p := &m.set, m.set.txn.Packing()
	if z.spread() {
		return z.insertSpread(e.Member, e.Score)
	}
	full := len(m.buffered) >= p.ZSetEntries
	if (full || len(e.Member) > p.ZSetValue) && !z.skiplist {
		m.outgrow()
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

// outgrow notes that Redis would not keep the set in a listpack.
func (m *ZSetMaker) outgrow() {
	m.set.skiplist = true
	for i := range m.buffered {
		if e := &m.buffered[i]; m.inTurn && e.Score == 0 {
			e.Score = 0
		}
	}
}

// spreadBuffered begins to write a set that is not packed.
func (m *ZSetMaker) spreadBuffered() error {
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

// Store stores the set, or deletes the key if there are no elements, and returns how many there
// are.
func (m *ZSetMaker) Store() (int64, error) {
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
