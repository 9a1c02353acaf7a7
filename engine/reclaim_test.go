package engine

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// inTxn runs fn in a transaction with the slot locked.
func inTxn(t *testing.T, s *Store, slot uint16, fn func(tx *Txn) error) {
	t.Helper()
	tx := s.NewTxn()
	tx.Lock([]uint16{slot}, true)
	if err := fn(tx); err != nil {
		t.Fatal(err)
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
}

// TestReclaimSkipsCorruptRecord flushes a database with one undecodable record. All other records
// must be removed, and the database's number must stay reserved.
func TestReclaimSkipsCorruptRecord(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	const n = 50
	for i := range n {
		inTxn(t, s, key("{s}").Slot, func(tx *Txn) error {
			return tx.Put(key(fmt.Sprint("{s}", i)), stringHeader, []byte("v"))
		})
	}
	bad := key("{s}7")
	meta := keys.AppendMeta(nil, bad.Slot, 0, bad.Name)
	inTxn(t, s, bad.Slot, func(tx *Txn) error {
		tx.write(writeset.OpSet, bad.Slot, meta, []byte{9}).Meta = true
		return nil
	})
	fill(t, s, n) // other slots
	// Without a key in another database FLUSHDB would remove everything at once.
	inTxn(t, s, key("kept").Slot, func(tx *Txn) error {
		k := key("kept")
		k.DB = s.DB(1)
		return tx.Put(k, stringHeader, []byte("v"))
	})
	tx := s.NewTxn()
	tx.LockWorld()
	if err := tx.FlushDB(0); err != nil {
		t.Fatal(err)
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the other records are removed", func() bool { return s.DBCounts(0).Keys == 1 })
	poll.Until(t, "the corrupt record is counted", func() bool { return s.Stats().CorruptRecords > 0 })
	if db, dirty := s.dbs.Load().AnyDirty(); !dirty || db != 0 {
		t.Error("the number of a non-empty database was released for reuse")
	}
}

// TestReclaimSkipsCorruptValue deletes three large values, one of which has unreadable parts. The
// parts of the others must be removed.
func TestReclaimSkipsCorruptValue(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	o := testOptions(mem)
	o.Compression, o.SeparateBytes = "none", 1<<20
	s := openTest(t, "d", o)
	slot := key("{s}").Slot
	name := func(i int) Key { return key(fmt.Sprint("{s}", i)) }
	part := func(i int, sub uint32) []byte {
		return bytes.Repeat(fmt.Appendf(nil, "part %d of value %d;", sub, i), 1000)
	}
	for i := range 3 {
		inTxn(t, s, slot, func(tx *Txn) error {
			id, err := tx.NewID(slot)
			if err != nil {
				return err
			}
			for sub := range uint32(5) {
				if err := tx.PutSub(slot, id, binary.BigEndian.AppendUint32(nil, sub), part(i, sub)); err != nil {
					return err
				}
			}
			return tx.Put(name(i), keys.Header{Type: keys.TypeString, Encoding: keys.EncodingSpread, ID: id, Count: 5}, nil)
		})
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	// Adjacent keys in the same block would be lost too, so this part has its own block.
	corruptBytes(t, mem, part(1, 2))
	s = openTest(t, "d", o)
	for i := range 3 {
		inTxn(t, s, slot, func(tx *Txn) error {
			_, err := tx.Delete(name(i))
			return err
		})
	}
	poll.Until(t, "the corrupt value is counted", func() bool { return s.Stats().CorruptRecords > 0 })
	poll.Until(t, "the other values are removed", func() bool { return s.reclaimer.reclaimed.Load() == 2 })
	if dead, err := (&reclaimBatch{reclaimer: &reclaimer{s: s}, it: pebbleIter(t, s)}).listDeadIDs(slot); err != nil || len(dead) != 1 {
		t.Errorf("got dead ids %v, %v; want one", dead, err)
	}
	mustSet(t, s, "after", "v")
}

// corruptBytes flips a bit in each occurrence of the bytes in the store's files.
func corruptBytes(t *testing.T, fs vfs.FS, pattern []byte) {
	t.Helper()
	found := false
	for _, name := range files(t, fs, "d/"+datadir.StoreDir, "*.sst") {
		b := readAll(t, fs, name)
		for at := bytes.Index(b, pattern); at >= 0; at = bytes.Index(b, pattern) {
			b[at+len(pattern)/2] ^= 1
			found = true
		}
		if err := fsutil.WriteFile(fs, name, b); err != nil {
			t.Fatal(err)
		}
	}
	if !found {
		t.Fatal("no file contains the bytes")
	}
}

// TestReclaimCollection checks that deleting a large collection takes two writes and frees its disk
// space.
func TestReclaimCollection(t *testing.T) {
	t.Parallel()
	for name, fs := range map[string]vfs.FS{"memory": vfs.NewMem(), "disk": vfs.Default} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := testOptions(fs)
			o.FreeSpaceReserve = 1
			s := openTest(t, fs.PathJoin(t.TempDir(), "d"), o)
			const elements = 20_000
			rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
			k := key("collection")
			h := keys.Header{Type: keys.TypeSet, Encoding: keys.EncodingSpread, Count: elements}
			for n := 0; n < elements; {
				inTxn(t, s, k.Slot, func(tx *Txn) (err error) {
					if h.ID == 0 {
						if h.ID, err = tx.NewID(k.Slot); err != nil {
							return err
						}
					}
					for range 1000 {
						member := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, rng.Uint64()), rng.Uint64())
						if err := tx.PutSub(k.Slot, h.ID, member, nil); err != nil {
							return err
						}
						h.Bytes += keys.SubBytes(member, nil)
						n++
					}
					return tx.Put(k, h, nil)
				})
			}
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			must(s.Flush(t.Context()))
			must(s.db.Compact(t.Context(), []byte{0}, []byte{0xff}, false))
			checkStore(t, s)
			full := s.Stats().StoreBytes
			inTxn(t, s, k.Slot, func(tx *Txn) error {
				_, err := tx.Delete(k)
				if writes, _ := tx.Size(); writes != 2 {
					t.Errorf("%d writes", writes)
				}
				return err
			})
			poll.Until(t, "the elements are reclaimed", func() bool { return s.Stats().ReclaimedIDs == 1 })
			must(s.Flush(t.Context()))
			must(s.db.Compact(t.Context(), []byte{0}, []byte{0xff}, false))
			poll.Until(t, "the disk space is freed", func() bool { return s.Stats().StoreBytes < full/4 })
			checkStore(t, s)
		})
	}
}

