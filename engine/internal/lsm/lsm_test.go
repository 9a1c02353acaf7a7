package lsm

import (
	"errors"
	"log/slog"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/compaction"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/bubble"
)

func testOptions(fs vfs.FS) Options {
	return Options{
		CacheBytes: 1 << 20, MemTableBytes: 256 << 10, MemTables: 4, L0Sublevels: 8, Compactions: 1,
		MaxOpenFiles: 100, Compression: "fastest", SeparateBytes: 64,
		FS:      fs,
		Dir:     "store",
		Logger:  slog.New(slog.DiscardHandler),
		Failure: storeerr.NewFailure(func(error) {}),
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, o Options) *DB {
	t.Helper()
	db, err := Open(o)
	must(t, err)
	return db
}

var testKey = keys.AppendMeta(nil, 1, 0, []byte("k"))

// write sets testKey, and stores off under stamp.
func write(t *testing.T, db *DB, size int, stamp []byte, off uint64) {
	t.Helper()
	b := db.NewBatch()
	must(t, errors.Join(b.Set(testKey, make([]byte, size), nil), db.ApplyAt(b, stamp, off), b.Close()))
}

func TestOffsets(t *testing.T) {
	t.Parallel()
	db := open(t, testOptions(vfs.NewMem()))
	defer db.Close()
	write(t, db, 1, keys.AppliedKey, 10)
	must(t, db.Flush())
	<-db.Flushed()
	write(t, db, 1, keys.AppliedKey, 20)
	write(t, db, 1, keys.ReachedDrainKey, 30)
	durable, err1 := db.AppliedOffset(true)
	applied, err2 := db.AppliedOffset(false)
	reach, err3 := db.Reach(applied)
	if must(t, errors.Join(err1, err2, err3)); durable != 10 || applied != 20 || reach != 30 {
		t.Errorf("got offsets %d, %d, %d; want 10, 20, 30", durable, applied, reach)
	}
}

func TestReadOnlyWritesToMemory(t *testing.T) {
	t.Parallel()
	o := testOptions(vfs.NewMem())
	for size := 100; size <= 300; size += 100 {
		db := open(t, o)
		if n, err := db.ValueLen(testKey); err != nil || o.ReadOnly && n != 100 {
			t.Errorf("got a value of %d bytes, %v; want the first one", n, err)
		}
		write(t, db, size, keys.AppliedKey, 1)
		must(t, db.Flush())
		if value, err := db.GetCopy(testKey); err != nil || len(value) != size {
			t.Errorf("got %d bytes, %v; want %d", len(value), err, size)
		}
		must(t, db.Close())
		o.ReadOnly = true
	}
}

func TestMissingBlobFileFailsOpen(t *testing.T) {
	t.Parallel()
	o := testOptions(vfs.NewMem())
	db := open(t, o)
	write(t, db, 1000, keys.AppliedKey, 1)
	must(t, errors.Join(db.Flush(), db.Close()))
	names, err := o.FS.List(o.Dir)
	must(t, err)
	for _, name := range names {
		if strings.HasSuffix(name, storefs.BlobSuffix) {
			must(t, o.FS.Remove(o.FS.PathJoin(o.Dir, name)))
		}
	}
	if _, err := Open(o); !errors.Is(err, storeerr.ErrCorrupt) {
		t.Errorf("got %v, want ErrCorrupt", err)
	}
}

func TestShouldLogOncePerSubject(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		var db DB
		if !db.ShouldLog("a") || !db.ShouldLog("b") || db.ShouldLog("a") {
			t.Error("messages are not limited by subject")
		}
		if time.Sleep(logInterval); !db.ShouldLog("a") {
			t.Error("a message is still suppressed after the interval")
		}
	})
}

func TestRewritesOverdue(t *testing.T) {
	t.Parallel()
	db := DB{o: Options{Tuning: Tuning{DrainBytes: 100}}}
	overdue := func(values, referenced uint64) bool {
		var m pebble.Metrics
		m.BlobFiles.ValueSize, m.BlobFiles.ReferencedValueSize = values, referenced
		return db.RewritesOverdue(&m)
	}
	if !overdue(1000, 500) || overdue(1000, 650) || overdue(90, 0) || overdue(0, 0) {
		t.Error("rewrites must be overdue only if garbage is a large share, and larger than a drain")
	}
	if db.rewriteAfter.Store(math.MaxInt64); overdue(1000, 500) {
		t.Error("rewrites are overdue although they are paused")
	}
}

func TestDeferCompactions(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			depth             int
			after             time.Duration
			nearLimit, paused bool
		}{{depth: 3, paused: true}, {depth: 4}, {nearLimit: true}, {after: time.Second}} {
			db := &DB{o: testOptions(nil)}
			db.o.Load = func() compaction.Load { return compaction.Load{Depth: c.depth} }
			db.SetNearLimit(c.nearLimit)
			db.DeferCompactions(time.Second)
			if time.Sleep(c.after); db.CompactionLoad().Paused != c.paused {
				t.Errorf("%+v: got the opposite", c)
			}
		}
	})
}
