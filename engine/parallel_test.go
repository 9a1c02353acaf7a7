package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// TestCommitsFinishInOrder blocks a commit between its append and its publication.
func TestCommitsFinishInOrder(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	var created []string
	s.SetEventClasses(EventNew)
	s.OnEvents(func(_ Offset, e *Events, _ bool) {
		e.Each(func(_ EventClass, _ string, _ int, key []byte) { created = append(created, string(key)) })
	})
	blocker := s.records.NewSharedWriter([]uint16{key("a").Slot})
	unblock := sync.OnceFunc(blocker.End)
	defer unblock()
	before, results := s.Published(), make(chan error, 4)
	for i, name := range []string{"a", "b", "c"} {
		go func() { results <- setOne(s, name, "v") }()
		poll.Until(t, "later commits overtake the first", func() bool {
			return s.commits.Load() == uint64(i+1) && s.DBCounts(0).Keys == int64(i)
		})
	}
	go func() { results <- s.drainer.drain() }()
	poll.Until(t, "the drain waits", func() bool {
		free := s.publishMu.TryRLock()
		if free {
			s.publishMu.RUnlock()
		}
		return !free
	})
	if len(results) > 0 || s.Published() != before {
		t.Errorf("%d calls have returned, and the published offset is %d; want 0 and %d", len(results), s.Published(), before)
	}
	unblock()
	if err := errors.Join(<-results, <-results, <-results, <-results); err != nil {
		t.Fatal(err)
	}
	if fmt.Sprint(created) != "[a b c]" || s.Published() != s.End() || s.records.UnsavedBytes() != 0 {
		t.Errorf("events %v, published %d of %d, %d bytes unsaved", created, s.Published(), s.End(), s.records.UnsavedBytes())
	}
}

// A keyGroup is a set of keys in different slots that one writer creates, changes and deletes
// together.
type keyGroup []Key

const keyGroupSize = 7

func newKeyGroup(n int) (g keyGroup) {
	for i := range keyGroupSize {
		g = append(g, key(fmt.Sprint(n, ":", i)))
	}
	return g
}

func (g keyGroup) write(s *Store, version int) error {
	h := stringHeader
	h.ExpireAt = int64(version%2) * (1<<50 + int64(version))
	return s.Update(func(tx *Txn) (err error) {
		for i := 0; i < len(g) && err == nil; i++ {
			if version%5 == 0 {
				_, err = tx.Delete(g[i])
			} else {
				err = tx.Put(g[i], h, fmt.Appendf(nil, "%0100d", version))
			}
		}
		return err
	}, g...)
}

// checkAtomic checks that neither the keys nor the counters show part of a write.
func (g keyGroup) checkAtomic(t *testing.T, s *Store) {
	t.Helper()
	values := map[string]bool{}
	err := s.View(func(tx *Txn) error {
		for _, k := range g {
			r, _, err := tx.Get(k)
			if err != nil {
				return err
			}
			values[string(r.Value)] = true
		}
		return nil
	}, g...)
	if n := s.DBCounts(0).Keys; err != nil || len(values) != 1 || n%keyGroupSize != 0 {
		t.Errorf("got %d versions in a group and %d keys in total, %v", len(values), n, err)
	}
}

// TestParallelCommitsAreAtomic writes across slots from many goroutines, beside drains and scans.
// It checks the primary, a replica, and both after a crash.
func TestParallelCommitsAreAtomic(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(seeds.Next(t), 1))
	var disks [2]*vfs.MemFS
	var stores [2]*Store
	for i := range stores {
		disks[i] = vfs.NewCrashableMem()
		o := testOptions(disks[i])
		o.LogBacklogBytes, o.Follow = 1<<30, i == 1
		stores[i] = openTest(t, "/d", o)
	}
	const writers, groups = 8, 64
	var wg sync.WaitGroup
	var stop atomic.Bool
	work := make(chan int, 200)
	finish := sync.OnceFunc(func() {
		stop.Store(true)
		close(work)
		wg.Wait()
	})
	defer finish()
	for range writers {
		wg.Go(func() {
			for version := range work {
				if err := newKeyGroup(version%groups).write(stores[0], version); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for _, s := range stores {
		wg.Go(func() {
			for n := 0; !stop.Load() && !t.Failed(); n++ {
				newKeyGroup(n%groups).checkAtomic(t, s)
				if _, err := s.Scan(nil, 0, 0, 10, -1, func([]byte, Record) {}); err != nil {
					t.Error(err)
				}
				runtime.Gosched()
			}
		})
	}
	var crashed []*vfs.MemFS
	for round := range 8 {
		for range cap(work) {
			work <- rng.IntN(1 << 20)
		}
		if err := stores[round%2].Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if catchUp(t, rng, stores[0], stores[1]); round >= 6 {
			crashed = append(crashed, disks[round%2].CrashClone(vfs.CrashCloneCfg{}))
		}
	}
	finish()
	if catchUp(t, rng, stores[0], stores[1]); !sameStores(t, stores[0], stores[1]) {
		t.Error("the logs differ")
	}
	for _, fs := range crashed {
		s := openTest(t, "/d", testOptions(fs))
		for n := range groups {
			newKeyGroup(n).checkAtomic(t, s)
		}
		checkStore(t, s)
	}
}

// TestExpirerGroupsSlots checks that scattered keys share commits, and that those with a later
// expiry time are still found afterwards.
func TestExpirerGroupsSlots(t *testing.T) {
	t.Parallel()
	clock, o := newFakeClock(), testOptions(vfs.NewMem())
	o.Now, o.RecordCacheBytes = clock.now, 32<<20
	s := openTest(t, "d", o)
	const n = 1000
	tx := s.NewTxn()
	tx.LockWorld()
	for i := range n {
		mustPut(t, tx, fmt.Sprintf("{%d}early", i), "v", clock.now().UnixMilli()+50)
		mustPut(t, tx, fmt.Sprintf("{%d}late", i), "v", clock.now().UnixMilli()+150)
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
	for _, left := range []int64{n, 0} {
		clock.advance(100 * time.Millisecond)
		poll.Until(t, "the keys expire", func() bool { return s.DBCounts(0).Keys == left })
	}
	if commits := s.commits.Load(); commits > 2*n/8 {
		t.Errorf("%d keys took %d commits", 2*n, commits)
	}
	checkStore(t, s)
}
