package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// blobTest is a store with values in blob files, one of which is corrupt.
type blobTest struct {
	*testing.T
	mem    *vfs.MemFS
	clock  *fakeClock
	o      Options
	values map[string]string
	file   string // the corrupt file
	inFile map[string]bool
}

const blobKeys = 100

func blobValue(name, version string) string {
	return strings.Repeat(fmt.Sprintf("value of %s, %s;", name, version), 80)
}

// newBlobTest creates and closes a store with two sets of large values in different blob files, and
// one set of small values. Some keys have an expiry time.
func newBlobTest(t *testing.T) *blobTest {
	bt := &blobTest{T: t, mem: vfs.NewMem(), clock: newFakeClock(), values: map[string]string{}}
	bt.o = testOptions(bt.mem)
	bt.o.Compression, bt.o.SeparateBytes, bt.o.Now = "none", 512, bt.clock.now
	s := openTest(t, "d", bt.o)
	for _, set := range []string{"a", "b", "small"} {
		for i := range blobKeys {
			name := fmt.Sprint(set, i)
			bt.values[name] = name
			if set != "small" {
				bt.values[name] = blobValue(name, "old")
			}
			at := int64(0)
			if i%3 == 0 {
				at = bt.clock.now().Add(time.Hour).UnixMilli() + int64(i)
			}
			inTxn(t, s, key(name).Slot, func(tx *Txn) error {
				mustPut(t, tx, name, bt.values[name], at)
				return nil
			})
		}
		if err := s.Flush(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return bt
}

// corrupt modifies the file that holds a key's value.
func (bt *blobTest) corrupt(name string, change func(b []byte, at int) []byte) {
	bt.Helper()
	for _, f := range files(bt, bt.mem, "d/"+datadir.StoreDir, "*.blob") {
		b := readAll(bt, bt.mem, f)
		at := bytes.Index(b, []byte(bt.values[name]))
		if at < 0 {
			continue
		}
		bt.file, bt.inFile = f, map[string]bool{}
		for n, v := range bt.values {
			if len(v) >= bt.o.SeparateBytes && bytes.Contains(b, []byte(v)) {
				bt.inFile[n] = true
			}
		}
		if err := fsutil.WriteFile(bt.mem, f, change(b, at)); err != nil {
			bt.Fatal(err)
		}
		return
	}
	bt.Fatal("the value is in no blob file")
}

// unreadable reads all keys, and returns those whose reads fail. The others must have the expected
// value.
func (bt *blobTest) unreadable(s *Store) (bad []string) {
	bt.Helper()
	tx := s.NewTxn()
	for name, want := range bt.values {
		tx.Lock([]uint16{key(name).Slot}, false)
		r, ok, err := tx.Get(key(name))
		switch {
		case err != nil && !errors.Is(err, ErrCorrupt):
			bt.Fatalf("%s: %v", name, err)
		case err != nil:
			bad = append(bad, name)
		case !ok || string(r.Value) != want:
			bt.Fatalf("%s: %v, %.40q", name, ok, r.Value)
		}
		tx.Discard()
	}
	return bad
}

// replaceUnreadable overwrites or deletes the unreadable keys.
func (bt *blobTest) replaceUnreadable(s *Store, bad []string) {
	bt.Helper()
	for i, name := range bad {
		if i%2 == 0 {
			bt.values[name] = blobValue(name, "new")
			mustSet(bt, s, name, bt.values[name])
			continue
		}
		delete(bt.values, name)
		inTxn(bt.T, s, key(name).Slot, func(tx *Txn) error {
			if found, err := tx.Delete(key(name)); err != nil || !found {
				bt.Errorf("failed to delete: %v, %v", found, err)
			}
			return nil
		})
	}
}

func (bt *blobTest) wantIntact(s *Store) {
	bt.Helper()
	if bad := bt.unreadable(s); len(bad) > 0 {
		bt.Fatalf("unreadable keys: %q", bad)
	}
	if n := s.DBCounts(0).Keys; n != int64(len(bt.values)) {
		bt.Errorf("key count is %d, want %d", n, len(bt.values))
	}
	checkStore(bt, s)
}

// The id of an unreadable record is unknown, but its sub-keys must still be reclaimed.
func TestUnreadableRecordsLeaveNoSubKeys(t *testing.T) {
	t.Parallel()
	bt := newBlobTest(t)
	s, sub := openTest(t, "d", bt.o), []byte("sub")
	put := func(name string, db uint8) {
		k := key(name)
		k.DB = db
		inTxn(t, s, k.Slot, func(tx *Txn) error {
			id, err := tx.NewID(k.Slot)
			h := keys.Header{Type: keys.TypeHash, Encoding: keys.EncodingSpread, ID: id, Count: 1, Bytes: keys.SubBytes(sub, sub)}
			return errors.Join(err, tx.PutSub(k.Slot, id, sub, sub), tx.Put(k, h, []byte(blobValue(name, "old"))))
		})
	}
	put("{k}intact", 0)
	put("{k}intact", 1)
	mustSet(t, s, "{k}string", blobValue("{k}string", "old"))
	noError(t, s.Flush(t.Context()))
	put("{k}first", 0)
	put("{k}second", 0)
	var kept Record
	put("{k}rewritten", 0)
	inTxn(t, s, key("k").Slot, func(tx *Txn) (err error) {
		kept, _, err = tx.Get(key("{k}rewritten"))
		return err
	})
	noError(t, errors.Join(s.Flush(t.Context()), s.Close()))
	bt.values["{k}first"] = blobValue("{k}first", "old")
	bt.corrupt("{k}first", func(b []byte, _ int) []byte { return b[:len(b)/2] })

	s = openTest(t, "d", bt.o)
	bt.replaceUnreadable(s, []string{"{k}first", "{k}second"})
	inTxn(t, s, key("k").Slot, func(tx *Txn) error { return tx.Put(key("{k}rewritten"), kept.Header, nil) })
	poll.Until(t, "only the intact and rewritten keys have sub-keys", func() bool {
		subs := storedSlot(t, s, key("k").Slot)
		maps.DeleteFunc(subs, func(stored, _ string) bool { return stored[2] != byte(keys.KindSub) })
		return len(subs) == 3
	})
	checkStore(t, s)
}

// TestCorruptBlob checks that only reads of corrupt values fail, and that overwriting or deleting
// those keys repairs the store.
func TestCorruptBlob(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	for name, test := range map[string]struct {
		change func(b []byte, at int) []byte
		all    bool // the entire file is unreadable
	}{
		"value":  {func(b []byte, at int) []byte { b[at+100] ^= 0x10; return b }, false},
		"index":  {func(b []byte, _ int) []byte { b[len(b)-blobFooterLen-block5] ^= 1; return b }, true},
		"footer": {func(b []byte, _ int) []byte { b[len(b)-20] ^= 1; return b }, true},
		"magic":  {func(b []byte, _ int) []byte { b[len(b)-1] ^= 1; return b }, true},
		"cut":    {func(b []byte, _ int) []byte { return b[:len(b)/2] }, true},
		"empty":  {func([]byte, int) []byte { return nil }, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bt := newBlobTest(t)
			bt.corrupt("a7", test.change)
			r, err := Check(context.Background(), "d", bt.o)
			if err != nil || r.ProblemCount == 0 {
				t.Fatalf("Check: %+v, %v", r, err)
			}
			for _, p := range r.Problems {
				if !strings.Contains(p, path.Base(bt.file)) {
					t.Errorf("Check: %s", p)
				}
			}
			s := openTest(t, "d", bt.o)
			bad := bt.unreadable(s)
			wantBad(t, bt, bad, test.all)
			if s.Stats().Corruptions == 0 {
				t.Error("no corruption was counted")
			}
			bt.values["after"] = blobValue("after", "new")
			mustSet(t, s, "after", bt.values["after"])
			for range 2 {
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
				s = openTest(t, "d", bt.o)
				if again := bt.unreadable(s); len(again) != len(bad) {
					t.Fatalf("%d keys are unreadable after a restart, want %d", len(again), len(bad))
				}
			}
			bt.replaceUnreadable(s, bad)
			bt.wantIntact(s)
			compact(t, s)
			bt.wantIntact(s)
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			bt.wantIntact(openTest(t, "d", bt.o))
		})
	}
}

// blobFooterLen is the length of the footer of Pebble's blob files.
const blobFooterLen = 38

// block5 is the distance from the footer back to the last data byte of the preceding block, which
// ends with a five-byte trailer.
const block5 = 5 + 1

func wantBad(t *testing.T, bt *blobTest, bad []string, all bool) {
	t.Helper()
	hit := false
	for _, n := range bad {
		hit = hit || n == "a7"
		if !bt.inFile[n] {
			t.Errorf("%s is unreadable but is not in the corrupt file", n)
		}
	}
	switch {
	case !hit:
		t.Errorf("the corrupt value is readable")
	case all && len(bad) != len(bt.inFile):
		t.Errorf("%d keys are unreadable, want all %d in the file", len(bad), len(bt.inFile))
	case !all && len(bad) > 8:
		t.Errorf("%d keys are unreadable, more than fit in a block", len(bad))
	}
}

func compact(t *testing.T, s *Store) {
	t.Helper()
	ctx := context.Background()
	if err := s.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	if err := s.db.Compact(ctx, []byte{0}, []byte{0xFF}, false); err != nil {
		t.Fatal(err)
	}
}

// TestCorruptBlobExpires checks that keys with unreadable values expire normally.
func TestCorruptBlobExpires(t *testing.T) {
	t.Parallel()
	bt := newBlobTest(t)
	bt.corrupt("a7", func([]byte, int) []byte { return nil })
	s := openTest(t, "d", bt.o)
	for i := 0; i < blobKeys; i += 3 {
		for _, set := range []string{"a", "b", "small"} {
			delete(bt.values, fmt.Sprint(set, i))
		}
	}
	bt.clock.advance(2 * time.Hour)
	poll.Until(t, "the keys have expired", func() bool { return s.DBCounts(0).Keys == int64(len(bt.values)) })
	bad := bt.unreadable(s)
	if len(bad) == 0 {
		t.Error("all keys are readable")
	}
	bt.replaceUnreadable(s, bad)
	bt.wantIntact(s)
}

// TestMissingBlob checks that Open fails if a blob file is missing, and succeeds with an empty
// replacement.
func TestMissingBlob(t *testing.T) {
	t.Parallel()
	bt := newBlobTest(t)
	bt.corrupt("a7", func(b []byte, _ int) []byte { return b })
	if err := bt.mem.Remove(bt.file); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := Open("d", bt.o); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), bt.file+" is missing") {
			t.Fatalf("Open: %v", err)
		}
		if _, err := Check(context.Background(), "d", bt.o); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("Check: %v", err)
		}
	}
	if err := fsutil.WriteFile(bt.mem, bt.file, nil); err != nil {
		t.Fatal(err)
	}
	s := openTest(t, "d", bt.o)
	bad := bt.unreadable(s)
	wantBad(t, bt, bad, true)
	bt.replaceUnreadable(s, bad)
	bt.wantIntact(s)
}

