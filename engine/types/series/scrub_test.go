package series

import (
	"fmt"
	"math"
	"testing"

	"github.com/cairndb/cairn/engine"
)

// TestPurgeExpiredSamples checks that a purge leaves exactly the samples within the retention.
// Samples are compressed, so it reads what is stored instead of searching the files.
func TestPurgeExpiredSamples(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ written, retained int }{{5, 2}, {5000, 2}, {5000, 1500}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			store, o := newStore(t), plain
			o.Retention = int64(c.retained-1) * 1000
			k := store.Key("series")
			must(t, store.Update(func(tx *engine.Txn) error { return appendSamples(o, c.written)(tx, k) }, k))
			stored := func() (n int) {
				must(t, store.View(func(tx *engine.Txn) error {
					s, err := Open(tx, k, nil)
					if err != nil {
						return err
					}
					return s.samples(0, math.MaxInt64, false, func(Sample) bool { n++; return true })
				}, k))
				return n
			}
			if n := stored(); n <= c.retained {
				t.Fatalf("wrong control: only %d samples are stored", n)
			}
			_, err := store.Purge(t.Context(), nil)
			must(t, err)
			if n := stored(); n != c.retained {
				t.Errorf("%d samples are stored, want %d", n, c.retained)
			}
		})
	}
}
