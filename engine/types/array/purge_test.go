package array

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/erasetest"
	"github.com/cairndb/cairn/engine/types"
)

// TestPurge checks that a purge erases the deleted elements of a small and of a large array.
func TestPurge(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	fs := vfs.NewMem()
	s, err := engine.Open("data", engine.Options{FS: fs, CacheBytes: 4 << 20, MemTableBytes: 1 << 20, FreeSpaceReserve: 1, Scrubber: types.Scrubber})
	check(err)
	defer func() { check(s.Close()) }()
	var gone []string
	for name, n := range map[string]int{"small": 4, "large": 4200} {
		k, values := s.Key(name), make([][]byte, n)
		for i := range values {
			values[i] = []byte(erasetest.Marker())
		}
		var a Array
		check(s.Update(func(tx *engine.Txn) error {
			check(a.Open(tx, k))
			_, err := a.SetRun(0, values)
			return errors.Join(err, a.Save())
		}, k))
		check(s.Update(func(tx *engine.Txn) error {
			check(a.Open(tx, k))
			for i := 0; i < n; i += 256 {
				_, err := a.Delete(uint64(i))
				check(err)
				gone = append(gone, string(values[i]))
			}
			return a.Save()
		}, k))
	}
	check(s.Flush(t.Context()))
	erasetest.Require(t, fs, "data", gone...)
	_, err = s.Purge(t.Context(), nil)
	check(err)
	erasetest.Forbid(t, fs, "data", gone...)
}
