// Package compaction schedules Pebble's compactions, and paces them while the store serves clients.
package compaction

import (
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/wake"
)

// Scheduler is a pebble.CompactionScheduler. It paces the running compactions (pacing.go), and
// allows only as many of the concurrent compactions that Pebble requests as the pace needs. It
// checks when a compaction or flush ends, and polls only while a compaction is waiting.
//
// Pebble's locks are ordered before mu, and are not held when Pebble calls Done or Unregister.
// Requesting a compaction from Pebble takes those locks, so only run does that.
type Scheduler struct {
	db      pebble.DBForCompaction
	load    func() Load
	limit   int // maximum number of concurrent compactions
	changed chan struct{}
	stop    chan struct{}
	stopped chan struct{}
	// speed is the speed of a recent compaction in bytes per second, stored as the bits of a
	// float64.
	speed atomic.Uint64

	mu      sync.Mutex
	running int
	waiting bool // a compaction was denied and is waiting
	closed  bool
	// activity is the last Load.Activity that share has seen, at activeAt.
	activity uint64
	activeAt time.Time
	turnsEnd time.Time // see nextTurn
}

// grantInterval is how often the scheduler checks whether a waiting compaction may run.
const grantInterval = 100 * time.Millisecond

// NewScheduler returns a Scheduler for one Pebble instance that runs at most limit compactions at a
// time. Each compaction calls load about once a millisecond. load is also called under Pebble's
// locks and the scheduler's own, so it must not block.
func NewScheduler(limit int, load func() Load) *Scheduler {
	return &Scheduler{
		limit: limit, load: load,
		changed: make(chan struct{}, 1), stop: make(chan struct{}), stopped: make(chan struct{}),
	}
}

// Register implements pebble.CompactionScheduler.
func (c *Scheduler) Register(_ int, db pebble.DBForCompaction) {
	c.db = db
	go c.run()
}

// Unregister implements pebble.CompactionScheduler. The scheduler makes no calls to Pebble after it
// returns.
func (c *Scheduler) Unregister() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	close(c.stop)
	<-c.stopped
}

// TrySchedule implements pebble.CompactionScheduler.
func (c *Scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	if c.tryAcquire() {
		return true, &grant{scheduler: c}
	}
	c.mu.Lock()
	c.waiting = true
	c.mu.Unlock()
	wake.Notify(c.changed)
	return false, nil
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler. Pebble calls it after a
// flush.
func (c *Scheduler) UpdateGetAllowedWithoutPermission() { wake.Notify(c.changed) }

// tryAcquire takes a permit for one compaction, and reports whether one was available.
func (c *Scheduler) tryAcquire() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.running >= c.db.GetAllowedWithoutPermission() {
		return false
	}
	if c.load().Paused || c.running > 0 && !c.needsAnother() {
		c.waiting = true // the load may change
		return false
	}
	c.running++
	return true
}

// needsAnother reports whether another compaction is needed to keep up the pace. Starting one that
// is not needed would be wasteful: while a running compaction occupies the base level, Pebble can
// only pick an intra-L0 compaction, which does not reduce the compaction debt.
func (c *Scheduler) needsAnother() bool {
	share, serving := c.share()
	return !serving || share > float64(c.running)
}

// Pacing reports whether compactions are currently slowed down for the sake of clients.
func (c *Scheduler) Pacing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	share, serving := c.share()
	return serving && share < float64(c.limit)
}

// share returns the current Load.Share, and whether the store has been active recently. mu must be
// held.
func (c *Scheduler) share() (share float64, serving bool) {
	load := c.load()
	if load.Activity != c.activity {
		c.activity, c.activeAt = load.Activity, time.Now()
	}
	return load.Share(math.Float64frombits(c.speed.Load()), c.limit), time.Since(c.activeAt) < grantInterval
}

// count returns the number of running compactions.
func (c *Scheduler) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running
}

func (c *Scheduler) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running--
}

func (c *Scheduler) run() {
	defer close(c.stopped)
	for {
		var later <-chan time.Time
		c.mu.Lock()
		if c.waiting {
			later = time.After(grantInterval)
		}
		c.mu.Unlock()
		select {
		case <-c.changed:
		case <-later:
		case <-c.stop:
			return
		}
		c.startWaiting()
	}
}

// startWaiting starts as many waiting compactions as are allowed.
func (c *Scheduler) startWaiting() {
	for c.tryAcquire() {
		c.mu.Lock()
		c.waiting = false // a denial after this point triggers another check
		c.mu.Unlock()
		if waiting, _ := c.db.GetWaitingCompaction(); !waiting || !c.schedule() {
			c.release()
			return
		}
	}
}

// schedule starts the waiting compaction, and reports whether there was one.
//
// Pebble keeps its pick of a manual compaction whose context is canceled while it waits, and then
// panics when it cannot find the request. By then it has only dropped the pick, and deferred calls
// release its locks, so the next attempt picks another compaction.
func (c *Scheduler) schedule() bool {
	defer func() {
		if p := recover(); p != nil {
			if !strings.HasPrefix(fmt.Sprint(p), "did not find manual compaction") {
				panic(p)
			}
			wake.Notify(c.changed)
		}
	}()
	return c.db.Schedule(&grant{scheduler: c})
}
