package recordcache

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// cacheModel tracks the records that a record cache must not evict: the unsaved ones.
type cacheModel struct {
	t       *testing.T
	rng     *rand.Rand
	table   *Cache
	records map[string][]byte // every key ever written; nil if deleted
	unsaved map[string]bool
	taken   []uint16
	inTaken map[string]bool
}

func (m *cacheModel) key(n int) (slot uint16, key []byte) {
	slot = uint16(n % 37)
	return slot, fmt.Appendf(keys.AppendMetaSeek(nil, slot, uint32(n)), "key%d", n)
}

func (m *cacheModel) put() {
	slot, key := m.key(m.rng.IntN(4000))
	var rec []byte
	if m.rng.IntN(5) > 0 {
		rec = make([]byte, 1+m.rng.IntN(300))
		if m.rng.IntN(200) == 0 {
			rec = make([]byte, 10_000) // larger than a page
		}
		binary.BigEndian.PutUint64(append(rec[:0], make([]byte, 8)...), m.rng.Uint64())
	}
	m.table.Put(slot, writeset.Hash(key), key, rec)
	m.records[string(key)], m.unsaved[string(key)] = rec, true
}

// get compares a cached record with the model. An unsaved record must be cached.
func (m *cacheModel) get(key string) {
	var a arena.Arena
	rec, ok := m.table.Get(&a, writeset.Hash([]byte(key)), []byte(key))
	if !ok && (m.unsaved[key] || m.inTaken[key]) {
		m.t.Fatalf("the unsaved record of %q was lost", key)
	}
	want := m.records[key]
	if ok && (string(rec) != string(want) || (rec == nil) != (want == nil)) {
		m.t.Fatalf("%q: got %d bytes, want %d", key, len(rec), len(want))
	}
	if !ok {
		m.table.Fill(writeset.Hash([]byte(key)), []byte(key), want)
	}
}

func (m *cacheModel) take() {
	if m.taken != nil {
		m.table.Saved(m.taken)
		m.taken, m.inTaken = nil, nil
		return
	}
	m.taken, m.inTaken, m.unsaved = m.table.TakeAll(), m.unsaved, map[string]bool{}
	n := 0
	for _, slot := range m.taken {
		var a arena.Arena
		ops := m.table.unsavedOps(nil, &a, slot, m.table.slots[slot].taken)
		for _, o := range ops {
			if !m.inTaken[string(o.Key)] || string(o.Val) != string(m.records[string(o.Key)]) {
				m.t.Fatalf("%q does not match the written record", o.Key)
			}
		}
		n += len(ops)
	}
	if n != len(m.inTaken) {
		m.t.Fatalf("took %d records, want %d", n, len(m.inTaken))
	}
}

func TestRecordCache(t *testing.T) {
	t.Parallel()
	for range soak.Size(1, 4) {
		seed := seeds.Next(t)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			m := &cacheModel{t: t, rng: rand.New(rand.NewPCG(seed, 0)), table: New(0, new(sync.RWMutex)),
				records: map[string][]byte{}, unsaved: map[string]bool{}}
			for i := range seeds.Cases(soak.Size(30_000, 60_000)) {
				m.put()
				_, key := m.key(m.rng.IntN(4000))
				m.get(string(key))
				if i%2000 == 1000 {
					m.take()
				}
			}
			for key := range m.unsaved {
				m.get(key)
			}
			m.table.Reset()
			if records := m.table.Stats().Records; records != 0 || m.table.unsaved.Load() != 0 {
				t.Errorf("after a reset: %d records, %d bytes unsaved", records, m.table.unsaved.Load())
			}
		})
	}
}

// populations counts the cached records of each slot.
func populations(table *Cache) map[uint16]uint32 {
	n := map[uint16]uint32{}
	for i := range table.shards {
		sh := &table.shards[i]
		for _, v := range sh.index {
			if e := entry(nil); v != 0 {
				if e = sh.at(uint32(v)); e.present() && !sh.stale(e) {
					n[e.slot()]++
				}
			}
		}
	}
	return n
}

