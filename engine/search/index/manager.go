// Package index keeps the search indexes of a store up to date. The keys are the source of truth:
// an index is derived from them by following the log, and can always be verified against them or
// rebuilt. docs/internals/search.md describes the design. The package is not a stable API.
//
// # Invariant
//
// For each key that an index covers, at least one of these holds:
//
//   - the index has exactly one live document with the key's current fingerprint, or none if the
//     key is invalid or is recorded as omitted (omitted.go);
//   - the key is named in the log after the follower's position;
//   - the key is in the index's queue, or awaits the end of its slot's import; or
//   - the key's slot is unverified.
//
// The manifest satisfies the same invariant, with a position before the oldest queued key.
//
// # Concurrency
//
// One goroutine, the follower, makes all changes to the indexes. It holds Manager.mu while it
// changes what views can see, and reads without it. It never takes a lock of the store while it
// holds Manager.mu, because a transaction with the world lock may be waiting for Manager.mu.
//
// # Source layout
//
// The catalog (catalog.go, updates.go) states which indexes should exist, and the follower
// (follower.go) creates and retires them accordingly (generations.go). It reads the log into queues
// (log.go, imports.go, route.go), indexes the queued keys (refresh.go), verifies slots (verify.go),
// and writes segments in the background (flush.go, merge.go, manifest.go). It accounts for memory
// and disk space (usage.go), erases deleted documents (purge.go), and recovers from panics
// (panics.go). Queries use view.go, locked.go and expiry.go.
package index

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/guard"
	"github.com/cairndb/cairn/engine/search/resident"
	"github.com/cairndb/cairn/engine/search/segment"
	"github.com/cairndb/cairn/engine/search/text"
	"github.com/cairndb/cairn/engine/wake"
)

var (
	// ErrNoIndex indicates that there is no index or alias of that name.
	ErrNoIndex = errors.New("no such index")
	// ErrBehind indicates that a transaction cannot use an index, because too many keys would have
	// to be evaluated directly.
	ErrBehind = errors.New("TRYAGAIN the index is catching up, and a transaction or script cannot wait for it")
)

// Options configure a Manager. All of them are optional.
type Options struct {
	// FS and Dir locate the files of the indexes. The default is search/ in the data directory.
	FS  vfs.FS
	Dir string
	// Memory is search-memory in bytes. The indexes use up to five eighths of it.
	Memory int64
	// DocumentMemory limits the additional memory for analyzing and indexing one document, in bytes.
	DocumentMemory int64
	// MaxBacklog limits the estimated time needed to index the queued keys. Above the limit, writes
	// to an index's keys wait. If MaxBacklog is zero, writes wait only while the queues use too
	// much memory.
	MaxBacklog time.Duration
	// Cluster makes definitions survive FLUSHALL and FLUSHDB, and retains deletion markers.
	Cluster bool
	Logger  *slog.Logger
	// OnDrop is called when an index is dropped. It must not block or use the Manager or store.
	OnDrop func()
	// SegmentDocs is the number of new documents that triggers a flush. It is for tests.
	SegmentDocs int

	// retention is how long a dropped index is kept up to date, so that it can be adopted.
	retention time.Duration
	// flushWork and flushAge replace the constants, so that tests do not depend on their own speed.
	flushWork, flushAge time.Duration
	// smallDB is the number of keys up to which a backfill is awaited even if it need not be, and up
	// to which a transaction evaluates unverified slots directly.
	smallDB int64
	// minExpiredBytes replaces the least memory for the expired keys of a view.
	minExpiredBytes int
	// fault lets tests panic in the follower. It receives each key that is added to a memory
	// segment, and "" before each step.
	fault func(key string)
}

func (o *Options) inject(key string) {
	if o.fault != nil {
		o.fault(key)
	}
}

const (
	defaultMemory = 64 << 20
	minMemory     = 256 << 10
)

