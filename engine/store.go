package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/counters"
	"github.com/cairndb/cairn/engine/internal/damage"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/derived"
	"github.com/cairndb/cairn/engine/internal/diskwatch"
	"github.com/cairndb/cairn/engine/internal/draw"
	"github.com/cairndb/cairn/engine/internal/fieldkeys"
	"github.com/cairndb/cairn/engine/internal/idle"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/names"
	"github.com/cairndb/cairn/engine/internal/recordcache"
	"github.com/cairndb/cairn/engine/internal/stale"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/internal/sweep"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// Store is an open data directory.
type Store struct {
	o    Options
	dir  datadir.Dir
	disk *diskwatch.FS // the same as o.FS
	lock io.Closer
	log  *wal.Log
	db   *lsm.DB
	// tables serves point reads. It is nil if they all go through Pebble.
	tables    *tables.Set
	fetchers  fetcherPool
	idleScans idleScans
	names     *names.Index // nil in a read-only store
	profiles  draw.Profiles

	packing  atomic.Pointer[Packing]
	derived  derived.Cache
	embedded sync.Pool // idle transactions for Update and View

	world sync.RWMutex
	// worldOffset is the offset of the last commit under the world lock. Every slot depends on it.
	// Guarded by world.
	worldOffset Offset
	// mapping holds the physical number of each logical database. mappedAt is at or after the
	// offset at which the mapping last changed, and remappedAt is the same for each database.
	// Guarded by world.
	mapping    [dbtable.MaxLogical]uint8
	mappedAt   Offset
	remappedAt [dbtable.MaxLogical]Offset
	// slots is a separate allocation, which is page-aligned, so that each slotState occupies
	// exactly one cache line.
	slots *[keys.Slots]slotState
	// publishMu is the publish lock. A transaction shares it from its append to the log until it
	// leaves the queue, so an exclusive holder sees exactly the state at the end of the log.
	publishMu sync.RWMutex
	queue     commitQueue
	// published is the offset up to which all commits are visible in Pebble or the record cache.
	published atomic.Uint64
	// following is set while another node's log is the only source of changes.
	following   atomic.Bool
	applier     applier
	checkpoints atomic.Uint64
	truncation  atomic.Pointer[Offset] // see PlanTruncation
	// awaitsIndexer is set while the directory has search indexes that no Indexer has taken over.
	awaitsIndexer atomic.Bool
	// followPending is set while the log lacks the disk space to start a segment of foreign records.
	followPending atomic.Bool
	// logRepaired is set until a repaired log is continued.
	logRepaired atomic.Bool

	counters  counters.Table
	dbs       atomic.Pointer[dbtable.Table]
	libraries atomic.Pointer[[]byte] // nil if there are none
	standby   atomic.Pointer[[]byte] // see StandbyProgress
	format    formatState
	deltas    deltaState
	records   *recordcache.Cache
	drainer   drainer
	reads     readMonitor
	expiries  expiries
	fieldKeys fieldkeys.Counter
	reclaimer reclaimer
	sweeper   *sweep.Sweeper
	bound     *sweep.Bound
	limiter   limiter
	loan      loan
	imports   importSet
	idle      idle.Waiters
	hooks     hooks
	admission admission
	dropper   logDropper
	purger    purger

	// closeMu is held shared by reads that hold no slot lock, so that Close waits for them.
	closeMu sync.RWMutex
	closed  atomic.Bool
	// failure makes the store reject all writes until it is reopened.
	failure *storeerr.Failure
	stop    chan struct{}
	workers sync.WaitGroup

	commits, expired, expiredFields, corruptRecords atomic.Uint64

	damage *damage.Tracker
	stale  stale.Set
	// lostCounters is set if a slot had lost its counters when the store was opened.
	lostCounters bool
	// setAside is set if the directory had a store of SetAside at that time.
	setAside bool

	recovery Recovery
}

// Recovery describes the recovery that Open performed.
type Recovery struct {
	From, To Offset // range of the log that was replayed
	Reach    Offset // Pebble held no data from after this offset
	Records  uint64
	Clean    bool // the last close was clean
	Took     time.Duration
	// LogRepaired is set if the log ended where a LogRepair had left it.
	LogRepaired bool
}

// Open opens or creates the store in dir, replays the log, and starts its workers.
func Open(dir string, o Options) (*Store, error) {
	if err := o.ensureDefaults(); err != nil {
		return nil, err
	}
	s := newStore(dir, o)
	if err := s.open(); err != nil {
		s.abandon()
		return nil, err
	}
	if o.OnRecovered != nil {
		o.OnRecovered(s)
	}
	s.startWorkers()
	return s, nil
}

