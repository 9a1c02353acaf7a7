package recordcache

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// orderModel pairs one slot of a cache, and the Pebble instance behind it, with a map.
type orderModel struct {
	t       *testing.T
	rng     *rand.Rand
	cache   *Cache
	db      *pebble.DB
	records map[string]string
}

const orderSlot = 7

func (m *orderModel) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// change writes and deletes records, and sometimes drains them.
func (m *orderModel) change() {
	for range 100 {
		key := keys.AppendMeta(nil, orderSlot, 0, fmt.Append(nil, m.rng.IntN(2000)))
		var rec []byte
		if delete(m.records, string(key)); m.rng.IntN(2) == 0 {
			rec = fmt.Append(nil, m.rng.Uint32())
			m.records[string(key)] = string(rec)
		}
		m.cache.Put(orderSlot, writeset.Hash(key), key, rec)
	}
	if m.rng.IntN(3) > 0 {
		return
	}
	slots, b := m.cache.TakeAll(), m.db.NewBatch()
	for _, o := range m.cache.AppendTaken(nil, new(arena.Arena), orderSlot) {
		m.must(writeset.EncodeOp(b, &o))
	}
	m.must(errors.Join(b.Commit(pebble.NoSync), b.Close()))
	m.cache.Saved(slots)
}

// scan reads the slot view by view, as a SCAN does, and compares it with the model.
func (m *orderModel) scan() {
	m.t.Helper()
	it, err := m.db.NewIter(nil)
	m.must(err)
	merged, got := writeset.MergedIter{Store: it}, map[string]string{}
	for from := keys.AppendMetaSeek(nil, orderSlot, 0); from != nil; {
		view := m.cache.UnsavedFrom(m.db, nil, new(arena.Arena), orderSlot, from, 1+m.rng.IntN(1000))
		var writes []*writeset.Op
		for i := range view.Ops {
			writes = append(writes, &view.Ops[i])
		}
		merged.Overlay(writes, view.Complete)
		for ok := merged.Seek(from); ok && (view.End == nil || bytes.Compare(merged.Key(), view.End) < 0); ok = merged.Next() {
			value, err := merged.Value()
			m.must(err)
			got[string(merged.Key())] = string(value)
		}
		from = view.End
	}
	if m.must(merged.Close()); !maps.Equal(got, m.records) {
		m.t.Fatalf("the scan differs from the model: got %d records, want %d", len(got), len(m.records))
	}
}

// TestFillWithConcurrentWrites checks that an order that is filled while its slot is written and
// drained ends up correct, however small each fill is.
func TestFillWithConcurrentWrites(t *testing.T) {
	t.Parallel()
	db, err := pebble.Open("d", &pebble.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	cache := New(0, new(sync.RWMutex))
	m := &orderModel{t: t, rng: rand.New(rand.NewPCG(seeds.Next(t), 0)), cache: cache, db: db, records: map[string]string{}}
	for range seeds.Cases(soak.Size(12, 30)) {
		m.change()
		cache.dropOrderedIndexes(orderSlot)
		cache.NoteWastedSteps(orderSlot, minOrderSteps)
		order, hashes, fill := cache.acquireOrderedIndex(orderSlot)
		if fill == 0 {
			t.Fatal("the wasted steps did not trigger building the order")
		}
		m.change()
		var a arena.Arena
		unsaved := cache.unsavedOps(nil, &a, orderSlot, hashes)
		m.change()
		order.add(unsaved)
		order.ready = true
		m.scan()
		for !order.complete(keys.AppendMetaSeek(nil, orderSlot, 1<<32-1)) {
			m.change()
			m.must(cache.completeOrderedIndex(db, order, orderSlot, m.rng.IntN(300)))
			m.scan()
		}
		m.change()
		if v, ok := order.read(&a, orderSlot, keys.AppendMetaSeek(nil, orderSlot, 0), 5000); !ok || !v.Complete || v.End != nil {
			t.Fatal("the scan does not use the order")
		}
		m.scan()
	}
}
