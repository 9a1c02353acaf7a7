package engine

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
)

func metaKey(name string) []byte { return keys.AppendMeta(nil, key(name).Slot, 0, []byte(name)) }

func cached(s *Store, name string) bool {
	return s.records.Has(writeset.Hash(metaKey(name)), metaKey(name))
}

// makeCold flushes the store and evicts a record.
func makeCold(t *testing.T, s *Store, name string) {
	t.Helper()
	if err := s.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the key is in a table file", func() bool {
		var l tables.Lookup
		return l.Start(s.tables, metaKey(name)) > tables.Unflushed
	})
	for i := 0; cached(s, name); i++ {
		mustSet(t, s, fmt.Sprint("{filler}", i), string(make([]byte, 1000)))
		if i%200 == 199 {
			if err := s.Flush(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestFetchDoesNotCacheStaleRecords changes a key between the read of its block and the end of the
// fetch.
func TestFetchDoesNotCacheStaleRecords(t *testing.T) {
	t.Parallel()
	must := func(t *testing.T, err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		change func(*testing.T, *Store)
		want   string
	}{
		"unchanged":   {func(*testing.T, *Store) {}, "old"},
		"overwritten": {func(t *testing.T, s *Store) { mustSet(t, s, "k", "new") }, "new"},
		"overwritten and evicted": {func(t *testing.T, s *Store) {
			mustSet(t, s, "k", "new")
			makeCold(t, s, "k")
		}, "new"},
		"deleted and evicted": {func(t *testing.T, s *Store) {
			must(t, s.Update(func(tx *Txn) error { return second(tx.Delete(key("k"))) }, key("k")))
			makeCold(t, s, "k")
		}, ""},
		"flushed": {func(t *testing.T, s *Store) { withGlobalLock(t, s, (*Txn).FlushAll) }, ""},
		"slot dropped": {func(t *testing.T, s *Store) {
			_, err := s.DropSlots([]uint16{key("k").Slot})
			must(t, err)
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openTest(t, "db", testOptions(vfs.NewMem()))
			mustSet(t, s, "k", "old")
			makeCold(t, s, "k")
			f, err := NewFetcher("threads", nil)
			must(t, err)
			defer f.Close()
			var g FetchGroup
			poll.Until(t, "the fetch has started", func() bool {
				tx := s.NewTxn()
				defer tx.Discard()
				tx.Fetch(f, &g, key("k"))
				return g.Pending()
			})
			f.Submit()
			poll.Until(t, "the block is read", f.Ready)
			c.change(t, s)
			f.Wait()
			if name == "unchanged" && !cached(s, "k") {
				t.Error("the record was not cached")
			}
			if got, _ := get(t, s, "k"); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// During a load, filters answer nearly all lookups. The few direct reads must not block a loop.
func TestRareDirectReadIsNotReady(t *testing.T) {
	t.Parallel()
	o := testOptions(vfs.NewMem())
	o.BufferedBytes = 1
	s := openTest(t, "db", o)
	mustSet(t, s, "k", "v")
	makeCold(t, s, "k")
	s.reads.score.Store(0)
	tx := s.NewTxn()
	defer tx.Discard()
	tx.Lock([]uint16{key("k").Slot, key("absent").Slot}, false)
	if tx.Ready(key("k")) {
		t.Error("a record that needs a direct read is ready")
	}
	if !tx.Ready(key("absent")) {
		t.Error("an absent record is not ready")
	}
}

// TestLargeGroupsDoNotStarve keeps more single fetches waiting than the queue can take, as happens
// when many clients saturate the disk.
func TestLargeGroupsDoNotStarve(t *testing.T) {
	t.Parallel()
	s := openTest(t, "db", testOptions(vfs.NewMem()))
	mustSet(t, s, "k", "v")
	makeCold(t, s, "k")
	f, err := NewFetcher("threads", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	tx := s.NewTxn()
	tx.Lock([]uint16{key("k").Slot}, true) // keeps the record from being cached
	defer tx.Discard()
	var large FetchGroup
	// No fetch starts while a new table is being loaded.
	poll.Until(t, "the fetches have started", func() bool {
		for range 20 - large.pending {
			tx.Fetch(f, &large, key("k"))
		}
		return large.pending == 20
	})
	// The order in which reads finish depends on the scheduler, so only their start is checked.
	for reads := 0; f.waiting[1].head != nil; reads++ {
		if reads == 2000 {
			t.Fatalf("fetches of a group of 20 have not started after %d reads", reads)
		}
		for f.Backlog() < 300 {
			tx.Fetch(f, &FetchGroup{}, key("k"))
		}
		f.Submit()
		f.reap(true)
	}
}
