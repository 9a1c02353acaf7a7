package engine

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/counters"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// cacheTest is a store with a clock that the test advances.
type cacheTest struct {
	*Store
	t     *testing.T
	clock *atomic.Int64 // unix milliseconds
}

func openCache(t *testing.T, limit Limit) cacheTest {
	c := cacheTest{t: t, clock: new(atomic.Int64)}
	c.clock.Store(time.Now().UnixMilli())
	o := testOptions(vfs.NewMem())
	o.Now = func() time.Time { return time.UnixMilli(c.clock.Load()) }
	c.Store = openTest(t, "db", o)
	c.setLimit(limit)
	return c
}

func (c cacheTest) setLimit(limit Limit) {
	c.t.Helper()
	if err := c.SetLimit(limit); err != nil {
		c.t.Fatal(err)
	}
}

// fill writes n keys of 200 bytes, with a TTL unless it is 0, and lets a second pass.
func (c cacheTest) fill(prefix string, n int, ttl time.Duration) {
	c.t.Helper()
	value, expireAt := strings.Repeat("v", 200), int64(0)
	if ttl != 0 {
		expireAt = c.clock.Load() + ttl.Milliseconds()
	}
	for i := range n {
		name := fmt.Sprint(prefix, i)
		if err := c.Update(func(tx *Txn) error { mustPut(c.t, tx, name, value, expireAt); return nil }, key(name)); err != nil {
			c.t.Fatal(err)
		}
	}
	c.clock.Add(1000)
}

// read reads n keys, lets a second pass, and returns how many exist.
func (c cacheTest) read(prefix string, n int) (found int) {
	for i := range n {
		k := key(fmt.Sprint(prefix, i))
		if err := c.View(func(tx *Txn) error {
			_, ok, err := tx.Get(k)
			if ok {
				found++
			}
			return err
		}, k); err != nil {
			c.t.Fatal(err)
		}
	}
	c.clock.Add(1000)
	return found
}

func (c cacheTest) await(what string, done func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Fatalf("timed out waiting for %s: %+v", what, c.limiter.stats())
		}
	}
}

// settle waits until eviction has ended.
func (c cacheTest) settle() {
	c.t.Helper()
	c.await("eviction", func() bool { return dataSize(c.liveCounts()) <= c.limiter.active.Load().evictAbove() })
}

// TestEvictionPolicies writes twice the limit, and checks that each policy keeps the keys that it
// ranks highest. Those keys share a slot, so the test fails if the cutoff is derived from the slot
// that the evictor is reading.
func TestEvictionPolicies(t *testing.T) {
	t.Parallel()
	const kept, limit = 100, 256 << 10
	for _, tc := range seeds.Sample([]struct {
		policy  string
		keptTTL time.Duration
		reads   bool
		atLeast int
	}{
		{"allkeys-lru", 0, true, kept},
		{"allkeys-lfu", 0, true, kept},
		{"allkeys-random", 0, false, 0},
		{"volatile-lru", time.Hour, true, kept},
		{"volatile-lfu", time.Hour, true, kept},
		{"volatile-random", 0, false, kept},
		{"volatile-ttl", 2 * time.Hour, false, kept},
	}) {
		t.Run(tc.policy, func(t *testing.T) {
			t.Parallel()
			c := openCache(t, Limit{Bytes: limit, Policy: tc.policy, Decay: time.Minute})
			c.fill("{kept}", kept, tc.keptTTL)
			const rounds, perRound = 20, 100
			for round := range rounds {
				if tc.reads {
					c.read("{kept}", kept)
				}
				c.fill(fmt.Sprint(round, ":"), perRound, time.Hour)
				if round == rounds/2 { // later victims are both stored and unsaved
					if err := c.Flush(context.Background()); err != nil {
						t.Fatal(err)
					}
				}
			}
			c.settle()
			if n := c.read("{kept}", kept); n < tc.atLeast {
				t.Errorf("only %d of the %d keys that the policy should keep remain", n, kept)
			}
			c.await("the count of evictions", func() bool {
				return c.limiter.stats().EvictedKeys == uint64(kept+rounds*perRound-c.DBCounts(0).Keys)
			})
			if used := c.limiter.stats().Used; used < limit*9/10 {
				t.Errorf("evicted down to %d bytes of %d", used, limit)
			}
			checkCounts(t, c.Store)
		})
	}
}

// checkCounts compares the counters of database 0 with its records.
func checkCounts(t *testing.T, s *Store) {
	t.Helper()
	if err := s.SetLimit(Limit{}); err != nil {
		t.Fatal(err)
	}
	tx := s.NewTxn()
	tx.LockWorld()
	defer tx.Discard()
	var sum counters.Counts
	for cursor := uint64(0); ; {
		var err error
		cursor, err = s.Scan(nil, 0, cursor, 1<<20, -1, func(name []byte, r Record) {
			sum.Keys++
			sum.Expires += min(r.ExpireAt, 1)
			sum.Bytes += int64(keys.MetaOverhead + len(name) + r.Len() + len(r.Value))
		})
		if err != nil {
			t.Fatal(err)
		}
		if cursor == 0 {
			break
		}
	}
	if got := s.DBCounts(0); got != Counts(sum) {
		t.Errorf("the counters are %+v, the records add up to %+v", got, sum)
	}
}

