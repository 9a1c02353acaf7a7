package vectorset

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/erasetest"
	"github.com/cairndb/cairn/engine/types"
)

// centroids returns the stored centroids of the set's index.
func (m *model) centroids() (all []string) {
	m.view(func(s *Set) {
		for id := range s.lastNode {
			if n, err := s.peekNode(id + 1); err == nil {
				all = append(all, string(n.centroid))
			}
		}
	})
	return all
}

func TestPurgeErasesRemovedVectorsFromTheIndex(t *testing.T) {
	t.Parallel()
	const size = maxCopyElements + 1000
	m, fs := newModel(t, Float32, 32), vfs.NewMem()
	store, err := engine.Open("data", engine.Options{
		FS: fs, CacheBytes: 4 << 20, MemTableBytes: 4 << 20, FreeSpaceReserve: 1, Verify: types.Verify, Scrubber: types.Scrubber,
	})
	must(t, err)
	defer func() { must(t, store.Close()) }()
	m.store = store
	purge := func(gone ...string) {
		t.Helper()
		must(t, store.Flush(t.Context()))
		erasetest.Require(t, fs, "data", gone...)
		_, err := store.Purge(t.Context(), nil)
		must(t, err)
		erasetest.Forbid(t, fs, "data", gone...)
	}

	m.write(1, size, m.add)
	before := m.centroids()
	m.write(1, size, func(s *Set, i int) error { // every leaf loses some vectors
		if i%2 == 0 {
			return nil
		}
		return m.remove(s, i)
	})
	purge(before...)
	m.check("purged")

	end := store.End()
	purge()
	if written := store.End() - end; written > 20_000 {
		t.Errorf("a second purge has logged %d bytes", written)
	}
}