// Manager maintains the search indexes of one store. It is safe for concurrent use.
type Manager struct {
	store     *engine.Store
	resources engine.Resources
	o         Options

	memory, maxBacklog atomic.Int64
	congestion         atomic.Pointer[congestion] // nil if no write has to wait
	lastSlots          [2]atomic.Pointer[SlotSet] // see intern

	cache      *resident.Cache // centroids and masks
	codes      *resident.Pool  // of vectors, in memory that the store lends
	fixedBytes atomic.Int64    // bitmaps and stems, which reduce the limit of cache
	clocks     sync.Pool       // of *engine.Txn; see now
	panics     panics
	restarted  bool // the current follower is not the first; only followers use it

	ctx    context.Context // ends with Close
	cancel context.CancelCauseFunc
	wake   chan struct{}
	wg     sync.WaitGroup
	// opened is done once the first attempt to load the existing indexes has ended.
	opened    context.Context
	setOpened context.CancelFunc
	// closeErr is the result of the last flush. It is valid once the follower has exited.
	closeErr error

	purging chan struct{} // holds an element while Purge is running
	purge   atomic.Pointer[purgeRequest]

	catalog catalog
	// puttingMissed is set during PutMissedLocked, whose world lock excludes other catalog changes.
	puttingMissed atomic.Bool

	mu sync.Mutex // guards the following, and the fields of indexes and parts that views read
	// indexes is nil unless a follower is running and has loaded the manifest.
	indexes  map[identity]*index
	position engine.Offset // the log up to here has been read into the queues
	durable  engine.Offset // the position in the manifest
	db       *segment.DB   // nil until the first flush
	progress chan struct{} // closed after the follower's next step; nil if there are no waiters
	awaited  map[*index]struct{}
	counters counters
}

// counters count events since Open.
type counters struct{ indexed, flushes, merges, rebuilds uint64 }

// Open attaches a manager to a store, and loads its indexes in the background. Corrupt or missing
// index files are not an error: the indexes are rebuilt. While the store has no index, the manager
// runs no goroutine and has no files.
func Open(store *engine.Store, o Options) (*Manager, error) {
	m := newManager(store, o)
	var hold *engine.LogHold // until the follower has read the manifest
	for hold == nil {        // the start may advance
		hold, _ = store.HoldLog(store.Log().Start(), engine.ForSearch, nil)
	}
	if err := store.SetIndexer(hooks{m}); err != nil {
		hold.Release()
		return nil, err
	}
	m.resources.Cache.Ref()
	m.catalog.mu.Lock()
	defer m.catalog.mu.Unlock()
	for n := range m.catalog.updates {
		m.applyUpdatesLocked(n)
	}
	if m.catalog.open = true; m.catalog.indexes > 0 {
		m.startLocked(hold, true)
	} else {
		hold.Release()
		m.removeFiles()
		m.setOpened()
	}
	return m, nil
}

func newManager(store *engine.Store, o Options) *Manager {
	m := &Manager{store: store, resources: store.Resources(), wake: make(chan struct{}, 1), awaited: map[*index]struct{}{}}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.retention, o.smallDB = cmp.Or(o.retention, time.Minute), cmp.Or(o.smallDB, 10_000)
	o.flushWork, o.flushAge = cmp.Or(o.flushWork, flushWork), cmp.Or(o.flushAge, flushAge)
	o.DocumentMemory = max(cmp.Or(o.DocumentMemory, defaultDocumentMemory), minDocumentMemory)
	if o.FS == nil {
		o.FS = m.resources.FS
	}
	if o.Dir == "" {
		var err error
		if o.Dir, err = store.SearchDir(); err != nil {
			o.Logger.Warn("search: failed to install the index files that arrived with the store", "err", err)
		}
	}
	m.o, m.purging = o, make(chan struct{}, 1)
	m.clocks.New = func() any { return store.NewTxn() }
	m.ctx, m.cancel = context.WithCancelCause(context.Background())
	m.opened, m.setOpened = context.WithCancel(m.ctx)
	m.catalog.entries, m.catalog.changed = map[name]*definition{}, map[name]struct{}{}
	m.catalog.updates, m.catalog.used = map[name]updates{}, map[name]time.Time{}
	m.SetMemory(o.Memory)
	m.SetMaxBacklog(o.MaxBacklog)
	m.cache, m.codes = resident.New(m.cacheLimit(0)), resident.NewPool(store.BorrowMemory)
	return m
}

// Close flushes the indexes and stops the follower. Call it before the store is closed, without
// holding a lock of the store. Views fail afterwards. It is idempotent.
func (m *Manager) Close() error {
	m.catalog.mu.Lock()
	first := m.catalog.open
	m.catalog.open = false
	m.catalog.mu.Unlock()
	m.cancel(engine.ErrClosed)
	m.wg.Wait()
	if !first {
		return nil
	}
	m.codes.Close()
	m.resources.Cache.Unref()
	return errors.Join(m.closeErr, m.store.SetIndexer(nil))
}

// SetMemory changes Options.Memory.
func (m *Manager) SetMemory(bytes int64) {
	m.memory.Store(max(cmp.Or(bytes, defaultMemory), minMemory))
	text.LimitStemCache(m.share(stemShare))
}