// TestReclaimEmptyValue checks that the garbage marker of a value without sub-keys, such as an
// unused filter, does not ask for a range deletion, however large the value's Count is.
func TestReclaimEmptyValue(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	k := key("filter")
	h := keys.Header{Type: keys.TypeSet, Encoding: keys.EncodingSpread, Count: 10 * maxPointDeletes}
	inTxn(t, s, k.Slot, func(tx *Txn) (err error) {
		if h.ID, err = tx.NewID(k.Slot); err != nil {
			return err
		}
		return tx.Put(k, h, nil)
	})
	inTxn(t, s, k.Slot, func(tx *Txn) error {
		_, err := tx.Delete(k)
		marker := keys.AppendGarbage(nil, k.Slot, h.ID)
		if count, _, _ := tx.set.Get(writeset.Hash(marker), marker); !bytes.Equal(count, []byte{0}) {
			t.Error("the transaction has no garbage marker with a count of 0")
		}
		return err
	})
	poll.Until(t, "the id is reclaimed", func() bool { return s.Stats().ReclaimedIDs == 1 })
	checkStore(t, s)
}

// pebbleIter returns an iterator that is closed when the test ends.
func pebbleIter(t *testing.T, s *Store) *pebble.Iterator {
	t.Helper()
	it, err := s.db.NewIter(nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = it.Close() })
	return it
}