// TestBlobDisappears checks that a file deleted while the store is open is treated as unreadable.
func TestBlobDisappears(t *testing.T) {
	t.Parallel()
	bt := newBlobTest(t)
	s := openTest(t, "d", bt.o)
	bt.corrupt("a7", func(b []byte, _ int) []byte { return b })
	if err := bt.mem.Remove(bt.file); err != nil {
		t.Fatal(err)
	}
	bad := bt.unreadable(s)
	wantBad(t, bt, bad, true)
	bt.replaceUnreadable(s, bad)
	bt.wantIntact(s)
}

// TestRewriteCorruptBlob checks that a failed rewrite of a blob file with much garbage is not
// fatal, and is not retried in a tight loop.
func TestRewriteCorruptBlob(t *testing.T) {
	t.Parallel()
	bt := newBlobTest(t)
	bt.o.rewriteAge = time.Millisecond
	bt.corrupt("a7", func(b []byte, at int) []byte { b[at+100] ^= 0x10; return b })
	s := openTest(t, "d", bt.o)
	bad := map[string]bool{}
	for _, n := range bt.unreadable(s) {
		bad[n] = true
	}
	for i := range blobKeys {
		if name := fmt.Sprint("a", i); !bad[name] {
			bt.values[name] = "short"
			mustSet(t, s, name, "short")
		}
	}
	poll.Until(t, "a rewrite fails", func() bool {
		compact(t, s)
		return s.db.RewritesPaused()
	})
	tries := s.db.Stats().BackgroundErrors
	for range 3 {
		mustSet(t, s, "after", "v")
		compact(t, s)
	}
	if n := s.db.Stats().BackgroundErrors; n != tries || n > 2 {
		t.Errorf("background errors grew from %d to %d, want no growth and at most 2", tries, n)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = openTest(t, "d", bt.o)
	bt.values["after"] = "v"
	if again := bt.unreadable(s); len(again) != len(bad) {
		t.Errorf("%d keys are unreadable, want %d", len(again), len(bad))
	}
	bt.replaceUnreadable(s, bt.unreadable(s))
	bt.wantIntact(s)
}

// TestRewriteBlob checks that intact files are verified and then rewritten without their garbage,
// repeatedly.
func TestRewriteBlob(t *testing.T) {
	t.Parallel()
	bt := newBlobTest(t)
	bt.o.rewriteAge = time.Millisecond
	s := openTest(t, "d", bt.o)
	shorten := func(set string, keep int) {
		for i := range blobKeys {
			if name := fmt.Sprint(set, i); i%keep != 0 {
				bt.values[name] = "short"
				mustSet(t, s, name, "short")
			}
		}
	}
	for round := range 2 {
		shorten("a", 4<<(2*round)) // the original file, then its rewrites
		if round > 0 {
			shorten("b", 2)
		}
		poll.Until(t, "a file is rewritten", func() bool {
			compact(t, s)
			return s.db.Metrics().Compact.BlobFileRewriteCount > int64(round)
		})
		bt.wantIntact(s)
	}
	if !s.db.FS().RewriteBegun() {
		t.Error("the file was not read before the rewrite")
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	bt.wantIntact(openTest(t, "d", bt.o))
}

// TestCorruptSummary checks that Open succeeds if the shutdown summary is in a corrupt blob file.
func TestCorruptSummary(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	o := testOptions(mem)
	o.SeparateBytes = 512
	s := openTest(t, "d", o)
	fill(t, s, 1000)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	blobs := files(t, mem, "d/"+datadir.StoreDir, "*.blob")
	if len(blobs) != 1 {
		t.Fatalf("got blob files %q, want only the summary's", blobs)
	}
	flip(t, mem, blobs[0], 0.2)
	r, err := Check(context.Background(), "d", o)
	if err != nil || r.ProblemCount != 1 || !strings.Contains(r.Problems[0], "node-local records could not be read: file "+path.Base(blobs[0])) {
		t.Errorf("Check: %+v, %v", r, err)
	}
	s = openTest(t, "d", o)
	if s.recovery.Clean {
		t.Error("a corrupt summary was loaded")
	}
	for range 2 {
		for i := range 1000 {
			if _, ok := get(t, s, fmt.Sprint("fill", i)); !ok {
				t.Fatalf("fill%d was lost", i)
			}
		}
		if err := s.Close(); err != nil { // writes a new summary
			t.Fatal(err)
		}
		s = openTest(t, "d", o)
	}
	wantKeys(t, s, 1000)
	if !s.recovery.Clean {
		t.Error("the next summary was not loaded")
	}
}

// TestUnfinishedBlob checks that a failure to write the end of a blob file fails the flush or
// rewrite rather than the process, and that nothing that refers to the file is committed.
func TestUnfinishedBlob(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	for name, last := range map[string]int64{"writes": math.MaxInt64, "third to last write": 3, "second to last write": 2, "last write": 1, "sync": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// writes counts one flush's writes to blob files. allowed is how many succeed in the
			// next flush.
			var writes, allowed atomic.Int64
			allowed.Store(math.MaxInt64)
			f := &faults{err: syscall.ENOSPC, hits: func(op errorfs.Op) bool {
				if writesTo(storefs.BlobSuffix)(op) {
					return writes.Add(1) > allowed.Load()
				}
				return last == 0 && allowed.Load() < math.MaxInt64 && syncsOf(storefs.BlobSuffix)(op)
			}}
			f.on.Store(true)
			mem := vfs.NewMem()
			bt := &blobTest{T: t, mem: mem, clock: newFakeClock(), values: map[string]string{}}
			bt.o = testOptions(errorfs.Wrap(mem, f))
			bt.o.Compression, bt.o.SeparateBytes = "none", 512
			s := openTest(t, "d", bt.o)
			set := func(version string) {
				for i := range blobKeys {
					name := fmt.Sprint("a", i)
					bt.values[name] = blobValue(name, version)
					mustSet(t, s, name, bt.values[name])
				}
			}
			set("old")
			if err := s.Flush(t.Context()); err != nil {
				t.Fatal(err)
			}
			set("new")
			allowed.Store(max(writes.Swap(0)-last, 0))
			ctx, cancel := context.WithTimeout(t.Context(), 5*storefs.ErrorPause)
			defer cancel()
			if err := s.Flush(ctx); err == nil {
				t.Error("a flush succeeded although blob files cannot be written")
			}
			f.on.Store(false)
			poll.Succeeds(t, time.Minute, func() error {
				return s.Flush(t.Context())
			})
			bt.wantIntact(s)
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			s = openTest(t, "d", bt.o)
			bt.wantIntact(s)
		})
	}
}

