// Package heal decides what a node does about faults of its disk. The engine detects them, package
// cluster performs a handover, and package replication fetches and compares copies.
//
// A Healer runs three goroutines, so that a hung disk or a long pass cannot delay a decision:
//
//   - The monitor (monitor.go) publishes the node's health, and starts the handover or repair that
//     the policy (policy.go) calls for.
//   - The scrubber (scrub.go) verifies the node's files, and compares its replicas (compare.go).
//   - The saver (record.go) writes what must survive a restart.
package heal

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication"
	"github.com/cairndb/cairn/server/config"
)

// Store is the part of engine.Store that a Healer uses. The Healer does not pin the store, so these
// methods must be safe after Close.
type Store interface {
	Health() engine.Health
	Following() bool
	DiskStall() time.Duration
	ProbeDisk(ctx context.Context) error
	ScrubFiles(after string) ([]engine.ScrubFile, error)
	Scrub(ctx context.Context, name string, pace func(ctx context.Context, bytes int) error) error
	RewriteVersion() error
	CopySize(slots []uint16) (bytes, total int64)
}

// Replication is the part of replication.Manager that a Healer uses.
type Replication interface {
	Status() replication.Status
	ReplicasStranded() bool
	Repair(ctx context.Context, progress func(done, total int64)) error
	RepairWhileStreaming(ctx context.Context, progress func(done, total int64)) error
	Compare(ctx context.Context, o replication.CompareOptions) ([]replication.Comparison, error)
}

// Shard is a cluster node's view of its shard.
type Shard interface {
	SetStorage(s cluster.Storage)
	HandOverForStorage(ctx context.Context) (to *cluster.Node, err error)
	// Save rewrites nodes.conf.
	Save() error
	// Members returns this node and the other members, including those that are down.
	Members() (self *cluster.Node, others []*cluster.Node)
	// Owns reports whether a slot belongs to the shard.
	Owns(slot uint16) bool
	// Moving reports whether a slot is being migrated to or from the shard.
	Moving(slot uint16) bool
}

// Options configure a Healer.
type Options struct {
	Config *config.Config
	// Store returns the current store.
	Store       func() Store
	Replication Replication
	// Shard is nil on a standalone node, which only reports faults.
	Shard Shard
	// FS holds the data directory.
	FS     vfs.FS
	Logger *slog.Logger
}

// A Healer scrubs a node's data, and responds to the faults of its disk.
type Healer struct {
	o             Options
	backupBlocked atomic.Pointer[func() bool] // see AttachBackup

	wakeMonitor, wakeScrubber, wakeSaver chan struct{}

	// mu guards the following fields. It is never held during I/O, which includes logging.
	mu     sync.Mutex
	record record
	// pass is the scrub that is running or about to run, or nil.
	pass     *pass
	scrubbed Progress
	// interrupt cancels the scrubber's current work.
	interrupt context.CancelFunc
	// requested is the number of attempts that remain for a repair that an operator has requested.
	requested int
	recovery  Recovery
	counters  Counters
}

// New returns a Healer with the record that the node has saved. It does nothing until Run.
func New(o Options) *Healer {
	h := &Healer{
		o: o, interrupt: func() {}, recovery: Recovery{State: StateNone},
		wakeMonitor: make(chan struct{}, 1), wakeScrubber: make(chan struct{}, 1), wakeSaver: make(chan struct{}, 1),
	}
	h.load()
	if h.record.Position != nil && o.Config.ScrubInterval() > 0 {
		h.pass = h.scheduledPass()
	}
	return h
}

// Run works until ctx is done.
func (h *Healer) Run(ctx context.Context) {
	saving, stopSaving := context.WithCancel(context.WithoutCancel(ctx))
	var saver, workers sync.WaitGroup
	saver.Go(func() { h.runSaver(saving) })
	workers.Go(func() { h.runScrubber(ctx) })
	workers.Go(func() { (&monitor{h: h}).run(ctx) })
	workers.Wait()
	stopSaving()
	saver.Wait()
}

// locked calls fn with h.mu held.
func (h *Healer) locked(fn func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	fn()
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

// recent reports whether t is less than d ago. A time that is further than d in the future was
// taken from a wrong clock, and must not postpone anything.
func recent(t time.Time, d time.Duration) bool { return time.Since(t).Abs() < d }