func newStore(dir string, o Options) *Store {
	disk := diskwatch.New(o.FS)
	o.FS = disk
	s := &Store{
		o:       o,
		disk:    disk,
		dir:     datadir.Dir{FS: o.FS, Path: dir},
		slots:   new([keys.Slots]slotState),
		stop:    make(chan struct{}),
		failure: o.newFailure(),
	}
	s.records = recordcache.New(o.RecordCacheBytes, &s.publishMu)
	s.damage = damage.New(s.dir)
	s.counters.Init()
	s.idle.Init(&s.published, s.stop)
	s.format.set(1)
	s.deltas.s = s
	s.deltas.enabled.Store(o.LogDeltas)
	s.SuspendExpiry(o.SuspendExpiry)
	s.admission.s, s.applier.s, s.reclaimer.s, s.queue.s = s, s, s, s
	s.drainer = drainer{s: s, own: drainPart{s: s}, wake: make(chan struct{}, 1), relieved: make(chan struct{}, 1)}
	s.fieldKeys.Init()
	s.limiter.s, s.limiter.wake = s, make(chan struct{}, 1)
	s.reads.waited = make(chan struct{}, 1)
	s.dropper.init(s)
	s.purger.turn = make(chan struct{}, 1)
	s.admission.space.Init(s.dir, o.Logger, o.FreeSpaceReserve)
	s.packing.Store(&o.Packing)
	s.derived.SetLimit(s.records.Limit() / derivedShare)
	s.dbs.Store(dbtable.New())
	s.noteMapping(0)
	for i := range s.slots {
		s.slots[i].nextID, s.slots[i].nextIDAtOpen = 1, 1
	}
	return s
}

func (s *Store) open() (err error) {
	if s.lock, err = openDataDir(s.dir, &s.o); err != nil {
		return err
	}
	s.disk.RequireForMkdir(s.dir.Path)
	// A follower's empty store is never served: its primary replaces the data.
	if !s.o.Follow && !s.dir.HasResync() {
		if err := s.dir.CheckStore(); err != nil {
			return err
		}
	}
	s.log, err = s.dropper.openLog(wal.Options{
		FS:          s.o.FS,
		SegmentSize: s.o.LogSegmentBytes,
		Policy:      s.o.SyncPolicy,
		Prewrite:    s.disk.Unwrap() == vfs.Default,
		ReadOnly:    s.o.ReadOnly,
		Foreign:     s.o.Follow,
		Logger:      s.o.Logger,
		OnFailure:   s.failure.Set,
		Now:         s.o.Now,
		OnReadError: s.damage.Suspect,
		Sibling:     datadir.VersionFile,
	})
	if err != nil {
		return err
	}
	s.setAside = s.dir.HasResync()
	if err := s.Resyncing(); err != nil && !s.o.Follow {
		return err
	}
	if err := s.openLSM(); err != nil {
		return err
	}
	s.damage.Open(damage.Options{
		DB: s.db, Log: s.log, Logger: s.o.Logger, ReadOnly: s.o.ReadOnly, RetireSegment: s.retireSegment, Vacant: s.vacant,
	})
	if err := (&loader{s: s}).recover(); err != nil {
		return err
	}
	s.lostCounters = s.counters.LossesLocked() > 0
	s.loadPurgeState()
	if s.o.ReadOnly {
		return nil
	}
	if err := s.dir.MarkStoreCreated(); err != nil {
		return err
	}
	s.openNames()
	s.recovery.LogRepaired = s.dir.LogRepaired()
	s.logRepaired.Store(s.recovery.LogRepaired)
	s.awaitsIndexer.Store(s.dir.HasSearch())
	s.dropper.recovered()
	s.admission.pollSpace()
	if s.o.Follow {
		s.following.Store(true)
		return nil
	}
	if err := s.dir.DiscardStaged(); err != nil {
		return err
	}
	return s.beginTerm(restartSuffix)
}

