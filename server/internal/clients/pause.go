package clients

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/gate"
)

// Pauses tracks the independent reasons for pausing clients: CLIENT PAUSE, a planned failover,
// shutdown, and backup cuts (see cut.go). Ending one does not end the others. The latest deadline
// is kept in an atomic, so that an unpaused node pays one load per command. Deadlines are
// monotonic, so a change of the wall clock neither shortens nor extends a pause.
type Pauses struct {
	epoch     time.Time    // the origin of monotimes; immutable
	stopsAt   atomic.Int64 // a monotime; 0 unless stopping (see PauseForStop)
	until     atomic.Int64 // a monotime; 0 if not paused
	writeOnly atomic.Bool

	mu       sync.Mutex
	command  pauseBy
	failover pauseBy
	stop     pauseBy
	cuts     map[uint64]*Cut // by client ID
	gate     *gate.Gate      // paused clients wait here; nil until one does
}

// pauseBy is the state of one reason for pausing clients.
type pauseBy struct {
	until     monotime
	writeOnly bool
}

func (b pauseBy) allows(now monotime) bool { return b.until <= now || b.writeOnly }

// monotime is the time since Pauses.epoch, in nanoseconds.
type monotime int64

// Unlimited is the length of a pause that lasts until it is ended explicitly.
const Unlimited = 365 * 24 * time.Hour

func (p *Pauses) monotime(t time.Time) monotime { return monotime(t.Sub(p.epoch)) }

func (p *Pauses) time(t monotime) time.Time { return p.epoch.Add(time.Duration(t)) }

// Pause suspends all commands, or only writes, until the given time. An active pause is never
// shortened, nor weakened from all commands to writes.
func (p *Pauses) Pause(until time.Time, writeOnly bool) {
	p.begin(&p.command, until, writeOnly)
}

// Unpause ends Pause and wakes the paused clients.
func (p *Pauses) Unpause() { p.end(&p.command) }

// PauseForFailover is like Pause, for a planned failover. EndFailoverPause ends it.
func (p *Pauses) PauseForFailover(until time.Time, writeOnly bool) {
	p.begin(&p.failover, until, writeOnly)
}

// EndFailoverPause ends PauseForFailover.
func (p *Pauses) EndFailoverPause() { p.end(&p.failover) }

// PauseForStop pauses writes on a node that is shutting down and will wait no later than until.
// Only EndStopPause resumes the writes.
func (p *Pauses) PauseForStop(until time.Time) {
	p.stopsAt.Store(int64(p.monotime(until)))
	p.begin(&p.stop, time.Now().Add(Unlimited), true)
}

// EndStopPause ends PauseForStop.
func (p *Pauses) EndStopPause() {
	p.stopsAt.Store(0)
	p.end(&p.stop)
}

// StopsIn returns how much longer the node may wait before it stops. stops is false if the node is
// not shutting down.
func (p *Pauses) StopsIn() (left time.Duration, stops bool) {
	at := monotime(p.stopsAt.Load())
	return max(0, time.Until(p.time(at))), at != 0
}

func (p *Pauses) begin(by *pauseBy, until time.Time, writeOnly bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	writeOnly = writeOnly && by.allows(p.monotime(time.Now()))
	*by = pauseBy{max(by.until, p.monotime(until)), writeOnly}
	p.combine()
}

func (p *Pauses) end(by *pauseBy) {
	p.mu.Lock()
	defer p.mu.Unlock()
	*by = pauseBy{}
	p.ended()
}

// ended resumes the clients that are not paused for another reason. The caller must hold mu.
func (p *Pauses) ended() {
	p.combine()
	if p.gate != nil { // clients that are still paused wait again
		p.gate.Open()
		p.gate = nil
	}
}

// combine merges all reasons into one deadline and mode. The caller must hold mu.
func (p *Pauses) combine() {
	now := p.monotime(time.Now())
	until := max(p.command.until, p.failover.until, p.stop.until)
	for _, c := range p.cuts {
		until = max(until, c.until)
	}
	// Shutdown and cuts pause only writes.
	p.writeOnly.Store(p.command.allows(now) && p.failover.allows(now))
	p.until.Store(int64(until))
}

// Paused reports whether clients are paused, and whether the pause applies only to writes.
func (p *Pauses) Paused() (paused, writeOnly bool) {
	at := p.until.Load()
	if at == 0 {
		return false, false
	}
	if monotime(at) <= p.monotime(time.Now()) {
		p.until.CompareAndSwap(at, 0) // the pause has expired
		return false, false
	}
	return true, p.writeOnly.Load()
}

// PausedUntil returns when the active pause expires, or a time in the past if there is none.
func (p *Pauses) PausedUntil() time.Time { return p.time(monotime(p.until.Load())) }

// Resumed returns a channel that is closed when the active pause may have ended, or nil if it has
// expired.
func (p *Pauses) Resumed() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gate != nil {
		if wait := p.gate.Wait(); wait != nil {
			return wait
		}
	}
	p.gate = gate.NewClosed(time.Until(p.PausedUntil()))
	return p.gate.Wait()
}
