package engine

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
)

// coldStore is a store that exceeds its block cache, on a disk that counts reads and can fail one.
type coldStore struct {
	*Store
	t *testing.T
	o Options
	// failIn counts down to the read that fails.
	blobReads, failIn atomic.Int64
}

func newColdStore(t *testing.T) *coldStore {
	c := &coldStore{t: t}
	c.o = testOptions(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind != errorfs.OpFileReadAt {
			return nil
		}
		if strings.HasSuffix(op.Path, ".blob") {
			c.blobReads.Add(1)
		}
		if c.failIn.Add(-1) == 0 {
			return errorfs.ErrInjected
		}
		return nil
	})))
	c.o.CacheBytes, c.o.SeparateBytes, c.o.Compression = 1, 512, "none"
	c.o.RecordCacheBytes, c.o.MemTableBytes = 32<<20, 4<<20
	c.Store = openTest(t, "d", c.o)
	return c
}

// restart empties all caches.
func (c *coldStore) restart() {
	if err := c.Close(); err != nil {
		c.t.Fatal(err)
	}
	c.Store = openTest(c.t, "d", c.o)
	poll.Until(c.t, "the tables are loaded", func() bool {
		st, m := c.tables.Stats(), c.db.Metrics()
		return st.FileBytes > 0 && st.MissingBytes == 0 && m.Table.InitialStatsCollectionComplete
	})
}

const coldSlot = 7

func coldSub(i int) []byte { return fmt.Appendf(nil, "%08d", i) }

// create writes a collection whose values repeat their sub-keys.
func (c *coldStore) create(slot uint16, elements, size int) (id uint64) {
	inTxn(c.t, c.Store, slot, func(tx *Txn) (err error) {
		id, err = tx.NewID(slot)
		for i := range elements {
			err = errors.Join(err, tx.PutSub(slot, id, coldSub(i), bytes.Repeat(coldSub(i), size/8)))
		}
		h := keys.Header{Type: keys.TypeHash, Encoding: keys.EncodingSpread, ID: id, Count: uint64(elements), Bytes: uint64(elements * size)}
		return errors.Join(err, tx.Put(Key{Slot: slot, Name: coldSub(int(id))}, h, nil))
	})
	return id
}

// walk checks the first n elements of a collection, from either end.
func (c *coldStore) walk(tx *Txn, id uint64, elements, n int, reverse bool) error {
	seen := 0
	err := tx.WalkSub(coldSlot, id, SubRange{}, reverse, func(sub, value []byte) bool {
		want := coldSub(seen)
		if reverse {
			want = coldSub(elements - 1 - seen)
		}
		if !bytes.Equal(sub, want) || !bytes.HasSuffix(value, want) {
			c.t.Errorf("got %s with the value %.8s, want %s", sub, value, want)
		}
		seen++
		return seen < n
	})
	if seen != n {
		c.t.Errorf("got %d elements, want %d", seen, n)
	}
	return err
}

func TestSubKeyReadsShareBlocks(t *testing.T) {
	t.Parallel()
	c := newColdStore(t)
	small, separated, large := c.create(coldSlot, 100, 160), c.create(coldSlot, 20, 1000), c.create(coldSlot, 1000, 160)
	for range 3 { // newer runs that span these ids, but lack them
		c.restart()
		c.create(coldSlot-1, 1, 8)
		c.create(coldSlot+1, 1, 8)
	}
	get := func(id uint64, n int, preload bool) func(*Txn) error {
		return func(tx *Txn) error {
			if c.reads.score.Store(maxReadScore); preload {
				tx.PreloadSubs(coldSlot, id, n, coldSub)
			}
			for i := range n {
				if value, _, err := tx.GetSub(coldSlot, id, coldSub(i)); !bytes.HasSuffix(value, coldSub(i)) {
					return errors.Join(err, fmt.Errorf("element %d is %.8q", i, value))
				}
			}
			return nil
		}
	}
	fetch := func(tx *Txn) error {
		c.withFetcher(func(f *Fetcher, g *FetchGroup) {
			for i := range 100 {
				tx.FetchSub(f, g, coldSlot, small, coldSub(i))
			}
		})
		return nil
	}
	afterRecord := func(tx *Txn) error {
		_, _, err := tx.Get(Key{Slot: coldSlot, Name: coldSub(int(small))})
		return errors.Join(err, get(small, 100, true)(tx))
	}
	for name, read := range map[string]struct {
		run   func(*Txn) error
		limit uint64
	}{
		"lookups":                    {get(small, 100, false), 7},
		"preloaded lookups":          {get(small, 100, true), 2},
		"preloaded separated values": {get(separated, 20, true), 3},
		"a record and its fields":    {afterRecord, 2},
		"scattered lookups":          {get(large, 1000, true), 60},
		"a pipeline":                 {fetch, 7},
		"a small collection":         {func(tx *Txn) error { return c.walk(tx, small, 100, 100, false) }, 1},
		"separated values":           {func(tx *Txn) error { return c.walk(tx, separated, 20, 20, false) }, 3},
		"the end of a large one":     {func(tx *Txn) error { return c.walk(tx, large, 1000, 10, true) }, 2},
		"a large one":                {func(tx *Txn) error { return c.walk(tx, large, 1000, 1000, false) }, 5},
		"a large one in reverse":     {func(tx *Txn) error { return c.walk(tx, large, 1000, 1000, true) }, 5},
	} {
		c.restart()
		inTxn(t, c.Store, coldSlot, read.run)
		if n := c.tables.Stats().BlockReads; n == 0 || n > read.limit {
			t.Errorf("%s: the table reader made %d reads, want 1 to %d", name, n, read.limit)
		}
	}
}