// TestUnfinishedRewrite checks the same for a rewrite, including when a concurrent flush finishes,
// after which Pebble would skip the directory sync.
func TestUnfinishedRewrite(t *testing.T) {
	t.Parallel()
	bt := newBlobTest(t)
	var failed atomic.Bool
	var store atomic.Pointer[Store]
	f := &faults{err: syscall.ENOSPC, hits: func(op errorfs.Op) bool {
		s := store.Load()
		if op.Kind != errorfs.OpFileWrite || !strings.Contains(op.Path, storefs.BlobSuffix) || !s.db.FS().RewriteBegun() {
			return false
		}
		if !failed.Swap(true) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*storefs.ErrorPause)
			defer cancel()
			_ = s.db.Delete([]byte{0xff, 'x'}, pebble.NoSync) // so that there is something to flush
			if flushed, err := s.db.AsyncFlush(); err == nil {
				select {
				case <-flushed:
				case <-ctx.Done():
				}
			}
		}
		return true
	}}
	defer f.on.Store(false)
	bt.o.FS, bt.o.rewriteAge = errorfs.Wrap(bt.mem, f), time.Millisecond
	s := openTest(t, "d", bt.o)
	for i := range blobKeys {
		if name := fmt.Sprint("a", i); i%4 != 0 {
			bt.values[name] = "short"
			mustSet(t, s, name, "short")
		}
	}
	store.Store(s)
	f.on.Store(true)
	poll.Until(t, "rewriting has failed", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 2*storefs.ErrorPause)
		defer cancel()
		_ = s.Flush(ctx)
		_ = s.db.Compact(ctx, []byte{0}, []byte{0xff}, false)
		return failed.Load()
	})
	bt.wantIntact(s)
	f.on.Store(false)
	poll.Until(t, "a file is rewritten", func() bool {
		compact(t, s)
		return s.db.Metrics().Compact.BlobFileRewriteCount > 0
	})
	poll.Until(t, "Pebble detects that it can write again", func() bool {
		mustSet(t, s, "a1", "short")
		_ = s.Flush(t.Context())
		return s.db.FS().Unwritable() == nil
	})
	bt.wantIntact(s)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	bt.wantIntact(openTest(t, "d", bt.o))
}
