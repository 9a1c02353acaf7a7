package index

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/internal/timeslice"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/search/ann"
	"github.com/cairndb/cairn/engine/search/segment"
)

// errUnusable indicates that the index files must be deleted.
var errUnusable = errors.New("corrupt or incompatible index")

// segmentError classifies an error from package segment.
func segmentError(err error) error {
	if isAny(err, segment.ErrCorrupt, segment.ErrLayout, ann.ErrCorrupt) {
		return fmt.Errorf("%w: %w", errUnusable, err)
	}
	return err
}

// follower reads the store's log and applies the changes to the indexes. It holds the state of the
// indexes from their loading until Close or a failure. After a failure, a new follower starts from
// the manifest, as after a crash.
type follower struct {
	m     *Manager
	store *engine.Store
	// checking is set for Check, which only compares.
	checking bool
	// State of panics.go and usage.go.
	locked bool       // the follower holds Manager.mu
	adding documentID // the document that is being added to a memory segment
	usage  usage

	indexes map[identity]*index
	current map[name]*index // the index of each definition
	retired []*index        // oldest first
	router  router
	// following is the store's role at the last call of requireBackfills.
	following bool

	// State of log.go and imports.go.
	hold        *wal.Hold
	cursor      *wal.Cursor
	position    engine.Offset
	emptied     *roaring.Bitmap // slots that the current record has emptied
	imports     map[uint16]*slotImport
	importBytes int

	// State of refresh.go, verify.go and admission.go.
	txns      []*engine.Txn // one for each worker
	scheduled []*index      // indexes with queued keys, in the order of their turns
	verifying []*index      // likewise, with unverified slots
	queued    int           // bytes in all queues
	congested map[*index]bool

	// State of flush.go and merge.go.
	db          *segment.DB
	readOnly    bool      // db was opened read-only, possibly because the disk was full
	reopenAfter time.Time // the earliest time to reopen a db that accepts no writes
	nextID      uint64
	unflushed   unflushed
	flush       *flush // in progress
	flushed     chan *flush
	lastFlush   time.Time
	flushErr    error // result of the last flush
	obsolete    []*part
	removable   []*part // obsolete, and not in the manifest
	mergeable   map[*index]struct{}
	postponed   map[*index]struct{} // awaiting a free merge lane or disk space
	merging     [2]bool             // for small and for large merges
	merged      chan *merge
	uncommitted []*rewrite // finished merges
	mergeAfter  time.Time
	jobs        sync.WaitGroup
	mergeCtx    context.Context
	stopMerges  context.CancelFunc
}

func newFollower(m *Manager) *follower {
	f := &follower{
		m: m, store: m.store, indexes: map[identity]*index{}, current: map[name]*index{},
		emptied: roaring.New(), imports: map[uint16]*slotImport{}, congested: map[*index]bool{},
		nextID: 1, flushed: make(chan *flush, 1), lastFlush: time.Now(),
		mergeable: map[*index]struct{}{}, postponed: map[*index]struct{}{}, merged: make(chan *merge, 2),
	}
	f.mergeCtx, f.stopMerges = context.WithCancel(m.ctx)
	return f
}

// run follows the log until the manager is closed, the last index is dropped, or an error occurs.
// It takes over the log hold of the previous follower, if any. If recovering is set, an index that
// is not in the manifest may have been complete, so queries wait until it has been rebuilt.
func (f *follower) run(previous *wal.Hold, recovering bool) error {
	defer f.close()
	defer f.m.setOpened()
	f.hold = previous
	return f.runWithRecover(func() error { return f.loop(recovering) })
}

func (f *follower) loop(recovering bool) (err error) {
	if err := f.load(recovering); err != nil {
		return err
	}
	f.m.setOpened()
	slice := timeslice.New(&notLagging)
	for err == nil && len(f.indexes) > 0 {
		var busy bool
		if busy, err = f.step(); err == nil && !busy {
			err = f.sleep()
		}
		slice.Step()
	}
	if err != nil && errors.Is(err, context.Cause(f.m.ctx)) {
		return f.finalFlush()
	}
	return err
}