// TestPopulation checks the per-slot record counts across inserts, deletes and evictions.
func TestPopulation(t *testing.T) {
	t.Parallel()
	const slots = 20
	table, rng := New(0, new(sync.RWMutex)), rand.New(rand.NewPCG(seeds.Next(t), 0))
	check := func(when string) {
		t.Helper()
		want := populations(table)
		for slot := range uint16(slots) {
			if _, all := table.hasAllRecords(slot, int64(want[slot])); !all {
				t.Fatalf("%s: slot %d should have %d records, but has %d", when, slot, want[slot], uint32(table.slots[slot].population.Load()))
			}
		}
	}
	for i := range 40_000 {
		slot := uint16(rng.IntN(slots))
		key := fmt.Appendf(keys.AppendMetaSeek(nil, slot, uint32(slot)), "key%d", rng.IntN(3000))
		rec := make([]byte, rng.IntN(200))
		if rng.IntN(4) == 0 {
			rec = nil
		}
		if hash := writeset.Hash(key); rng.IntN(2) == 0 {
			table.Put(slot, hash, key, rec)
		} else {
			table.Fill(hash, key, rec)
		}
		switch {
		case i%500 == 0:
			table.Saved(table.TakeAll())
		case i%3000 == 1:
			table.ResetSlots([]uint16{slot})
			check("after a drop")
		case i == 30_000+2:
			table.Reset()
			check("after a reset")
		}
	}
	check("at the end")
	var dropped uint64
	for i := range table.slots {
		dropped += table.slots[i].population.Load() >> 32
	}
	if dropped < 1000 {
		t.Errorf("only %d records were evicted", dropped)
	}
}

// TestRecordCacheBound checks that clean records are evicted to keep the cache within its limit.
func TestRecordCacheBound(t *testing.T) {
	t.Parallel()
	table := New(4<<20, new(sync.RWMutex))
	for n := range 200_000 {
		key := fmt.Appendf(keys.AppendMetaSeek(nil, uint16(n%keys.Slots), uint32(n)), "key%d", n)
		table.Fill(writeset.Hash(key), key, make([]byte, 100))
	}
	if st := table.Stats(); st.bytes > 5<<20 || st.Records < 15_000 {
		t.Errorf("%d records in %d bytes", st.Records, st.bytes)
	}
}

// TestRecordCacheLargeBound checks the same for records that need their own pages, even if nothing
// else is written.
func TestRecordCacheLargeBound(t *testing.T) {
	t.Parallel()
	table := New(4<<20, new(sync.RWMutex))
	for n := range 5_000 {
		slot := uint16(n % keys.Slots)
		key := fmt.Appendf(keys.AppendMetaSeek(nil, slot, uint32(n)), "key%d", n)
		table.Put(slot, writeset.Hash(key), key, make([]byte, 10_000))
		if n%20 == 19 {
			table.Saved(table.TakeAll())
		}
	}
	if st := table.Stats(); st.bytes > 5<<20 || st.Records < 200 {
		t.Errorf("%d records in %d bytes", st.Records, st.bytes)
	}
}

// TestRecordCacheGrowing checks that an unsaved record that grows is accounted at its new size.
func TestRecordCacheGrowing(t *testing.T) {
	t.Parallel()
	table := New(0, new(sync.RWMutex))
	key := fmt.Append(keys.AppendMetaSeek(nil, 7, 1), "key")
	for n := range 1000 {
		table.Put(7, writeset.Hash(key), key, make([]byte, 10*n))
	}
	if got := table.unsaved.Load(); got < 9990 || got > 12_000 {
		t.Errorf("got %d unsaved bytes, want about 10,000", got)
	}
	table.Saved(table.TakeAll())
	if got := table.unsaved.Load(); got != 0 {
		t.Errorf("got %d unsaved bytes after saving, want 0", got)
	}
}

