// Package purge erases deleted data from everything that a node stores, on request and on a
// schedule. The store, the search indexes and the backup erase their own copies; this package
// orders those steps (pass.go), and remembers their result (record.go).
//
// A request has an ID, which is a Unix time in milliseconds, and is the same on all nodes. IDs only
// grow, so a request includes all earlier ones, and nodes can pass it on in any order.
//
// Invariants:
//
//  1. A node completes a request only with a pass that began after the request arrived.
//  2. Some data, such as expired keys, can only be deleted through the log. A replica therefore
//     begins once its primary has announced that the log has those deletions. The announcement
//     follows them in the replication stream, and also informs a replica that was absent.
//  3. A full sync copies files that its source may not have purged, so it voids the result.
//  4. A pass continues an interrupted one only for the same request, and only if the log still has
//     the history that the earlier pass was erasing. The result then has the earlier pass's time.
package purge

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

// ID identifies a request. 0 is none.
type ID int64

// Time returns when the request was made.
func (id ID) Time() time.Time { return time.UnixMilli(int64(id)) }

// maxClockSkew limits how far an ID may be in the future. All later requests must exceed it.
const maxClockSkew = 366 * 24 * time.Hour

// ErrInvalidID means that an ID is not a plausible time.
var ErrInvalidID = errors.New("the ID must be the current Unix time in milliseconds")

// Store is the part of engine.Store that a Purger uses. The Purger does not pin the store, so these
// methods must be safe after Close.
type Store interface {
	Following() bool
	End() engine.Offset
	TermBefore(offset engine.Offset) string
	Reclaim(ctx context.Context, o engine.ReclaimOptions, progress func(engine.PurgeProgress)) (engine.Offset, error)
	PurgeTo(ctx context.Context, offset engine.Offset, progress func(engine.PurgeProgress)) (engine.PurgeResult, error)
}

// Host is the rest of the node.
type Host interface {
	// Store returns the current store.
	Store() Store
	// SlotsInTransit returns the slots whose data this primary stores without owning them.
	SlotsInTransit() []uint16
	// Migrating reports whether a slot is marked for a key-by-key migration, in either direction.
	Migrating(slot uint16) bool
	// Announce passes id to Purger.Announced on the streaming replicas, after the log so far.
	Announce(id ID)
	// Peers returns the addresses of a standalone node's connected primary and replicas.
	Peers() []string
	// ClearMemory discards the copies of keys and values that commands can read from memory.
	ClearMemory()
	// EndCursors closes the search cursors, whose rows may have been deleted since.
	EndCursors()
	// PurgeIndexes erases deleted documents from the search indexes.
	PurgeIndexes(ctx context.Context) error
	// RenewBackup returns once later backups need no object with data deleted before an offset.
	RenewBackup(ctx context.Context, purged engine.Offset) error
}

// Options configure a Purger.
type Options struct {
	Host Host
	// Interval returns the time between automatic purges, or 0 if there are none.
	Interval func() time.Duration
	// FS and Dir locate the data directory.
	FS     vfs.FS
	Dir    string
	Logger *slog.Logger
}

// Status is a snapshot of a Purger's state.
type Status struct {
	// Requested is the latest request. Reclaimed is the latest one whose deletions are in the
	// node's log, and Completed the latest one that the node has finished.
	Requested, Reclaimed, Completed ID
	// The last purge has erased the deletions before Offset, and began at Time. It may have been
	// automatic. Age counts from Time, or else from the node's first start.
	Offset engine.Offset
	Time   time.Time
	Age    time.Duration
	// Running is set while a pass is at work, or waits for its next attempt.
	Running bool
	engine.PurgeProgress
	// Failures counts the consecutive failed attempts, and Error describes the last one.
	Failures int
	Error    string
	// AbsentPeers lists the recent results of Host.Peers that are no longer connected.
	AbsentPeers []string
}

// A Purger runs the purges of a node, one at a time. It is safe for concurrent use.
type Purger struct {
	o       Options
	started time.Time
	// wakeWorker is notified of requests and announcements, and wakeKeeper of state to save.
	wakeWorker, wakeKeeper chan struct{}

	saveMu wake.Mutex // precedes mu
	saved  []byte

	// mu guards the following fields. It is never held during I/O, which includes logging.
	mu     sync.Mutex
	record record
	// reclaimed is the latest request whose deletions are in the log of reclaimedIn.
	reclaimed   ID
	reclaimedIn Store
	interrupt   context.CancelFunc // cancels the current attempt; called with mu held
	running     bool
	progress    engine.PurgeProgress
	failures    int
	lastError   string
	absentPeers []string
}

