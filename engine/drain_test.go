package engine

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/bubble"
)

// A drain sleeps under its lock, so a waiter that stopped the clock would hang a simulation.
func TestWaitingForDrainLetsVirtualTimePass(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var d drainer
		began := time.Now()
		d.mu.Lock()
		time.AfterFunc(drainPoll, d.mu.Unlock)
		d.mu.Lock()
		defer d.mu.Unlock()
		if got := time.Since(began); got != drainPoll {
			t.Errorf("waited %v, want %v", got, drainPoll)
		}
	})
}

// TestDrainInterrupted interrupts a drain between two batches, either by a crash, which leaves
// records in Pebble that are newer than the applied offset, or by a FLUSHALL, after which the
// remaining records must not reappear.
func TestDrainInterrupted(t *testing.T) {
	t.Parallel()
	for _, by := range []string{"crash", "FLUSHALL"} {
		t.Run(by, func(t *testing.T) {
			t.Parallel()
			fs := vfs.NewCrashableMem()
			s := openTest(t, "d", testOptions(fs))
			fill(t, s, 1000)
			if err := s.Flush(t.Context()); err != nil {
				t.Fatal(err)
			}
			fill(t, s, 1000)
			mustSet(t, s, "fill0", "new")

			s.drainer.mu.Lock()
			release := sync.OnceFunc(s.drainer.mu.Unlock)
			t.Cleanup(release) // before Close, which drains
			s.publishMu.Lock()
			off, slots, flushes := s.log.End(), s.records.TakeAll(), s.drainer.flushes
			s.publishMu.Unlock()
			n, _, err := s.drainer.writeBatch(slots, 4<<10, flushes)
			if err != nil || n == 0 || n >= len(slots) {
				t.Fatalf("drained %d of %d slots, want a partial drain: %v", n, len(slots), err)
			}
			if by == "crash" {
				if err := s.db.Flush(); err != nil {
					t.Fatal(err)
				}
				release()
				s = openTest(t, "d", testOptions(fs.CrashClone(vfs.CrashCloneCfg{})))
				if s.recovery.From >= off || s.recovery.To < off {
					t.Errorf("replayed %d to %d, want a range that covers the record ending at %d", s.recovery.From, s.recovery.To, off)
				}
				wantKeys(t, s, 1000)
				if v, _ := get(t, s, "fill0"); v != "new" {
					t.Errorf("fill0: got %q, want the new value", v)
				}
				return
			}
			tx := s.NewTxn()
			tx.LockWorld()
			if err := tx.FlushAll(); err != nil {
				t.Fatal(err)
			}
			if err := tx.Commit(); err != nil {
				t.Fatal(err)
			}
			mustSet(t, s, "after", "1")
			if rest, size, err := s.drainer.writeBatch(slots[n:], 1<<20, flushes); rest != len(slots)-n || size != 0 || err != nil {
				t.Errorf("%d slots, %d bytes: %v", rest, size, err)
			}
			release()
			if err := s.Flush(t.Context()); err != nil {
				t.Fatal(err)
			}
			for _, s := range []*Store{s, openTest(t, "d", testOptions(fs.CrashClone(vfs.CrashCloneCfg{})))} {
				var names []string
				_, err := s.Scan(nil, 0, 0, 1<<20, -1, func(name []byte, _ Record) { names = append(names, string(name)) })
				if got := strings.Join(names, " "); err != nil || got != "after" {
					t.Errorf("after a FLUSHALL: %q, %v", got, err)
				}
				for i := range 1000 {
					if _, ok := get(t, s, fmt.Sprint("fill", i)); ok {
						t.Fatalf("deleted key fill%d reappeared", i)
					}
				}
				checkStore(t, s)
			}
		})
	}
}

// TestDrainAfterFailure checks that the applied offset does not advance after a drain has failed to
// write the records that it took.
func TestDrainAfterFailure(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	fill(t, s, 100)
	errStoreFailed := errors.New("injected failure")
	s.failure.Set(errStoreFailed)
	for range 2 {
		if err := s.drainer.drain(); !errors.Is(err, errStoreFailed) {
			t.Errorf("drain: %v", err)
		}
	}
	if off, err := s.db.AppliedOffset(false); off != 0 || err != nil {
		t.Errorf("applied %d, %v", off, err)
	}
}

func TestFlushBeforeFirstDrainIsPartitioned(t *testing.T) {
	t.Parallel()
	o := Options{FS: vfs.NewMem(), RecordCacheBytes: 32 << 20, SeparateBytes: 1 << 20, Compression: "none"}
	s := openTest(t, "d", o)
	tx, value := s.NewTxn(), strings.Repeat("x", 4<<10)
	for i := range 3000 {
		name := fmt.Sprint(i)
		tx.Lock([]uint16{key(name).Slot}, true)
		mustPut(t, tx, name, value, 0)
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = openTest(t, "d", o)
	for _, slot := range []uint16{0, keys.Slots - 1} {
		if err := s.db.Delete(keys.AppendGarbage(nil, slot, 1), pebble.NoSync); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.db.Flush(); err != nil {
		t.Fatal(err)
	}
	if n := s.db.Metrics().Levels[0].TablesFlushed; n < 2 {
		t.Errorf("got %d tables, want one for each partition", n)
	}
}
