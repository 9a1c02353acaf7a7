package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// TestPausedIteration repeatedly pauses an iteration while the value is deleted, rewritten and
// flushed. The iteration and subsequent reads must see the original data.
func TestPausedIteration(t *testing.T) {
	t.Parallel()
	const elements = 100
	for name, reverse := range map[string]bool{"ascending": false, "descending": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openTest(t, "d", testOptions(vfs.NewMem()))
			k := key("walked")
			h := keys.Header{Type: keys.TypeSet, Encoding: keys.EncodingSpread, Count: elements}
			write := func(first uint64) {
				inTxn(t, s, k.Slot, func(tx *Txn) (err error) {
					if h.ID, err = tx.NewID(k.Slot); err != nil {
						return err
					}
					h.Bytes = 0
					for i := range uint64(elements) {
						sub := binary.BigEndian.AppendUint64(nil, first+i)
						h.Bytes += keys.SubBytes(sub, nil)
						if err := tx.PutSub(k.Slot, h.ID, sub, nil); err != nil {
							return err
						}
					}
					return tx.Put(k, h, nil)
				})
			}
			write(0)
			id := h.ID

			tx := s.NewTxn()
			tx.Lock([]uint16{k.Slot}, false)
			var got []uint64
			tx.OnStep(func() {
				if len(got) == 10 && !tx.Detach() {
					t.Error("failed to detach the iteration")
				}
				if len(got)%10 == 0 {
					tx.Pause()
					write(1000)
					if err := s.Flush(t.Context()); err != nil {
						t.Error(err)
					}
				}
			})
			err := tx.WalkSub(k.Slot, id, SubRange{}, reverse, func(sub, _ []byte) bool {
				got = append(got, binary.BigEndian.Uint64(sub))
				return true
			})
			for _, n := range got {
				if _, found, err := tx.GetSub(k.Slot, id, binary.BigEndian.AppendUint64(nil, n)); !found || err != nil {
					t.Errorf("element %d: found = %v, err = %v", n, found, err)
				}
			}
			again := 0
			tx.OnStep(nil)
			if err := tx.ScanSub(k.Slot, id, nil, func(_, _ []byte) bool { again++; return true }); err != nil || again != elements {
				t.Errorf("a second iteration found %d elements: %v", again, err)
			}
			tx.Attach()
			tx.Discard()
			if err != nil || len(got) != elements {
				t.Fatalf("%d elements, %v", len(got), err)
			}
			if reverse {
				slices.Reverse(got)
			}
			for i, n := range got {
				if n != uint64(i) {
					t.Fatalf("element %d: got %d", i, n)
				}
			}
		})
	}
}

// TestPausedIterationReleasesMemtables checks that a paused iteration pins no memtables, even if
// the key's record was read from disk.
func TestPausedIterationReleasesMemtables(t *testing.T) {
	t.Parallel()
	o := testOptions(vfs.NewMem())
	s := openTest(t, "d", o)
	k := key("walked")
	inTxn(t, s, k.Slot, func(tx *Txn) error {
		h := keys.Header{Type: keys.TypeSet, Encoding: keys.EncodingSpread, Count: 1, Bytes: keys.SubBytes([]byte("sub"), nil)}
		var err error
		if h.ID, err = tx.NewID(k.Slot); err != nil {
			return err
		}
		if err := tx.PutSub(k.Slot, h.ID, []byte("sub"), nil); err != nil {
			return err
		}
		return tx.Put(k, h, nil)
	})
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = openTest(t, "d", o)
	tx := s.NewTxn()
	tx.Lock([]uint16{k.Slot}, false)
	r, _, err := tx.Get(k)
	if err != nil {
		t.Fatal(err)
	}
	tx.OnStep(func() {
		tx.Detach()
		tx.Pause()
		mustSet(t, s, "other", "value")
		if err := s.Flush(t.Context()); err != nil {
			t.Error(err)
		}
		// Pebble keeps one memtable for reuse, and its background jobs pin others briefly.
		poll.Until(t, "the flushed memtables are released", func() bool {
			return s.db.Metrics().MemTable.ZombieCount <= 1
		})
	})
	err = tx.WalkSub(k.Slot, r.ID, SubRange{}, false, func(_, _ []byte) bool { return true })
	tx.Attach()
	tx.Discard()
	if err != nil {
		t.Error(err)
	}
}

// TestPauseKeepsReadError checks that an iteration returns Pebble's error, even if it pauses at a
// sub-key from memory.
func TestPauseKeepsReadError(t *testing.T) {
	t.Parallel()
	var fail atomic.Bool
	s := openTest(t, "d", testOptions(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if fail.Load() && op.Kind == errorfs.OpFileReadAt && strings.HasSuffix(op.Path, ".sst") {
			return syscall.EIO
		}
		return nil
	}))))
	limitTrees(s, 0)
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	var id uint64
	inTxn(t, s, 1, func(tx *Txn) (err error) {
		id, err = tx.NewID(1)
		for i := 0; i < 3000 && err == nil; i++ {
			err = tx.PutSub(1, id, numbered(i), fmt.Append(nil, rng.Uint64(), rng.Uint64()))
		}
		return err
	})
	if err := errors.Join(s.drainer.drain(), s.db.Flush()); err != nil {
		t.Fatal(err)
	}
	s.drainer.mu.Lock()
	defer s.drainer.mu.Unlock()
	inTxn(t, s, 1, func(tx *Txn) error { return tx.PutSub(1, id, []byte("unsaved"), nil) })
	tx, last := s.NewTxn(), ""
	tx.Lock([]uint16{1}, false)
	defer tx.Discard()
	defer tx.Attach()
	defer fail.Store(false)
	tx.OnStep(func() {
		tx.Detach()
		if fail.Store(true); last == "unsaved" {
			tx.Pause()
		}
	})
	err := tx.WalkSub(1, id, SubRange{}, false, func(sub, _ []byte) bool { last = string(sub); return true })
	if !errors.Is(err, syscall.EIO) || last != "unsaved" {
		t.Errorf("iteration ended at %q with %v, want EIO after the unsaved element", last, err)
	}
}