// SetMaxBacklog changes Options.MaxBacklog.
func (m *Manager) SetMaxBacklog(d time.Duration) { m.maxBacklog.Store(int64(d)) }

// Each use of memory gets Options.Memory divided by one of these constants. The first five shares
// add up to less than half of the memory.
const (
	segmentShare  = 8  // growing memory segments, and as much again for those being flushed
	buildShare    = 24 // each of the flush and the two merges
	queueShare    = 16
	importShare   = 32
	expiredShare  = 32 // expired keys of one view
	stemShare     = 16
	minCacheShare = 32 // centroids and masks, plus any unused memory; see cacheLimit
)

func (m *Manager) share(divisor int) int { return int(m.memory.Load() / int64(divisor)) }

// startLocked starts the follower unless it is running. catalog.mu must be held.
func (m *Manager) startLocked(hold *engine.LogHold, recovering bool) {
	if c := &m.catalog; c.open && !c.following {
		c.following = true
		m.wg.Go(func() { m.follow(hold, recovering) })
	}
}

const (
	minRetry = 50 * time.Millisecond
	maxRetry = 10 * time.Second
	// maxReopenDelay limits the pause between attempts to reopen files that accept no writes.
	maxReopenDelay = time.Minute
)

// follow runs one follower after another, until the manager is closed or has no more indexes.
func (m *Manager) follow(hold *engine.LogHold, recovering bool) {
	for retry, reopenDelay := minRetry, time.Duration(0); ; {
		f, began := newFollower(m), time.Now()
		f.flusher.reopenAfter = began.Add(reopenDelay)
		err := f.run(hold, recovering)
		if errors.Is(err, guard.ErrPanic) {
			if m.panics.record(f.adding); f.adding == (documentID{}) && m.panics.shouldRemoveFiles() {
				err = errors.Join(errUnusable, err)
			}
		}
		if f.hold != nil && err == nil && m.ctx.Err() == nil {
			f.hold.Release()
		}
		hold, m.restarted = f.hold, true
		switch {
		case m.ctx.Err() != nil:
			if m.closeErr = err; m.catalog.isEmpty() {
				m.removeFiles()
			}
			return // keep the hold, so that the store retains the log for the next start
		case err == nil:
			m.removeFiles()
			if m.catalog.stopIfEmpty() {
				return
			}
			recovering = false
			continue
		case errors.Is(err, errWritable):
			m.o.Logger.Info("search: the disk accepts writes again; reopening the indexes")
			recovering, reopenDelay = true, min(2*reopenDelay+flushPause, maxReopenDelay)
			continue
		case errors.Is(err, engine.ErrClosed):
			m.cancel(err)
			return
		case errors.Is(err, errUnusable):
			m.o.Logger.Error("search: the index files are unusable; rebuilding the indexes from the keys", "err", err)
			m.removeFiles()
			m.mu.Lock()
			m.counters.rebuilds++
			m.mu.Unlock()
		default:
			m.o.Logger.Error("search: indexing failed; reopening the indexes", "err", err)
		}
		if recovering = true; time.Since(began) > maxRetry {
			retry = minRetry
		}
		if wake.Sleep(m.ctx, retry) != nil {
			return
		}
		retry = min(2*retry, maxRetry)
	}
}

func (m *Manager) removeFiles() {
	if m.resources.ReadOnly {
		return
	}
	if err := m.o.FS.RemoveAll(m.o.Dir); err != nil {
		m.o.Logger.Warn("search: failed to remove the index files", "err", err)
	}
	m.store.SetSearchUsage(engine.SearchUsage{})
}

// recheckInterval is how often a waiter tests a condition that may depend on the time.
const recheckInterval = 100 * time.Millisecond

// await calls ready under mu until it returns true, and wakes the follower in between.
func (m *Manager) await(ctx context.Context, ready func() bool) error {
	for {
		if err := context.Cause(m.ctx); err != nil {
			return err
		}
		m.mu.Lock()
		if ready() {
			m.mu.Unlock()
			return nil
		}
		if m.progress == nil {
			m.progress = make(chan struct{})
		}
		progress := m.progress
		m.mu.Unlock()
		wake.Notify(m.wake)
		select {
		case <-progress:
		case <-time.After(recheckInterval):
		case <-m.ctx.Done():
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// notify wakes all waiters.
func (m *Manager) notify() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.progress != nil {
		close(m.progress)
		m.progress = nil
	}
}