// New returns a Purger with the record that the node has saved. It does nothing until Run.
func New(o Options) *Purger {
	p := &Purger{
		o: o, started: time.Now(), interrupt: func() {},
		wakeWorker: make(chan struct{}, 1), wakeKeeper: make(chan struct{}, 1),
	}
	p.load()
	return p
}

// Run works until ctx is done.
func (p *Purger) Run(ctx context.Context) {
	var keeper sync.WaitGroup
	keeper.Go(func() { p.keep(ctx) })
	p.work(ctx)
	keeper.Wait()
	_ = p.save() // after a failure, the next start repeats the last purge
}

// Request durably records a request, and returns its ID. If id is 0, it chooses a new one. A
// request that is not newer than the latest has no effect.
func (p *Purger) Request(id ID) (ID, error) {
	if !id.plausible() {
		return 0, ErrInvalidID
	}
	p.mu.Lock()
	if id == 0 {
		id = max(ID(time.Now().UnixMilli()), p.record.Requested+1)
	}
	p.raise(id)
	p.mu.Unlock()
	return id, p.save()
}

func (id ID) plausible() bool {
	return id >= 0 && int64(id) <= time.Now().Add(maxClockSkew).UnixMilli()
}

// Learn records a request that another node has received, and reports whether it is new. It ignores
// one that automatic purges have since covered, so that new members need not repeat it. It does not
// block.
func (p *Purger) Learn(id ID) (isNew bool) {
	if !id.plausible() || p.superseded(id) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.raise(id)
}

func (p *Purger) superseded(id ID) bool {
	interval := p.o.Interval()
	return interval > 0 && time.Since(id.Time()) > interval
}

// raise makes id the latest request, unless it is not new. The caller holds mu.
func (p *Purger) raise(id ID) (isNew bool) {
	if id <= p.record.Requested {
		return false
	}
	p.record.Requested, p.failures, p.lastError = id, 0, ""
	p.interrupt()
	wake.Notify(p.wakeWorker)
	wake.Notify(p.wakeKeeper)
	return true
}

// Announced receives the primary's announcement on a replica. It does not block.
func (p *Purger) Announced(id ID) {
	if id.plausible() {
		p.Learn(id)
		p.noteReclaimed(p.o.Host.Store(), id)
	}
}

func (p *Purger) noteReclaimed(store Store, id ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if id > p.reclaimedOf(store) {
		p.reclaimed, p.reclaimedIn = id, store
		wake.Notify(p.wakeWorker)
		wake.Notify(p.wakeKeeper)
	}
}

// reclaimedOf returns the latest request whose deletions are in a store. The caller holds mu.
func (p *Purger) reclaimedOf(store Store) ID {
	if store != p.reclaimedIn { // the log may have been truncated
		return p.record.Completed
	}
	return max(p.reclaimed, p.record.Completed)
}

// Void must be called before a full sync installs another node's files, and after the old store has
// been closed. The node then repeats the latest request.
func (p *Purger) Void() {
	p.mu.Lock()
	r := &p.record
	p.interrupt()
	if r.Completed == r.Requested && p.superseded(r.Requested) {
		r.Requested = 0
	}
	r.Completed, r.Offset, r.Unfinished = 0, 0, goal{}
	p.mu.Unlock()
	_ = p.save() // keep retries, and logs a failure
	wake.Notify(p.wakeWorker)
}

// Status returns the current status. It does not wait for the disk.
func (p *Purger) Status() *Status {
	store := p.o.Host.Store()
	p.mu.Lock()
	defer p.mu.Unlock()
	r := &p.record
	return &Status{
		Requested: r.Requested, Reclaimed: p.reclaimedOf(store), Completed: r.Completed,
		Offset: r.Offset, Time: r.Time, Age: max(0, time.Since(r.cleanAt())),
		Running: p.running || r.Requested > r.Completed, PurgeProgress: p.progress,
		Failures: p.failures, Error: p.lastError, AbsentPeers: p.absentPeers,
	}
}

// sleep waits for d or a notification. It returns false if ctx is done.
func sleep(ctx context.Context, d time.Duration, notified <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-notified:
	case <-timer.C:
	}
	return ctx.Err() == nil
}