// openDataDir validates and locks the data directory. Unless o.ReadOnly is set, it also creates the
// directory, or completes the operations that a crash has interrupted.
func openDataDir(dir datadir.Dir, o *Options) (lock io.Closer, err error) {
	if o.ReadOnly {
		return dir.OpenReadOnly()
	}
	if lock, err = dir.Open(o.offline(dir).FinishRepair); err != nil || !dir.IsSetAside() {
		return lock, err
	}
	if err := o.offline(dir).ForgetLog(); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// openLSM opens Pebble, and connects it to the log, admission control and the sweeper.
func (s *Store) openLSM() (err error) {
	a := &s.admission
	o := s.o.lsmOptions(s.dir, s.failure)
	o.Lagging, o.LowSpace, o.Load = &a.lagging, a.space.LowFlag(), a.compactionLoad
	o.OnIndexBytes, o.OnReadError = s.limiter.setIndexBytes, s.damage.Suspect
	if !s.o.ReadOnly {
		o.Log = s.log
	}
	if s.db, err = lsm.Open(o); err != nil {
		return err
	}
	s.tables = s.db.Tables()
	s.bound = sweep.NewBound(s.db, s.o.Logger, s.boundBytes)
	s.sweeper = sweep.New(s.db, sweep.Options{
		Logger:     s.o.Logger,
		SettleTime: s.o.settleTime,
		Flush:      s.Flush,
		Sizes:      s.counters.Sizes,
		Reclaimed:  s.reclaimer.reclaimed.Load,
		Reclaiming: func() bool { return s.reclaimer.backlog() > 0 },
		LowSpace:   a.space.Low,
		Busy:       func() bool { return a.pressure.active.Load() || s.failure.Err() != nil },
	})
	return nil
}

// abandon releases the resources of a failed open.
func (s *Store) abandon() {
	s.closed.Store(true)
	s.names.Close("")
	if s.db != nil {
		_ = s.db.Close()
	}
	if s.log != nil {
		_ = s.log.Close()
	}
	if s.lock != nil {
		_ = s.lock.Close()
	}
}

func (s *Store) startWorkers() {
	if s.o.ReadOnly {
		return
	}
	// Range deletions and compactions do not wait for the first drain.
	s.db.Repartition(s.drainer.threshold(), s.counters.SlotsWithKeys)
	s.workers.Go(s.admission.run)
	s.workers.Go(s.dropper.run)
	s.workers.Go(s.drainer.run)
	s.startExpirers()
	s.workers.Go(s.reclaimer.run)
	s.workers.Go(s.runRecounter)
	s.workers.Go(s.runEvictor)
	s.workers.Go(s.damage.Run)
	s.workers.Go(func() { s.names.Run(s.stop) })
	s.workers.Go(func() { s.bound.Run(s.stop) })
	s.workers.Go(func() { s.sweeper.Run(s.stop) })
	s.workers.Go(func() { s.db.RunTableLoader(s.stop) })
	s.workers.Go(func() { s.db.RunFlattener(s.stop) })
}

// Close flushes, syncs and closes the store. It waits for transactions that hold locks, and is
// idempotent.
func (s *Store) Close() error { return s.close(s.closeClean) }

// CloseUnflushed is like Close, but does not flush: data that Pebble has not flushed remains only
// in the log. It is meant for a store that is about to be replaced or rewound.
func (s *Store) CloseUnflushed() error { return s.close(s.log.Sync) }

func (s *Store) close(persist func() error) error {
	if !s.closed.CompareAndSwap(false, true) {
		return nil
	}
	close(s.stop)
	s.workers.Go(s.damage.Close)
	s.workers.Go(s.purger.awaitCalls)
	s.awaitWorkers()
	s.world.Lock()
	defer s.world.Unlock()
	s.closeMu.Lock()
	defer s.closeMu.Unlock()
	var err error
	if s.failure.Err() == nil && !s.o.ReadOnly {
		err = persist()
	}
	s.names.Close("")
	s.fetchers.close()
	s.disk.StopProbing()
	dbErr := s.db.Close()
	if errors.Is(err, storefs.ErrUnwritable) {
		dbErr = nil // it has the same cause
	}
	return errors.Join(err, dbErr, s.log.Close(), s.lock.Close())
}

// awaitWorkers waits for the background workers to exit. A worker may be waiting for Pebble while
// Pebble is waiting for a log that cannot be written. In that case awaitWorkers cancels Pebble's
// wait.
func (s *Store) awaitWorkers() {
	ended := make(chan struct{})
	go func() {
		s.workers.Wait()
		close(ended)
	}()
	for {
		select {
		case <-ended:
			return
		case <-time.After(drainPoll):
			if errors.Is(s.log.Err(), wal.ErrStalled) {
				s.db.FS().StopWaiting()
			}
		}
	}
}

// closeClean flushes and writes a summary of the counters, so that the next start is fast and has
// nothing to replay. If Pebble's files cannot be written, the next start recovers all committed
// data from the log.
func (s *Store) closeClean() error {
	if err := s.log.Sync(); err != nil {
		return err
	}
	err := s.finalFlush()
	if err == nil {
		s.names.Close(s.namesPosition())
	} else if errors.Is(err, storefs.ErrUnwritable) {
		err = fmt.Errorf("%w; the next start will recover the unflushed data from the log", err)
	}
	return err
}

// finalFlush drains and flushes everything. Unlike Pebble, it gives up if writes fail.
func (s *Store) finalFlush() error {
	if err := s.db.FS().Unwritable(); err != nil {
		return err
	}
	if err := s.drainer.drain(); err != nil {
		return err
	}
	if err := s.db.Set(keys.SummaryKey, s.encodeSummary(), pebble.NoSync); err != nil {
		return storeerr.Wrap(err)
	}
	flushed, err := s.db.AsyncFlush()
	if err != nil {
		return storeerr.Wrap(err)
	}
	for {
		select {
		case <-flushed:
			s.dropper.afterFlush()
			return s.deltas.withdraw()
		case <-s.failure.Done():
			return s.failure.Err()
		case <-time.After(drainPoll):
			if err := s.db.FS().Unwritable(); err != nil {
				return err
			}
		}
	}
}

// Err returns the error with which the store has permanently failed, or nil.
func (s *Store) Err() error { return s.failure.Err() }

// writable returns an error if the store cannot commit.
func (s *Store) writable() error {
	if s.closed.Load() {
		return ErrClosed
	}
	if s.o.ReadOnly {
		return fmt.Errorf("%w: the store was opened read-only", ErrReadOnly)
	}
	if err := s.failure.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrReadOnly, err)
	}
	return nil
}

