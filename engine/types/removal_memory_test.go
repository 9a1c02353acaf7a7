package types

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"testing"

	"github.com/cairndb/cairn/engine"
)

// smallMeter implements engine.LimitedMeter.
type smallMeter struct {
	used, limit int
	err         error
}

func (m *smallMeter) TryCharge(n int) bool {
	if m.used+n > m.limit {
		return false
	}
	m.used += n
	return true
}

func (m *smallMeter) Charge(n int) error {
	if !m.TryCharge(n) {
		m.err = errors.New("out of memory")
	}
	return m.err
}

func (m *smallMeter) Refund(n int)             { m.used -= n }
func (m *smallMeter) Err() error               { return m.err }
func (m *smallMeter) Usage() (used, limit int) { return m.used, m.limit }

// Trimming an irregular list deletes an index entry for every 256 elements.
func TestTrimIrregularListInLittleMemory(t *testing.T) {
	t.Parallel()
	s, k := openStore(t), key("l")
	update := func(fn func(tx *engine.Txn, l *List) error) {
		t.Helper()
		tx := s.NewTxn()
		tx.WriteInParts(engine.PartBytes)
		tx.Lock([]uint16{k.Slot}, true)
		l, err := OpenList(tx, k)
		if err := cmp.Or(err, fn(tx, &l), tx.Commit()); err != nil {
			t.Fatal(err)
		}
	}
	var group [][]byte
	for i := range 256 {
		group = append(group, []byte(strconv.Itoa(i)))
	}
	update(func(_ *engine.Txn, l *List) error { return l.Push(Right, slices.Repeat(group, 500)...) })
	update(func(_ *engine.Txn, l *List) error {
		_, err := l.Remove(0, []byte("7"))
		return err
	})
	update(func(tx *engine.Txn, l *List) error {
		tx.StartMeter(&smallMeter{limit: 8 << 10})
		// An earlier write takes most of the memory that needs no charge.
		if err := SetString(tx, key("{l}other"), make([]byte, 14<<10), 0); err != nil {
			return err
		}
		tx.Mark()
		return l.Trim(240*255, 260*255)
	})
	update(func(_ *engine.Txn, l *List) error {
		e, err := l.Index(10*255 + 7)
		if l.Len() != 20*255 || string(e) != "8" {
			t.Errorf("got %q among %d elements", e, l.Len())
		}
		return err
	})
}

func TestExpireFieldsRetainsNoValues(t *testing.T) {
	t.Parallel()
	s, k, value := openStore(t), key("h"), make([]byte, 32<<10)
	const fields, at = 20, 4_000_000_000_000
	err := s.Update(func(tx *engine.Txn) error {
		h, err := OpenHash(tx, k)
		for i := 0; i < fields && err == nil; i++ {
			err = h.put([]byte{byte(i)}, storedField{}, false, storedField{value: value, expireAt: at})
		}
		return cmp.Or(err, h.Save())
	}, k)
	err = cmp.Or(err, s.Update(func(tx *engine.Txn) error {
		tx.SetNow(at + 1)
		rec, _, err := tx.Get(k)
		if err != nil {
			return err
		}
		n, err := ExpireFields(tx, k, rec, fields)
		if _, size := tx.Size(); n != fields || size > len(value) {
			t.Errorf("expiring %d fields took %d bytes", n, size)
		}
		return err
	}, k))
	if err != nil {
		t.Fatal(err)
	}
}

// A copy would count as a modification for WATCH.
func TestDeletingMissingEntriesCopiesNothing(t *testing.T) {
	t.Parallel()
	s, k, missing := openStore(t), key("s"), slices.Repeat([]StreamID{{Ms: 2}}, 200)
	tx := s.NewTxn()
	defer tx.Discard()
	tx.WriteInParts(engine.PartBytes)
	tx.Lock([]uint16{k.Slot}, true)
	stream, err := OpenStream(tx, k)
	if err := cmp.Or(err, stream.Create(0), stream.Add(StreamID{Ms: 1}, [][]byte{{'f'}, {'v'}}), stream.Save()); err != nil {
		t.Fatal(err)
	}
	id := stream.rec.ID
	tx.StartMeter(&smallMeter{used: 1 << 20, limit: 1 << 20})
	err = errors.Join(stream.DeleteReferenced(missing, DropReferences, func(Outcome) {}),
		stream.AcknowledgeAndDelete([]byte("g"), missing, DropReferences, func(Outcome) {}))
	if err != nil || stream.rec.ID != id {
		t.Errorf("got %v and id %d, want id %d", err, stream.rec.ID, id)
	}
}