// step does a few milliseconds of each kind of work, and reports whether there was any.
func (f *follower) step() (busy bool, err error) {
	f.m.o.inject("")
	f.reconcile(f.m.catalog.takeChanges(false), false)
	if busy, err = f.readLog(); err != nil {
		return false, err
	}
	f.updateCongestion()
	// Serve an index that a query is waiting for first, but without starving the other indexes.
	for _, next := range []func() (bool, error){f.serveAwaited, f.indexNext, f.verifyNext, f.removeNext} {
		did, err := next()
		if busy = busy || did; err != nil {
			return false, err
		}
		if did {
			f.m.notify()
		}
	}
	f.updateCongestion()
	if busy {
		f.m.notify()
	}
	return busy, f.maintain()
}

// serveAwaited works on one index that a query is waiting for.
func (f *follower) serveAwaited() (bool, error) {
	var ix *index
	f.lock()
	for ix = range f.m.awaited {
		delete(f.m.awaited, ix)
		break
	}
	f.unlock()
	switch {
	case ix == nil || ix.closed:
		return false, nil
	case ix.queue.len() > 0:
		return f.indexQueued(ix)
	}
	return f.verify(ix)
}

const (
	// pollInterval is how long commits accumulate before the follower reads them, unless a query is
	// waiting. Waking for every commit would slow down the writes.
	pollInterval = 5 * time.Millisecond
	idleInterval = time.Second
)

// sleep waits for a commit, a query or a background job.
func (f *follower) sleep() error {
	commit := f.store.NextCommit()
	timeout := min(idleInterval, f.m.o.retention)
	if f.store.Published() > f.position {
		commit, timeout = nil, pollInterval
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for {
		select {
		case <-commit:
			commit = nil
			timer.Reset(pollInterval)
			continue
		case j := <-f.flushed:
			return f.finishFlush(j)
		case j := <-f.merged:
			return f.finishMerge(j)
		case <-timer.C:
		case <-f.m.wake:
		case <-f.m.ctx.Done():
		case <-f.store.Closing():
			return engine.ErrClosed
		}
		return nil
	}
}

// maintain collects and starts background jobs.
func (f *follower) maintain() error {
	if err := context.Cause(f.m.ctx); err != nil {
		return err
	}
	var err error
	select {
	case j := <-f.flushed:
		err = f.finishFlush(j)
	case j := <-f.merged:
		err = f.finishMerge(j)
	default:
	}
	f.account()
	f.requireBackfills()
	switch {
	case err != nil || f.m.resources.ReadOnly:
		return err
	case f.db != nil && f.db.Corrupted():
		return errUnusable
	}
	if f.flush == nil && f.flushDue() {
		f.startFlush(false, nil)
	}
	f.startMerges()
	return nil
}

// close stops the background jobs, and makes the indexes unavailable to queries.
func (f *follower) close() {
	m := f.m
	f.stopMerges()
	f.jobs.Wait()
	if err := f.runWithRecover(f.collectJobs); err != nil {
		m.o.Logger.Error("search: failed to finish the background jobs", "err", err)
	}
	for _, ix := range f.indexes {
		for _, p := range ix.parts {
			m.evict(p)
		}
	}
	m.fixedBytes.Store(0)
	m.mu.Lock()
	m.indexes, m.db = nil, nil
	clear(m.awaited)
	m.mu.Unlock()
	clear(f.congested)
	f.updateCongestion()
	m.notify()
	if f.cursor != nil {
		_ = f.cursor.Close()
	}
	if f.db != nil {
		if err := f.db.Close(); err != nil {
			m.o.Logger.Warn("search: failed to close the index files", "err", err)
		}
	}
}

// collectJobs takes the results of the stopped jobs. Their errors no longer matter.
func (f *follower) collectJobs() error {
	if f.flush != nil {
		_ = f.finishFlush(<-f.flushed)
	}
	for len(f.merged) > 0 {
		_ = f.finishMerge(<-f.merged)
	}
	for _, r := range f.uncommitted {
		r.built.Discard()
	}
	return nil
}