func (s *Store) nowMillis() int64 { return s.o.Now().UnixMilli() }

// FlushLog passes all committed records to the operating system in one write. With appendfsync
// always and a fast disk, it also syncs them. It returns the new stable offset.
func (s *Store) FlushLog() (stable Offset, err error) { return s.log.FlushStable() }

// Stable returns the offset up to which the log satisfies the appendfsync policy. A reply may be
// sent if it depends on no later offset.
func (s *Store) Stable() Offset { return s.log.Stable() }

// End returns the end offset of the last commit. A read of the entire store depends on this offset.
func (s *Store) End() Offset { return s.log.End() }

// NextCommit returns a channel that is closed by the next commit. An idle worker can sleep on it.
func (s *Store) NextCommit() <-chan struct{} { return s.idle.NextCommit() }

// OnStable calls fn once, from another goroutine, when Stable reaches off or the log fails
// permanently.
func (s *Store) OnStable(off Offset, fn func(error)) { s.log.OnStable(off, fn) }

// WaitStable blocks until Stable reaches off.
func (s *Store) WaitStable(ctx context.Context, off Offset) error { return s.log.WaitStable(ctx, off) }

// Log returns the store's log, for reading records and terms. Only the store may append to it.
func (s *Store) Log() *wal.Log { return s.log }

// SetSyncPolicy changes appendfsync.
func (s *Store) SetSyncPolicy(p wal.Policy) { s.log.SetPolicy(p) }

// SetFreeSpaceReserve sets the free disk space below which writes are rejected.
func (s *Store) SetFreeSpaceReserve(bytes uint64) {
	s.admission.space.SetReserve(bytes)
	s.admission.pollSpace()
}

// Flush writes memtables to disk and syncs everything (SAVE, BGSAVE, BGREWRITEAOF).
func (s *Store) Flush(ctx context.Context) error {
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if err := s.writable(); err != nil {
		return err
	}
	if err := s.log.Sync(); err != nil {
		return err
	}
	if err := s.drainer.drain(); err != nil {
		return err
	}
	done, err := s.db.AsyncFlush()
	if err != nil {
		return storeerr.Wrap(err)
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-s.stop:
		return ErrClosed
	}
}

func (s *Store) stopping() bool {
	select {
	case <-s.stop:
		return true
	default:
		return false
	}
}

// noteSkipped counts a corrupt record that background work has skipped, and returns err.
func (s *Store) noteSkipped(err error) error {
	if errors.Is(err, ErrCorrupt) {
		s.corruptRecords.Add(1)
	}
	return err
}

// closing returns ErrClosed once the store has started to close.
func (s *Store) closing() error {
	if s.closed.Load() {
		return ErrClosed
	}
	return nil
}