// testGuard pauses eviction, or protects all keys.
type testGuard struct{ paused, protects atomic.Bool }

func (g *testGuard) Paused() bool             { return g.paused.Load() }
func (g *testGuard) ProtectsSlot(uint16) bool { return g.protects.Load() }
func (g *testGuard) ProtectsKey([]byte) bool  { return false }

// TestEvictionObstacles lowers the limit while eviction is impossible, and tries each possible
// cause in turn.
func TestEvictionObstacles(t *testing.T) {
	t.Parallel()
	c, guard := openCache(t, Limit{}), new(testGuard)
	c.fill("{a}persistent", 200, 0)
	c.fill("{a}volatile", 20, time.Hour) // few enough to be found through the expiry index
	c.SuspendEviction(true)
	c.setLimit(Limit{Bytes: 20 << 10, Policy: "volatile-lru", Guard: guard})
	if !c.OverLimit() {
		t.Error("the limit is not enforced while eviction is suspended")
	}
	guard.paused.Store(true)
	c.SuspendEviction(false)
	if c.OverLimit() {
		t.Error("writes are rejected while eviction is paused")
	}
	guard.protects.Store(true)
	guard.paused.Store(false)
	c.await("writes to be rejected", c.OverLimit)
	if n := c.limiter.stats().EvictedKeys; n != 0 {
		t.Errorf("%d protected keys were evicted", n)
	}
	guard.protects.Store(false)
	c.await("the volatile keys to be evicted", func() bool { return c.DBCounts(0).Expires == 0 })
	c.await("writes to be rejected", c.OverLimit)
	if n := c.read("{a}persistent", 200); n != 200 {
		t.Errorf("%d keys without a TTL remain", n)
	}
	c.setLimit(Limit{Bytes: 20 << 10, Policy: "allkeys-lru"})
	c.settle()
	if c.OverLimit() {
		t.Error("writes are still rejected")
	}
}

// TestLimitBoundsFiles writes several times the limit in values that do not compress.
func TestLimitBoundsFiles(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("writes at least 32 MiB")
	}
	const limit = 16 << 20
	o := testOptions(vfs.NewMem())
	o.MemTableBytes, o.LogSegmentBytes, o.SeparateBytes = 4<<20, 4<<20, 1<<20
	s := openTest(t, "db", o)
	if err := s.SetLimit(Limit{Bytes: limit, Policy: "allkeys-lru"}); err != nil {
		t.Fatal(err)
	}
	value, random := make([]byte, 16<<10), rand.NewChaCha8([32]byte{})
	for i := range soak.Size(2, 3) * limit / len(value) {
		_, _ = random.Read(value)
		k := key(fmt.Sprint(i))
		if err := s.Update(func(tx *Txn) error { return tx.Put(k, stringHeader, value) }, k); err != nil {
			t.Fatal(err)
		}
		if i%64 != 0 {
			continue
		}
		if used := s.Stats().Limit.Used; used > limit+2*int64(len(value)) {
			t.Fatalf("after %d writes the data has %d bytes", i, used)
		}
		// Brief peaks depend on scheduling, so the benchmark measures those.
		poll.Until(t, "the files are within the bound", func() bool { return s.Stats().StoreBytes <= limit*13/10 })
	}
}

// TestSearchIndexesCountAgainstTheLimit reports a size of the search indexes that exceeds the limit
// by itself, and does not update it after evictions.
func TestSearchIndexesCountAgainstTheLimit(t *testing.T) {
	t.Parallel()
	const limit = 256 << 10
	c := openCache(t, Limit{Bytes: limit})
	c.fill("k", 500, 0)
	data, before := c.DataBytes(), c.Stats()
	c.SetSearchUsage(SearchUsage{Files: 100 * data, Live: data / 2, Data: data})
	if st := c.Stats(); st.Limit.Used != data+data/2 || st.Limit.Full || st.DiskUsage() < before.StoreBytes+uint64(100*data) {
		t.Errorf("with dead documents: %+v, and %d bytes on the disk", st.Limit, st.DiskUsage())
	}
	if c.SetSearchUsage(SearchUsage{Files: 100 * data, Live: 3 * data, Data: data}); !c.OverLimit() {
		t.Error("writes are accepted above the limit")
	}
	c.setLimit(Limit{Bytes: limit, Policy: "allkeys-random"})
	c.await("eviction", func() bool { return c.Stats().Limit.Used <= limit*95/100 })
	c.SuspendEviction(true)
	if left := c.DataBytes(); left < limit/4*9/10 || left > limit/4 {
		t.Errorf("%d bytes of data remain, want nearly %d", left, limit/4)
	}
}
