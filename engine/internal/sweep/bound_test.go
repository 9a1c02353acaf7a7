package sweep

import (
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
)

// TestDirtiestExcludesEndOfDeletion drops the last slot of a large range, which is followed by an
// empty one. Neither is worth compacting.
func TestDirtiestExcludesEndOfDeletion(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	logger := slog.New(slog.DiscardHandler)
	db, err := lsm.Open(lsm.Options{
		MemTableBytes: 1 << 20, MemTables: 4, L0Sublevels: 8, Compactions: 1, Compression: "none", SeparateBytes: 1 << 20,
		FS:      vfs.NewMem(),
		Dir:     "store",
		Logger:  logger,
		Failure: storeerr.NewFailure(func(error) {}),
	})
	must(err)
	defer func() { must(db.Close()) }()
	const width = keys.Slots / lsm.Partitions
	last, next := keys.AppendSlot(nil, width-1), keys.AppendSlot(nil, width)
	must(db.Set(keys.AppendMeta(nil, 0, 0, []byte("k")), make([]byte, 256<<10), pebble.NoSync))
	must(db.Compact(t.Context(), keys.AppendSlot(nil, 0), next, false))
	snapshot := db.NewSnapshot() // keeps the deletion from being elided
	defer func() { must(snapshot.Close()) }()
	must(db.DeleteRange(last, next, pebble.NoSync))
	must(db.Flush())

	if from, to, ok := NewBound(db, logger, func() int64 { return 1 }).dirtiest(); ok {
		t.Errorf("chose slots %d to %d", from, to)
	}
}
