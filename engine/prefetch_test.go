package engine

import (
	"bytes"
	"cmp"
	"fmt"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/recordcache"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// TestPrefetch checks that prefetching has no visible effect, whatever the cache holds.
func TestPrefetch(t *testing.T) {
	t.Parallel()
	table := recordcache.New(0, new(sync.RWMutex))
	var names [][]byte
	for i := range 2 * PrefetchKeys {
		name := fmt.Appendf(nil, "key%d", i)
		names = append(names, name)
		slot := keys.Slot(name)
		if key := keys.AppendMeta(nil, slot, 0, name); i%2 == 0 {
			w := table.NewWriter()
			w.Put(slot, writeset.Hash(key), key, []byte("a record"))
			w.End()
		}
	}
	before := table.Stats()
	txn := &Txn{s: &Store{records: table, slots: new([keys.Slots]slotState)}}
	txn.Prefetch(0, nil)
	txn.Prefetch(0, names)
	txn.elements = true // the records have no id
	txn.Prefetch(0, names)
	if after := table.Stats(); after != before || after.Hits+after.Misses != 0 {
		t.Errorf("%+v became %+v", before, after)
	}
}

// TestPrefetchTrees checks that collections are read and written correctly after their trees are
// prefetched.
func TestPrefetchTrees(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	tx := s.NewTxn()
	var names [][]byte
	for i := range PrefetchKeys {
		k := key(fmt.Sprint("collection", i))
		names = append(names, k.Name)
		tx.Lock([]uint16{k.Slot}, true)
		id, err := tx.NewID(k.Slot)
		for n := range i { // the first has no elements, and so no trees
			err = cmp.Or(err, tx.PutSub(k.Slot, id, fmt.Append(nil, n), k.Name))
		}
		err = cmp.Or(err, tx.Put(k, keys.Header{Type: keys.TypeHash, Encoding: keys.EncodingSpread, ID: id, Count: uint64(i)}, nil))
		if err = cmp.Or(err, tx.Commit()); err != nil {
			t.Fatal(err)
		}
	}
	for i, name := range names {
		k := key(string(name))
		tx.Prefetch(0, names)
		tx.Lock([]uint16{k.Slot}, false)
		r, _, err := tx.Get(k)
		if err != nil {
			t.Fatal(err)
		}
		value, found, err := tx.GetSub(k.Slot, r.ID, []byte("0"))
		if err != nil || found != (i > 0) || found && !bytes.Equal(value, name) {
			t.Errorf("%s has %q, %v, %v", name, value, found, err)
		}
		tx.Discard()
	}
}
