package engine

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// TestScanOfTableFiles compares scans with a model while records are in the record cache, in
// several levels and in blob files.
func TestScanOfTableFiles(t *testing.T) {
	t.Parallel()
	o := testOptions(vfs.NewMem())
	o.CacheBytes, o.RecordCacheBytes = 1, 1<<20
	s, rng := openTest(t, "db", o), rand.New(rand.NewPCG(seeds.Next(t), 0))
	model := map[string]string{}
	// scan reports whether a page came from the table files.
	scan := func() (direct bool) {
		got, count := map[string]string{}, minTableScan+rng.IntN(400)
		for cursor, first := uint64(0), true; first || cursor != 0; first = false {
			var err error
			cursor, err = s.Scan(nil, 0, cursor, count, -1, func(name []byte, r Record) {
				if _, seen := got[string(name)]; seen {
					t.Errorf("%q was returned twice", name)
				}
				got[string(name)] = string(r.Value)
			})
			if err != nil {
				t.Fatal(err)
			}
			direct = direct || len(s.idleScans.list) > 0 && cap(s.idleScans.list[0].ops) > 0
		}
		if !maps.Equal(got, model) {
			t.Fatalf("the scan returned %d keys that differ from the model's %d", len(got), len(model))
		}
		return direct
	}
	for round := range soak.Size(8, 12) {
		for range soak.Size(500, 1500) {
			i := rng.IntN(4000)
			name := fmt.Sprintf("{%d}%d", i%(1+i%3*100), i) // one large slot and many small ones
			if rng.IntN(5) == 0 {
				inTxn(t, s, key(name).Slot, func(tx *Txn) error { return second(tx.Delete(key(name))) })
				delete(model, name)
				continue
			}
			model[name] = strings.Repeat(fmt.Sprint(rng.Uint32()), 1+rng.IntN(8)*rng.IntN(12))
			mustSet(t, s, name, model[name])
		}
		scan()
		if round == 6 {
			withGlobalLock(t, s, (*Txn).FlushAll)
			clear(model)
		}
		if err := s.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if round == 3 {
			poll.Until(t, "a scan reads the table files", scan)
		}
	}
}
