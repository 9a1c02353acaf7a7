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

// workspace is the state that a follower shares with its flusher and its merger. All three run on
// the follower's goroutine.
type workspace struct {
	m        *Manager
	store    *engine.Store
	locked   bool // that goroutine holds Manager.mu
	db       *segment.DB
	readOnly bool // db was opened read-only, possibly because the disk was full
	nextID   uint64
	purge    *purge // nil unless Purge is running
	jobs     sync.WaitGroup
}

// follower reads the store's log and applies the changes to the indexes. It holds the state of the
// indexes from their loading until Close or a failure. After a failure, a new follower starts from
// the manifest, as after a crash.
type follower struct {
	*workspace
	flusher *flusher
	merger  *merger

	// checking is set for Check, which only compares.
	checking bool
	// State of panics.go and usage.go.
	adding documentID // the document that is being added to a memory segment
	usage  usage

	indexes map[identity]*index
	current map[name]*index // the index of each definition
	retired []*index        // oldest first
	router  router
	// following is the store's role at the last call of requireBackfills.
	following bool

	// State of log.go and imports.go.
	hold        *engine.LogHold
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
}

func newFollower(m *Manager) *follower {
	w := &workspace{m: m, store: m.store, nextID: 1}
	mg := &merger{workspace: w, mergeable: map[*index]struct{}{}, postponed: map[*index]struct{}{}, done: make(chan *merge, 2)}
	mg.ctx, mg.stop = context.WithCancel(m.ctx)
	return &follower{
		workspace: w, merger: mg, flusher: &flusher{workspace: w, merger: mg, done: make(chan *flush, 1), last: time.Now()},
		indexes: map[identity]*index{}, current: map[name]*index{},
		emptied: roaring.New(), imports: map[uint16]*slotImport{}, congested: map[*index]bool{},
	}
}

// run follows the log until the manager is closed, the last index is dropped, or an error occurs.
// It takes over the log hold of the previous follower, if any. If recovering is set, an index that
// is not in the manifest may have been complete, so queries wait until it has been rebuilt.
func (f *follower) run(previous *engine.LogHold, recovering bool) error {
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
	slice := timeslice.Start()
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
	f.notePurge()
	f.reconcile(f.m.catalog.takeChanges(false), false)
	if busy, err = f.readLog(); err != nil {
		return false, err
	}
	f.updateCongestion()
	// Serve an index that a query is waiting for first, but without starving the other indexes.
	for _, next := range []func() (bool, error){f.serveAwaited, f.indexNext, f.verifyNext, f.flusher.removeNext, f.purgeNext} {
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
		case j := <-f.flusher.done:
			return f.finishFlush(j)
		case j := <-f.merger.done:
			return f.merger.finish(j)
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
	case j := <-f.flusher.done:
		err = f.finishFlush(j)
	case j := <-f.merger.done:
		err = f.merger.finish(j)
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
	if f.flusher.running == nil && !f.purge.startsNextFlush() && (f.flusher.due(f.position) || f.delaysPurge()) {
		f.startFlush(false, nil)
	}
	if f.flusher.err == nil {
		f.merger.startDue()
	}
	return nil
}

// close stops the background jobs, and makes the indexes unavailable to queries.
func (f *follower) close() {
	m := f.m
	f.merger.stop()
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
	if f.flusher.running != nil {
		_ = f.finishFlush(<-f.flusher.done)
	}
	for len(f.merger.done) > 0 {
		_ = f.merger.finish(<-f.merger.done)
	}
	for _, r := range f.merger.uncommitted {
		r.built.Discard()
	}
	return nil
}
