package backup

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// restoreWith restores the newest point in time into a data directory.
func restoreWith(ctx context.Context, t *testing.T, n *node, fs vfs.FS, ttl TTL, plan *repo.Restore) error {
	t.Helper()
	snapshots, err := LoadSnapshots(t.Context(), n.b, plan)
	n.fatal(err)
	r, err := BeginRestore(fs, "new", "cairn restore", RestoreState{URL: "x", Want: []string{string(ttl)}})
	n.fatal(err)
	o := engine.Options{FS: fs, CacheBytes: 8 << 20, RecordCacheBytes: 1 << 20, MemTableBytes: 256 << 10, LogSegmentBytes: 1 << 20, FreeSpaceReserve: 1, ExpireFields: types.ExpireFields}
	g := &Restorer{Bucket: n.b, Plan: plan, Snapshots: snapshots, Options: o, TTL: ttl}
	return g.Run(ctx, r)
}

var errInterrupted = errors.New("interrupted")

// interruptingContext interrupts a restore after it has rewritten the expiry times of the first
// database.
type interruptingContext struct {
	context.Context
	fs   vfs.FS
	seen int
}

func (c *interruptingContext) Err() error {
	if _, r, err := readRestoring(c.fs, "new"); err == nil && r.Step == stepTTL {
		if c.seen++; c.seen > 1 {
			return errInterrupted
		}
	}
	return nil
}

// TestTTLModes checks that a key with a one-hour TTL regains it, becomes persistent or expires,
// depending on the mode. An interrupted restore never shifts an expiry time twice.
func TestTTLModes(t *testing.T) {
	t.Parallel()
	n := newNode(t, memory())
	const hour = int64(3600_000)
	str, hash, long := n.store.Key("string"), n.store.Key("hash"), n.store.Key("long")
	then := time.Now().Add(-2 * time.Hour)
	n.fatal(n.store.Update(func(tx *engine.Txn) error {
		tx.SetNow(then.UnixMilli())
		if err := types.SetString(tx, str, []byte("x"), then.UnixMilli()+3*hour); err != nil {
			return err
		}
		if err := types.SetString(tx, long, []byte("x"), 0); err != nil {
			return err
		}
		h, err := types.OpenHash(tx, hash)
		if err != nil {
			return err
		}
		for _, f := range []string{"a", "b"} {
			if _, err := h.Set([]byte(f), []byte("1"), false); err != nil {
				return err
			}
		}
		if _, err := h.SetExpiry([]byte("a"), then.UnixMilli()+3*hour, 0); err != nil {
			return err
		}
		return h.Save()
	}, str, hash, long))
	n.archived()
	l, err := repo.Load(t.Context(), n.b)
	n.fatal(err)
	plan, err := repo.Plan(l, repo.Target{})
	n.fatal(err)
	plan.Time = then // pretend that it was taken two hours ago
	for _, c := range []struct {
		ttl  TTL
		left int64 // hours; -1 for no expiry
	}{{TTLKeep, 1}, {TTLShift, 3}, {TTLNone, -1}} {
		fs := vfs.NewMem()
		if c.ttl == TTLShift {
			if err := restoreWith(&interruptingContext{Context: t.Context(), fs: fs}, t, n, fs, c.ttl, plan); !errors.Is(err, errInterrupted) {
				t.Fatalf("interrupted restore: got %v, want the interruption", err)
			}
			if err := CheckRestored(fs, "new"); !errors.Is(err, ErrRestoring) {
				t.Errorf("an incomplete restore was accepted as complete: %v", err)
			}
		}
		n.fatal(restoreWith(t.Context(), t, n, fs, c.ttl, plan))
		n.fatal(CheckRestored(fs, "new"))
		checkTimes(t, fs, c.left)
	}
}

func checkTimes(t *testing.T, fs vfs.FS, hours int64) {
	t.Helper()
	s, err := engine.Open("new", engine.Options{FS: fs, FreeSpaceReserve: 1, ExpireFields: types.ExpireFields})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	str, hash := s.Key("string"), s.Key("hash")
	err = s.View(func(tx *engine.Txn) error {
		r, found, err := tx.Get(str)
		if err != nil || !found {
			return errors.Join(err, errors.New("the string is missing"))
		}
		h, err := types.OpenHash(tx, hash)
		if err != nil {
			return err
		}
		field, found, err := h.ExpireAt([]byte("a"))
		if err != nil || !found {
			return errors.Join(err, errors.New("the field is missing"))
		}
		for kind, at := range map[string]int64{"string": r.ExpireAt, "field": field} {
			if hours < 0 {
				if at != 0 {
					t.Errorf("the %s has an expiry", kind)
				}
				continue
			}
			if left := time.Until(time.UnixMilli(at)); left > time.Duration(hours)*time.Hour || left < time.Duration(hours)*time.Hour-5*time.Minute {
				t.Errorf("the %s has a TTL of %v, want %d hours", kind, left, hours)
			}
		}
		return nil
	}, str, hash)
	if err != nil {
		t.Error(err)
	}
}