// replaceCollections gives n keys a new id in one commit. Their headers claim many elements.
func replaceCollections(t *testing.T, s *Store, prefix string, n int) {
	t.Helper()
	tx := s.NewTxn()
	tx.LockWorld()
	for i := range n {
		k := key(fmt.Sprint(prefix, i))
		id, err := tx.NewID(k.Slot)
		h := keys.Header{Type: keys.TypeSet, Encoding: keys.EncodingSpread, ID: id, Count: 2 * maxPointDeletes, Bytes: 1}
		if err := errors.Join(err, tx.PutSub(k.Slot, id, []byte("m"), nil), tx.Put(k, h, nil)); err != nil {
			t.Fatal(err)
		}
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
}

func TestReclaimerBatchesRangeDeletions(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	const n = 1000
	replaceCollections(t, s, "k", n)
	// A reclaimer that woke during the commit would find the slots locked, and commit each alone.
	// Marking them as queued hides them from it until the commit has ended.
	r := &s.reclaimer
	var slots []uint16
	r.mu.Lock()
	for i := range n {
		if slot := key(fmt.Sprint("k", i)).Slot; !r.queued[slot] {
			slots, r.queued[slot] = append(slots, slot), true
		}
	}
	r.mu.Unlock()
	replaceCollections(t, s, "k", n)
	r.mu.Lock()
	r.queue = append(r.queue, slots...)
	r.mu.Unlock()
	poll.Until(t, "the ids are reclaimed", func() bool { return s.Stats().ReclaimedIDs == n })
	if commits := s.commits.Load(); commits > n/20 {
		t.Errorf("reclaiming %d ids took %d commits", n, commits)
	}
}

func TestWritesWaitForLaggingReclaimer(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	r := &reclaimer{s: s}
	for _, c := range []struct {
		allocated, reclaimed uint64
		stalls               bool
	}{{0, 100_000, false}, {5000, 5000, false}, {5000, 100, true}} {
		batches := 0
		batch := func() bool {
			if batches++; batches == 2 && r.stall.active.Load() != c.stalls {
				t.Errorf("%+v: got the opposite", c)
			}
			r.allocated.Add(c.allocated)
			r.reclaimed.Add(c.reclaimed)
			s.following.Store(true) // interrupts the reclaimer, which must remember the debt
			return batches < 2
		}
		for batches < 2 {
			r.catchUp(batch)
			s.following.Store(false)
		}
		if r.stall.active.Load() {
			t.Error("the stall has outlasted the backlog")
		}
	}
	if replaceCollections(t, s, "k", 7); s.reclaimer.allocated.Load() != 7 {
		t.Errorf("got %d allocated ids, want 7", s.reclaimer.allocated.Load())
	}
	poll.Until(t, "the stall delays writes but not deletions", func() bool {
		s.reclaimer.stall.set(true) // the idle reclaimer ends it at its next poll
		write, _ := s.TryAdmitWrite()
		deletion, _ := s.TryAdmitDelete()
		return deletion && !write
	})
}

func TestOnlyShrinkingDefersCompactions(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	r := &reclaimer{s: s}
	defers := func() bool { return r.flushRanges() == nil && s.db.CompactionLoad().Paused }
	if r.allocated.Store(maxMemtableRanges); defers() {
		t.Error("replacing collections has deferred compactions")
	}
	r.allocatedBefore.Store(maxMemtableRanges)
	poll.Until(t, "deleting collections defers compactions", defers)
	s.db.DeferCompactions(time.Hour)
	r.catchUp(func() bool { return false })
	poll.Until(t, "the deferral ends with the backlog", func() bool { return !s.db.CompactionLoad().Paused })
}
