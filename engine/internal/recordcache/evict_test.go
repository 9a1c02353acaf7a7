package recordcache

import (
	"encoding/binary"
	"fmt"
	"sync"
	"testing"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/seeds"
)

// TestHotRecordsSurviveColdTraffic passes four times as much data as the record cache can hold
// through it, as reads that are never repeated and as writes.
func TestHotRecordsSurviveColdTraffic(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	const size, hot = 16 << 20, 10_000
	table, value := New(size, new(sync.RWMutex)), make([]byte, 200)
	for i := range table.shards {
		table.shards[i].page = minRecordPage // as many pages as a cache of the default size has
	}
	var a arena.Arena
	metaKey := func(name string) []byte { return keys.AppendMeta(nil, keys.Slot([]byte(name)), 0, []byte(name)) }
	read := func(name string) (hit bool) {
		k := metaKey(name)
		a.Reset()
		if _, hit = table.Get(&a, writeset.Hash(k), k); !hit {
			table.Fill(writeset.Hash(k), k, value)
			table.Get(&a, writeset.Hash(k), k) // like the request that waited for the fetch
		}
		return hit
	}
	readHot := func() (hits int) {
		for i := range hot {
			if read(fmt.Sprint("hot", i)) {
				hits++
			}
		}
		return hits
	}
	for i := range 2 * size / len(value) { // fill the cache, with some hits on the hot records
		if read(fmt.Sprint("warm", i)); i%(size/len(value)) == 0 {
			readHot()
			readHot()
		}
	}
	for i := range 2 * size / len(value) {
		read(fmt.Sprint("cold", i))
		k := metaKey(fmt.Sprint("written", i))
		if table.Put(binary.BigEndian.Uint16(k), writeset.Hash(k), k, value); table.unsaved.Load() > size/3 {
			table.Saved(table.TakeAll())
		}
	}
	if hits := readHot(); hits < hot*9/10 {
		t.Errorf("only %d of %d hot records are still cached", hits, hot)
	}
	if bytes := table.Stats().bytes; bytes > size+size/8 {
		t.Errorf("the cache takes %d bytes, limit %d", bytes, size)
	}
}
