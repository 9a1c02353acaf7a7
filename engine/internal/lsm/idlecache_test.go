package lsm

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
)

func TestOnlyIdleCacheIsEmptied(t *testing.T) {
	t.Parallel()
	o, freed := testOptions(vfs.NewMem()), 0
	o.CacheBytes, o.OnCacheFreed = 4<<20, func() { freed++ }
	db := open(t, o)
	defer db.Close()
	const records = 40_000
	key := func(i int) []byte { return keys.AppendMeta(nil, 1, 0, fmt.Append(nil, i)) }
	b := db.NewBatch()
	for i := range records {
		must(t, b.Set(key(i), make([]byte, 50), nil))
	}
	must(t, db.ApplyAt(b, keys.AppliedKey, 1))
	must(t, db.Flush())
	for i := range records / 10 {
		_, err := db.GetCopy(key(i))
		must(t, err)
	}
	for _, step := range []struct {
		name  string
		reads uint64
		freed int
	}{
		{"a cache with hits", 10_000, 0},
		{"a brief lull", 10_010, 0},
		{"an idle cache", 20_000, 1},
		{"an empty cache", 30_000, 1},
	} {
		db.emptyIdleCache(step.reads)
		if size := db.Cache().Size(); freed != step.freed || (size < o.CacheBytes/16) != (freed > 0) {
			t.Errorf("%s: emptied %d times, want %d; it has %d bytes", step.name, freed, step.freed, size)
		}
	}
}
