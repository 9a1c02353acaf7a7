package engine

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

const shrinkKeys, shrinkValue = 1250, 16_000

// loadForShrink returns a store with 20 MB of incompressible strings in level 0.
func loadForShrink(t *testing.T, separateBytes int) (*Store, Options) {
	t.Helper()
	o := testOptions(vfs.NewMem())
	o.RecordCacheBytes, o.MemTableBytes, o.LogSegmentBytes = 64<<20, 16<<20, 4<<20
	o.SeparateBytes, o.FreeSpaceReserve, o.settleTime = separateBytes, 1, 1
	o.LogBacklogBytes = 64 << 20 // retains the log until a replica catches up
	s := openTest(t, "d", o)
	rng, value := rand.NewChaCha8([32]byte{3}), make([]byte, shrinkValue)
	for i := range shrinkKeys {
		_, _ = rng.Read(value) // never fails
		k := key(fmt.Sprint("k", i))
		inTxn(t, s, k.Slot, func(tx *Txn) error { return tx.Put(k, stringHeader, value) })
	}
	if err := s.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s, o
}

// deleteForShrink deletes all keys in one commit. These stores have no settle time, so a sweep
// could run between two commits, and the remainder might be less than sweep.MinTotalGain.
func deleteForShrink(t *testing.T, s *Store) {
	t.Helper()
	tx := s.NewTxn()
	tx.LockWorld()
	defer tx.Discard()
	for i := range shrinkKeys {
		if _, err := tx.Delete(key(fmt.Sprint("k", i))); err != nil {
			t.Fatal(err)
		}
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
}

func flushAllForShrink(t *testing.T, s *Store) {
	t.Helper()
	tx := s.NewTxn()
	tx.LockWorld()
	if err := tx.FlushAll(); err != nil {
		t.Fatal(err)
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
}

// dataFileBytes returns the size of the tables and blob files in the directory.
func dataFileBytes(fs vfs.FS) (n uint64) {
	dir := fs.PathJoin("d", datadir.StoreDir)
	names, _ := fs.List(dir)
	for _, name := range names {
		info, err := fs.Stat(fs.PathJoin(dir, name)) // a compaction may have deleted it
		if err == nil && (strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, storefs.BlobSuffix)) {
			n += uint64(info.Size())
		}
	}
	return n
}

func TestDiskSpaceReturnsWithoutWrites(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	for _, c := range []struct {
		name          string
		separateBytes int
		remove        func(*testing.T, *Store)
		restart       bool
	}{
		{"FLUSHALL of tables", 1 << 20, flushAllForShrink, false},
		{"FLUSHALL of blob files", 512, flushAllForShrink, false},
		{"DEL", 512, deleteForShrink, false},
		{"FLUSHALL and restart", 512, flushAllForShrink, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s, o := loadForShrink(t, c.separateBytes)
			c.remove(t, s)
			if c.restart {
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
				s = openTest(t, "d", o)
			}
			poll.Within(t, "the disk space is freed", 2*time.Minute, func() bool {
				return dataFileBytes(o.FS) < 2<<20 && s.Stats().StoreBytes < 2<<20
			})
			checkStore(t, s)
		})
	}
}

// A replica queues the slots with dead ids, but only its primary reclaims them.
func TestDiskSpaceReturnsOnReplica(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	primary, o := loadForShrink(t, 512)
	o.FS, o.Follow = vfs.NewMem(), true
	replica := openTest(t, "d", o)
	replaceCollections(t, primary, "set", 1)
	mustSet(t, primary, "set0", "v")
	poll.Until(t, "the set is reclaimed", func() bool { return primary.Stats().ReclaimedIDs == 1 })
	catchUp(t, rng, primary, replica)
	if n := replica.Stats().ReclaimQueue; n != 0 {
		t.Errorf("%d slots await reclamation on the replica", n)
	}
	if err := replica.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	deleteForShrink(t, primary)
	catchUp(t, rng, primary, replica)
	poll.Within(t, "the disk space is freed", 2*time.Minute, func() bool { return dataFileBytes(o.FS) < 2<<20 })
	checkStore(t, replica)
}

func TestStoreBytesCountsBlobFilesAfterRestart(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	s, o := loadForShrink(t, 512)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = openTest(t, "d", o)
	if got := s.Stats().StoreBytes; got < shrinkKeys*shrinkValue || got > 2*dataFileBytes(o.FS) {
		t.Errorf("StoreBytes is %d, but the files have %d bytes", got, dataFileBytes(o.FS))
	}
}