// TestRecordCacheHot checks that a slot is drained early, and only once, if a scan would have to
// merge many or large unsaved records.
func TestRecordCacheHot(t *testing.T) {
	t.Parallel()
	for _, size := range []int{8, 10_000} {
		table := New(64<<20, new(sync.RWMutex))
		for n := range 2 * hotSlotRecords {
			key := fmt.Appendf(keys.AppendMetaSeek(nil, 7, uint32(n)), "key%d", n)
			table.Put(7, writeset.Hash(key), key, make([]byte, size))
			if !table.HasHot() && (n >= hotSlotRecords || table.slots[7].size > hotSlotBytes+int64(2*size)) {
				t.Fatalf("%d bytes per record: slot is not hot after %d records", size, n)
			}
			if size > 8 && n == 2*hotSlotBytes/size {
				break
			}
		}
		if slots := table.TakeHot(); len(slots) != 1 || table.HasHot() || len(table.TakeAll()) != 0 {
			t.Errorf("%d bytes per record: unexpected hot slots %v", size, slots)
		}
		if table.Saved([]uint16{7}); table.unsaved.Load() != 0 {
			t.Errorf("got %d unsaved bytes, want 0", table.unsaved.Load())
		}
	}
}

// TestPrefetchSkipsLockedShards checks that prefetching neither blocks nor counts as a lookup.
func TestPrefetchSkipsLockedShards(t *testing.T) {
	t.Parallel()
	table := New(0, new(sync.RWMutex))
	key := keys.AppendMeta(nil, 7, 0, []byte("key"))
	hashes := []uint64{writeset.Hash(key)}
	table.Put(7, hashes[0], key, []byte("a record"))
	before := table.Stats()
	table.shard(hashes[0]).mu.Lock()
	table.Prefetch(hashes)
	table.PrefetchTrees(hashes)
	table.shard(hashes[0]).mu.Unlock()
	if after := table.Stats(); after != before {
		t.Errorf("%+v became %+v", before, after)
	}
}

// Unsaved deletions do not keep the memory of the records that they replace.
func TestDeletionsStayWithinLimit(t *testing.T) {
	const limit, lag = 4 << 20, 500
	c, value := New(limit, new(sync.RWMutex)), make([]byte, 1000)
	key := func(n int) []byte { return fmt.Appendf(keys.AppendMetaSeek(nil, 0, uint32(n)), "key%d", n) }
	for n := range 20_000 {
		c.Fill(writeset.Hash(key(n+lag)), key(n+lag), value)
		c.Put(0, writeset.Hash(key(n)), key(n), nil)
	}
	if got := c.Stats().bytes; got > limit+limit/4 {
		t.Errorf("got %d bytes, want about %d", got, limit)
	}
}

// Put commits one record.
func (c *Cache) Put(slot uint16, hash uint64, key, rec []byte) {
	w := c.NewSharedWriter([]uint16{slot})
	w.Put(slot, hash, key, rec)
	w.End()
}

// TestLargeCache checks that records stay distinct in a shard that has far more pages than its
// share of the cache. The pages are allocated lazily, so the cache takes little memory.
func TestLargeCache(t *testing.T) {
	t.Parallel()
	for _, size := range []int64{16 << 30, 300 << 30, 4 << 40} {
		c := New(size, new(sync.RWMutex))
		sh := c.shard(0)
		sh.pages = make([]page, 32*size/int64(len(c.shards)*sh.page))
		key := func(i uint64) []byte { return keys.AppendMeta(nil, 7, 0, fmt.Append(nil, i)) }
		const records = 10_000
		for i := range uint64(records) {
			c.Put(7, i, key(i), key(i))
		}
		var a arena.Arena
		for i := range uint64(records) {
			if got, _ := c.Get(&a, i, key(i)); string(got) != string(key(i)) {
				t.Fatalf("cache of %d bytes, record %d: got %q", size, i, got)
			}
		}
	}
}