// A compaction can delete a file at any step of a range read.
func TestRangeContinuesInPebble(t *testing.T) {
	t.Parallel()
	for _, size := range []int{400, 1000} {
		c := newColdStore(t)
		id := c.create(coldSlot, 600, size)
		for i := range int64(8) {
			c.restart()
			inTxn(t, c.Store, coldSlot, func(tx *Txn) error {
				c.failIn.Store(1 + i/2)
				return c.walk(tx, id, 600, 600, i%2 == 1)
			})
			if c.failIn.Swap(0) > 0 {
				t.Errorf("read %d did not happen", 1+i/2)
			}
		}
	}
}

func TestScanOfNamesReadsNoValues(t *testing.T) {
	t.Parallel()
	c := newColdStore(t)
	var now atomic.Int64
	c.o.Now = func() time.Time { return time.UnixMilli(now.Load()) }
	now.Store(time.Now().UnixMilli())
	const n, day = 300, 86_400_000
	for i := range n {
		k := key(fmt.Sprint(i))
		inTxn(t, c.Store, k.Slot, func(tx *Txn) error {
			return tx.Put(k, keys.Header{Type: keys.TypeString, ExpireAt: now.Load() + day*int64(1+i)}, make([]byte, 5000))
		})
	}
	c.restart()
	c.SetActiveExpire(false)
	check := func(f ScanFilter, want int, maxReads int64) {
		t.Helper()
		for _, count := range []int{10, minTableScan} {
			got, before := 0, c.blobReads.Load()
			for cursor, first := uint64(0), true; first || cursor != 0; first = false {
				var err error
				if cursor, err = c.ScanFiltered(nil, 0, cursor, count, -1, f, func([]byte, Record) { got++ }); err != nil {
					t.Fatal(err)
				}
			}
			if reads := c.blobReads.Load() - before; got != want || reads > maxReads {
				t.Errorf("pages of %d: got %d keys with %d reads, want %d with at most %d", count, got, reads, want, maxReads)
			}
		}
	}
	check(ScanFilter{NamesOnly: true}, n, 0)
	one := func(name []byte) bool { return string(name) == "7" }
	check(ScanFilter{Match: one}, 1, 4)
	inTxn(t, c.Store, 0, func(tx *Txn) error {
		got, before := 0, c.blobReads.Load()
		all := SurveyRange{To: keys.CursorEnd, MaxKeys: 2 * n, MaxBytes: 1 << 30}
		_, examined, err := tx.SurveyMatching(all, one, func(*SurveyedKey) { got++ })
		if reads := c.blobReads.Load() - before; err != nil || got != 1 || examined != n || reads > 4 {
			t.Errorf("survey: got %d of %d keys with %d reads (%v), want 1 of %d with at most 4", got, examined, reads, err, n)
		}
		return nil
	})
	now.Add(2*day + 1)
	check(ScanFilter{NamesOnly: true}, n-2, 8)
	k := key("0")
	inTxn(t, c.Store, k.Slot, func(*Txn) error {
		c.newExpirer().backOff(k.Slot)
		return nil
	})
	check(ScanFilter{NamesOnly: true}, n-2, 3*n)
}

func TestPreloadWaitsForNoLock(t *testing.T) {
	t.Parallel()
	c := newColdStore(t)
	mustSet(t, c.Store, "k", "v")
	c.restart()
	tx := c.NewTxn()
	tx.Lock([]uint16{key("k").Slot}, true)
	defer tx.Discard()
	var done atomic.Bool
	go func() {
		c.Preload([]Key{key("k")})
		done.Store(true)
	}()
	poll.Until(t, "Preload returns", done.Load)
}

