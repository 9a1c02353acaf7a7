package engine

import (
	"runtime"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/diskio"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// MaxPreload bounds the keys of one preload, which must fit into the record cache's probation
// queue.
const MaxPreload = 4096

// Preload reads the records of the keys into the record cache in one batch, and returns when they
// are cached. It skips locked slots, and affects only the latency of later reads. The caller must
// hold no lock.
func (s *Store) Preload(list []Key) { s.PreloadFor(list, func(int) Need { return NeedValue }) }

// PreloadFor is like Preload, but reads only the summary of key i if that meets need(i).
func (s *Store) PreloadFor(list []Key, need func(i int) Need) {
	t := s.borrowTxn()
	defer s.embedded.Put(t)
	list = list[:min(len(list), MaxPreload)]
	if len(list) > 0 {
		s.withFetcher(func(f *Fetcher, g *FetchGroup) {
			defer t.Discard()
			for i, k := range list {
				t.FetchFor(f, g, k, need(i))
				t.EndCommand()
			}
		})
	}
	// Records that could not be fetched are read under their slot's lock, one at a time.
	for i, k := range list {
		t.keyBuf = keys.AppendMeta(t.keyBuf[:0], k.Slot, k.DB, k.Name)
		if !s.records.Has(writeset.Hash(t.keyBuf), t.keyBuf) && t.TryLock(k.Slot, false) {
			_ = t.seekFor(k, need(i)) // a later read returns the error
		}
		t.Discard()
	}
}

// PreloadElement reads the blocks of a sub-key of k, so that a later command need not wait for the
// disk while it holds the slot's lock. Blocks are immutable, so this takes no lock. sub returns the
// sub-key for the cached record of k, or nil. For the server.
func (s *Store) PreloadElement(k Key, sub func(*Record) []byte) {
	s.PreloadElementSkipping(k, func(_ *Txn, r *Record) ([]byte, keys.Skip) { return sub(r), keys.SkipNone })
}

// PreloadElementSkipping is like PreloadElement, for GetSubSkipping. For the server.
func (s *Store) PreloadElementSkipping(k Key, sub func(*Txn, *Record) ([]byte, keys.Skip)) {
	if !s.exceedsBlockCache() {
		return
	}
	t := s.borrowTxn()
	defer s.embedded.Put(t)
	defer t.Discard()
	r, ok := t.CachedCollection(k)
	if !ok || s.records.Trees().Resident(subtree.ValueID{Slot: k.Slot, ID: r.ID}) {
		return
	}
	name, skip := sub(t, r)
	t.keyBuf = keys.AppendSub(t.keyBuf[:0], k.Slot, r.ID, name)
	l := tables.Lookup{Skip: skip}
	if name != nil && !s.records.Has(writeset.Hash(t.keyBuf), t.keyBuf) && l.Start(s.tables, t.keyBuf) == tables.NeedsRead {
		t.readTables(l, false)
	}
}

// PreloadSubs reads n sub-keys of an id into memory, in one batch, if recent reads have
// waited for the disk. sub may reuse the slice that it returns.
func (t *Txn) PreloadSubs(slot uint16, id uint64, n int, sub func(i int) []byte) {
	t.PreloadSubsSkipping(slot, id, n, keys.SkipNone, sub)
}

// PreloadSubsSkipping is like PreloadSubs, for GetSubSkipping.
func (t *Txn) PreloadSubsSkipping(slot uint16, id uint64, n int, skip keys.Skip, sub func(i int) []byte) {
	s := t.s
	if n >= minClustered && t.fitsOneRead(id) {
		t.clustered = subtree.ValueID{Slot: slot, ID: id}
		return
	}
	if n < 2 || !s.reads.slow() || t.detached || t.hidden(slot) {
		return
	}
	if t.keyBuf = keys.AppendSub(t.keyBuf[:0], slot, id, nil); !s.searchesTables(t.keyBuf) {
		return
	}
	layers := t.layersOf(subtree.ValueID{Slot: slot, ID: id})
	// stored returns the key of sub-key i, or nil if it needs no read.
	stored := func(i int) []byte {
		name := sub(i)
		if _, known := layers.Get(btree.Hint{}, name); known || len(name) > maxFetchKey {
			return nil
		}
		if t.keyBuf = keys.AppendSub(t.keyBuf[:0], slot, id, name); s.records.Has(writeset.Hash(t.keyBuf), t.keyBuf) {
			return nil
		}
		return t.keyBuf
	}
	if n = min(n, MaxPreload); t.tableReader().Preload(s.tables, n, skip, stored) {
		if t.reader.HasDeferred() {
			t.interrupt()
		}
		return
	}
	if t.interrupt() {
		return
	}
	s.withFetcher(func(f *Fetcher, g *FetchGroup) {
		for i := range n {
			if key := stored(i); key != nil {
				f.start(s, g, slot, key, skip, true)
			}
		}
	})
}

// minClustered is the number of lookups for which all blocks of a small collection are read.
const minClustered = 4

// fitsOneRead reports whether the record that was read last has this id, and so few and small
// elements that they are adjacent in a table.
func (t *Txn) fitsOneRead(id uint64) bool {
	r := &t.memo.rec
	return t.memo.ok && t.memo.decoded && r.ID == id && r.Bytes > 0 &&
		r.Bytes <= min(tables.SmallExtent*3/4, r.Count*uint64(t.s.o.SeparateBytes))
}

// isClustered reports whether PreloadSubs has left its work to the lookup of a stored key.
func (t *Txn) isClustered(key []byte) bool {
	owner, ok := subtree.OwnerOfKey(key)
	return ok && owner == t.clustered
}

// withFetcher calls start with a pooled Fetcher, and waits for the fetches that it starts. It does
// nothing if no Fetcher is available.
func (s *Store) withFetcher(start func(*Fetcher, *FetchGroup)) {
	f := s.fetchers.get(s.o.DiskReads, s.o.fetcherLimit(startupProcs))
	if f == nil {
		return
	}
	defer s.fetchers.put(f)
	defer f.Wait()
	start(f.Fetcher, &FetchGroup{})
}

const (
	// A store has a Fetcher per core, within these limits. Further callers read one key at a time.
	minFetchers = 8
	maxFetchers = 64
	// A Fetcher retains about 5 MB, so a store may have only one Fetcher per cachePerFetcher bytes
	// of record cache.
	cachePerFetcher = 32 << 20
)

// startupProcs is the number of usable cores. The server raises GOMAXPROCS above it later.
var startupProcs = runtime.GOMAXPROCS(0)

// fetcherLimit returns the size of the fetcherPool. Each read in flight may need a descriptor.
func (o *Options) fetcherLimit(cores int) int {
	n := max(min(cores, o.MaxOpenFiles/diskio.Depth, maxFetchers), minFetchers)
	return int(min(int64(n), 1+max(o.RecordCacheBytes, 0)/cachePerFetcher))
}

// fetcherPool holds the Fetchers for callers that block until their fetches finish. Each Fetcher
// owns buffers, and either a file descriptor or threads.
type fetcherPool struct {
	all    [maxFetchers]pooledFetcher
	closed atomic.Bool
}

type pooledFetcher struct {
	*Fetcher // nil until first use
	taken    atomic.Bool
}

func (f *pooledFetcher) take() bool { return !f.taken.Load() && f.taken.CompareAndSwap(false, true) }

// retire closes the Fetcher permanently, unless it is in use.
func (f *pooledFetcher) retire() {
	if f.take() && f.Fetcher != nil {
		f.Close()
		f.Fetcher = nil
	}
}

func (p *fetcherPool) get(method string, limit int) *pooledFetcher {
	for i := range limit {
		f := &p.all[i]
		if !f.take() {
			continue
		}
		if f.Fetcher == nil {
			if f.Fetcher, _ = NewFetcher(method, nil); f.Fetcher == nil {
				p.put(f)
				return nil
			}
		}
		return f
	}
	return nil
}

func (p *fetcherPool) put(f *pooledFetcher) {
	if f.taken.Store(false); p.closed.Load() {
		f.retire()
	}
}

func (p *fetcherPool) close() {
	p.closed.Store(true)
	for i := range p.all {
		p.all[i].retire()
	}
}
