package compaction

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"golang.org/x/sys/cpu"

	"github.com/cairndb/cairn/engine/internal/timeslice"
	"github.com/cairndb/cairn/engine/wake"
)

// One compaction of L0 pushes every level below it over its target size. In a large store, the
// resulting cascade of compactions rewrites gigabytes. At full speed it would take CPU time and
// disk bandwidth from clients, although the next cascade may be 15 minutes away. While the store
// serves requests, the compaction debt is therefore spread over the time that the current writes
// need to fill L0.

const (
	// minShare is the fraction of the concurrency limit that compactions may always use.
	minShare = 0.1
	// flushSlowdown divides minShare during a flush. Flushes are not paced.
	flushSlowdown = 2
	// maxPacedWork limits the amount of work time from which one pause is computed. If more time
	// has passed between two calls, the compaction is assumed to have been waiting, for example for
	// a sync.
	maxPacedWork = 4 * timeslice.Short
	// minSpeed is the lowest speed that a compaction is assumed to have, in bytes per second. A
	// compaction that drops most of its input, or leaves the values in blob files, reduces the
	// compaction debt by more than it writes.
	minSpeed = 16 << 20
)

// Load is the state of the store that determines the pace. The zero value disables pacing.
type Load struct {
	// Paused prevents compactions from starting.
	Paused bool
	// Activity changes whenever the store serves a request or commits.
	Activity uint64
	// Debt is Pebble's estimate of the bytes that compactions have yet to write.
	Debt uint64
	// Depth is the number of sublevels in L0. Pacing ends at MaxDepth.
	Depth, MaxDepth int
	// Growth is the number of sublevels that the recent writes add per second.
	Growth float64
	// Flushing is set while a memtable is being flushed.
	Flushing bool
	// Reclaiming is set while disk space is low, a sweep is due, or blob files need a rewrite.
	Reclaiming bool
}

// Share returns how many compactions should be working on average, if each writes speed bytes per
// second of work. limit is the maximum number of concurrent compactions. A result equal to limit
// means full speed.
func (l Load) Share(speed float64, limit int) float64 {
	if l.Depth >= l.MaxDepth || l.Reclaiming {
		return float64(limit)
	}
	floor := minShare * float64(limit)
	if l.Flushing {
		floor /= flushSlowdown
	}
	workSeconds := float64(l.Debt) / max(speed, minSpeed)
	secondsLeft := float64(l.MaxDepth-l.Depth) / l.Growth // infinite without writes
	// Compact more slowly while L0 is shallow. It can absorb a burst of writes, which will probably
	// end before L0 reaches MaxDepth.
	fill := float64(l.Depth) / float64(l.MaxDepth)
	return min(max(workSeconds/secondsLeft*fill*fill, floor), float64(limit))
}

// Activity detects requests. Only the first request after a call of Count writes to it. All others
// load a flag that has its own cache line, and so stays in the cache of every core. The zero value
// is ready for use.
type Activity struct {
	_     cpu.CacheLinePad
	seen  atomic.Bool
	_     cpu.CacheLinePad
	count atomic.Uint64
}

// Record notes a request.
func (a *Activity) Record() {
	if !a.seen.Load() {
		a.seen.Store(true)
	}
}

// Count returns a number that has grown if there was a request since the last call.
func (a *Activity) Count() uint64 {
	if a.seen.Load() {
		a.count.Add(1) // first, so that a concurrent call does not return the old number
		a.seen.Store(false)
	}
	return a.count.Load()
}

// grant is the pebble.CompactionGrantHandle of one compaction.
type grant struct {
	scheduler *Scheduler
	since     time.Time     // start of the current time slice
	workTime  time.Duration // work time in earlier time slices
	activity  uint64        // Load.Activity at the end of the previous time slice
}

// Started implements pebble.CompactionGrantHandle, as do the next three methods.
func (g *grant) Started() { g.since = time.Now() }

// MeasureCPU does nothing.
func (*grant) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats pauses the compaction at the end of a time slice, if the store has been active
// since the previous one. Pebble calls it every 128 keys, without holding a lock.
func (g *grant) CumulativeStats(stats pebble.CompactionGrantHandleStats) {
	slice := time.Since(g.since)
	if slice < 2*timeslice.Short {
		return
	}
	c := g.scheduler
	g.workTime += slice
	speed := float64(stats.CumWriteBytes) / g.workTime.Seconds()
	c.speed.Store(math.Float64bits(speed))
	time.Sleep(g.idleTime(slice, speed))
	g.since = time.Now()
}

// idleTime returns how long to pause after a time slice.
func (g *grant) idleTime(slice time.Duration, speed float64) time.Duration {
	c := g.scheduler
	load := c.load()
	if load.Activity == g.activity {
		return 0
	}
	g.activity = load.Activity
	idle := max(float64(max(c.count(), 1))/load.Share(speed, c.limit)-1, 0)
	return time.Duration(idle * float64(min(slice, maxPacedWork)))
}

// Done releases the compaction's permit.
func (g *grant) Done() {
	g.scheduler.release()
	wake.Notify(g.scheduler.changed)
}

// NewPacer returns a function that paces its caller like a compaction. It is for work that Pebble
// does not report, such as a blob file rewrite. Together, all pacers use one Load.Share.
func (c *Scheduler) NewPacer() func() {
	g := &grant{scheduler: c, since: time.Now(), activity: c.load().Activity}
	return func() {
		slice := time.Since(g.since)
		if slice < timeslice.Short {
			return
		}
		if idle := g.idleTime(slice, 0); idle > 0 {
			time.Sleep(time.Until(c.nextTurn(idle)))
		}
		g.since = time.Now()
	}
}

// nextTurn reserves a time slice that starts an idle time after the last reserved one.
func (c *Scheduler) nextTurn(idle time.Duration) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	start := time.Now().Add(max(time.Until(c.turnsEnd), 0) + idle)
	c.turnsEnd = start.Add(timeslice.Short)
	return start
}