func TestFetchSurvivesLockedSlot(t *testing.T) {
	t.Parallel()
	c := newColdStore(t)
	id := c.create(coldSlot, 100, 160)
	c.restart()
	inTxn(t, c.Store, coldSlot, func(tx *Txn) error {
		c.withFetcher(func(f *Fetcher, g *FetchGroup) { tx.FetchSub(f, g, coldSlot, id, coldSub(50)) })
		if !tx.SubReady(coldSlot, id, coldSub(50)) {
			t.Error("the fetched sub-key must be read again")
		}
		return nil
	})
}

func TestMassDeletionListsFewElements(t *testing.T) {
	t.Parallel()
	c := newColdStore(t)
	const n, elements = 5 * batchIDs, 2 * maxBacklogDeletes
	for range n {
		c.create(coldSlot, elements, 8)
	}
	c.restart()
	before := c.End()
	inTxn(t, c.Store, coldSlot, func(tx *Txn) (err error) {
		for id := 1; id <= n && err == nil; id++ {
			_, err = tx.Delete(Key{Slot: coldSlot, Name: coldSub(id)})
		}
		return err
	})
	poll.Until(t, "the ids are reclaimed", func() bool { return c.Stats().ReclaimedIDs == n })
	if logged := c.End() - before; logged > 8*n*elements {
		t.Errorf("deleting %d elements has logged %d bytes", n*elements, logged)
	}
}

func TestFlushReadsEachBlockOnce(t *testing.T) {
	t.Parallel()
	const n = 3000
	for _, test := range []struct {
		size, slots  int
		ttl          int64
		maxBlobReads int64
	}{{100, 50, 0, 0}, {100, 1, 1e9, 0}, {5000, 50, 0, 0}, {5000, 1, 1e9, 2 * n}} {
		c := newColdStore(t)
		flushed, kept := c.DB(0), c.DB(1)
		for slot := range uint16(test.slots) {
			inTxn(t, c.Store, slot, func(tx *Txn) (err error) {
				h := keys.Header{Type: keys.TypeString, ExpireAt: min(test.ttl, 1) * (tx.Now() + test.ttl)}
				for i := range n / test.slots {
					err = errors.Join(err, tx.Put(Key{Slot: slot, DB: flushed, Name: coldSub(i)}, h, make([]byte, test.size)))
				}
				return errors.Join(err, tx.Put(Key{Slot: slot, DB: kept, Name: coldSub(0)}, h, nil))
			})
		}
		c.restart()
		before := c.blobReads.Load()
		tx := c.NewTxn()
		tx.LockWorld()
		if err := errors.Join(tx.FlushDB(0), tx.Commit()); err != nil {
			t.Fatal(err)
		}
		poll.Until(t, "the keys are removed", func() bool { return c.DBCounts(flushed) == Counts{} })
		if lookups, blobs := c.reads.reads.Load(), c.blobReads.Load()-before; lookups > n/10 || blobs > test.maxBlobReads {
			t.Errorf("%+v: %d lookups and %d reads from blob files", test, lookups, blobs)
		}
		if got := c.DBCounts(kept).Keys; got != int64(test.slots) {
			t.Errorf("%+v: the other database has %d keys", test, got)
		}
	}
}

// A summary, whether it is cached or being fetched, must not outlive its record.
func TestSummaryFollowsWrites(t *testing.T) {
	t.Parallel()
	c := newColdStore(t)
	c.o.RecordCacheBytes = 1
	k := key("k")
	expect := func(size int) {
		t.Helper()
		c.PreloadFor([]Key{k}, func(int) Need { return NeedSize })
		inTxn(t, c.Store, k.Slot, func(tx *Txn) error {
			info, found, err := tx.Stat(k, NeedSize)
			if found != (size > 0) || info.Bytes != int64(size) {
				t.Errorf("got %+v and %t, want %d bytes", info, found, size)
			}
			return err
		})
	}
	mustSet(t, c.Store, "k", strings.Repeat("v", 5000))
	c.restart()
	expect(5000)
	for _, size := range []int{6000, 0, 10, 7000} {
		inTxn(t, c.Store, k.Slot, func(tx *Txn) (err error) {
			if size == 0 {
				_, err = tx.Delete(k)
				return err
			}
			return tx.Put(k, keys.Header{Type: keys.TypeString}, make([]byte, size))
		})
		expect(size)
		makeCold(t, c.Store, "k")
		expect(size)
	}
	inTxn(t, c.Store, k.Slot, func(tx *Txn) error {
		_, _, err := tx.Stat(k, NeedSize)
		r, _, getErr := tx.Get(k)
		if len(r.Value) != 7000 {
			t.Errorf("Get after Stat returned %d bytes", len(r.Value))
		}
		return errors.Join(err, getErr)
	})
}
