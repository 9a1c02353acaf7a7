package sweep

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/compaction"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
)

// TestOverwrittenValuesAreFreed overwrites large values in the last level with small ones.
func TestOverwrittenValuesAreFreed(t *testing.T) {
	t.Parallel()
	db, err := lsm.Open(lsm.Options{
		MemTableBytes: 32 << 20, MemTables: 4, L0Sublevels: 8, Compactions: 1, Compression: "none", SeparateBytes: 1 << 20,
		FS:      vfs.NewMem(),
		Dir:     "store",
		Logger:  slog.New(slog.DiscardHandler),
		Failure: storeerr.NewFailure(func(error) {}),
		Load:    func() compaction.Load { return compaction.Load{MaxDepth: 4} },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	never := func() bool { return false }
	s := New(db, Options{Flush: func(context.Context) error { return db.Flush() }, Reclaiming: never, LowSpace: never, Busy: never})
	var w overwriteSweep
	write := func(size int) {
		const count = 1000
		random, value := rand.NewChaCha8([32]byte{}), make([]byte, size)
		for i := range count {
			_, _ = random.Read(value) // never fails
			if err := db.Set(keys.AppendMeta(nil, 0, 0, fmt.Append(nil, i)), value, pebble.NoSync); err != nil {
				t.Fatal(err)
			}
		}
		w.observe(uint64(count*size), 0)
	}
	write(12_000)
	if err := db.Compact(t.Context(), keys.AppendKind(nil, 0, keys.KindMeta), keys.AppendKindEnd(nil, 0, keys.KindMeta), false); err != nil {
		t.Fatal(err)
	}
	if err := w.step(t.Context(), s, time.Time{}); err != nil || w.before != 0 {
		t.Fatalf("a store that has not shrunk is swept, error %v", err)
	}
	write(8)
	poll.Until(t, "the disk space is freed, and the sweep has ended", func() bool {
		if err := w.step(t.Context(), s, time.Time{}); err != nil {
			t.Fatal(err)
		}
		return db.Metrics().Total().TablesSize < 1<<20 && w.before == 0
	})
}
