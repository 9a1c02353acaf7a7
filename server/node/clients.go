package node

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/gate"
)

// Clients is the registry of connections. The zero value is ready for use.
type Clients struct {
	mu     sync.RWMutex
	byID   map[uint64]*Client
	lastID uint64
	totals clientTotals

	pause   pause
	stopsAt atomic.Int64 // a steadyTime, 0 when the node goes on: see PauseForStop
}

// Add registers c under a fresh ID.
func (r *Clients) Add(c *Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byID == nil {
		r.byID = make(map[uint64]*Client)
	}
	r.lastID++
	c.ID = r.lastID
	r.totals.add(c)
	r.byID[c.ID] = c
}

// Remove forgets c.
func (r *Clients) Remove(c *Client) {
	r.totals.remove(c)
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.byID, c.ID)
	r.EndCut(c.ID)
}

// Each calls fn for the connections in the order of their IDs until it returns false. fn may add
// and remove some.
func (r *Clients) Each(fn func(*Client) bool) {
	for _, s := range r.Sorted() {
		if !fn(s) {
			return
		}
	}
}

// Sorted returns the connections in the order of their IDs.
func (r *Clients) Sorted() []*Client {
	all := r.snapshot()
	slices.SortFunc(all, func(a, b *Client) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// snapshot returns the connections in no particular order.
func (r *Clients) snapshot() []*Client {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.AppendSeq(make([]*Client, 0, len(r.byID)), maps.Values(r.byID))
}

// Get finds a connection by its ID.
func (r *Clients) Get(id uint64) (*Client, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	s, ok := r.byID[id]
	return s, ok
}

// Len is the number of connections.
func (r *Clients) Len() int {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return len(r.byID)
}

// pause is why clients are held back: CLIENT PAUSE, a hand-over, the node's end, or cuts (see
// cut.go). None of them ends another. The latest end is kept in an atomic so that a node that is
// not paused pays one load a command. Times are steady: a clock that is set neither lets clients go
// early nor holds them for longer.
type pause struct {
	until     atomic.Int64 // a steadyTime, 0 when not paused
	writeOnly atomic.Bool
	mu        sync.Mutex
	command   pauseBy
	handOver  pauseBy
	stop      pauseBy
	cuts      map[uint64]*Cut // by their sessions
	gate      *gate.Gate      // where clients wait, nil before one has to
}

// pauseBy is one reason to hold clients back.
type pauseBy struct {
	until     steadyTime
	writeOnly bool
}

func (b pauseBy) allows(now steadyTime) bool { return b.until <= now || b.writeOnly }

// steadyTime is the time since the process started, in nanoseconds.
type steadyTime int64

var processStart = time.Now()

func steadily(t time.Time) steadyTime { return steadyTime(t.Sub(processStart)) }

func (t steadyTime) time() time.Time { return processStart.Add(time.Duration(t)) }

// Pause suspends all commands, or only writes, until the given time. A pause that is in force is
// never shortened, nor weakened from all commands to writes.
func (r *Clients) Pause(until time.Time, writeOnly bool) {
	r.pause.begin(&r.pause.command, until, writeOnly)
}

// Unpause ends Pause and wakes the paused clients.
func (r *Clients) Unpause() { r.pause.end(&r.pause.command) }

// PauseForHandOver is Pause for a hand-over, which LetGo ends.
func (r *Clients) PauseForHandOver(until time.Time, writeOnly bool) {
	r.pause.begin(&r.pause.handOver, until, writeOnly)
}

// LetGo ends PauseForHandOver.
func (r *Clients) LetGo() { r.pause.end(&r.pause.handOver) }

// PauseForStop holds writes back for a node that is about to stop, which waits until the given time
// at most. Only GoOn lets the writes go.
func (r *Clients) PauseForStop(until time.Time) {
	r.stopsAt.Store(int64(steadily(until)))
	r.pause.begin(&r.pause.stop, time.Now().Add(unlimited), true)
}

// GoOn ends PauseForStop.
func (r *Clients) GoOn() {
	r.stopsAt.Store(0)
	r.pause.end(&r.pause.stop)
}

// StopsIn is how long the node may still wait before it stops; false if it does not.
func (r *Clients) StopsIn() (left time.Duration, stops bool) {
	at := steadyTime(r.stopsAt.Load())
	return max(0, time.Until(at.time())), at != 0
}

func (p *pause) begin(by *pauseBy, until time.Time, writeOnly bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	writeOnly = writeOnly && by.allows(steadily(time.Now()))
	*by = pauseBy{max(by.until, steadily(until)), writeOnly}
	p.combine()
}

func (p *pause) end(by *pauseBy) {
	p.mu.Lock()
	defer p.mu.Unlock()
	*by = pauseBy{}
	p.ended()
}

// ended lets the clients go that no other reason holds back. The caller holds mu.
func (p *pause) ended() {
	p.combine()
	if p.gate != nil { // clients that are still paused wait again
		p.gate.Open()
		p.gate = nil
	}
}

// combine makes all reasons one. The caller holds mu.
func (p *pause) combine() {
	now := steadily(time.Now())
	until := max(p.command.until, p.handOver.until, p.stop.until)
	for _, c := range p.cuts {
		until = max(until, c.until)
	}
	// A stop and cuts hold back writes only.
	p.writeOnly.Store(p.command.allows(now) && p.handOver.allows(now))
	p.until.Store(int64(until))
}

// Paused reports whether clients' commands have to wait, or only those that write.
func (r *Clients) Paused() (paused, writeOnly bool) {
	at := r.pause.until.Load()
	if at == 0 {
		return false, false
	}
	if steadyTime(at) <= steadily(time.Now()) {
		r.pause.until.CompareAndSwap(at, 0) // it has run out
		return false, false
	}
	return true, r.pause.writeOnly.Load()
}

// PausedUntil is when the pause that is in force ends by itself; a time in the past when there is
// none.
func (r *Clients) PausedUntil() time.Time { return steadyTime(r.pause.until.Load()).time() }

// Resumed is closed when it is worth looking again whether the pause that is in force has ended;
// nil if its time is over.
func (r *Clients) Resumed() <-chan struct{} {
	p := &r.pause
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gate != nil {
		if wait := p.gate.Wait(); wait != nil {
			return wait
		}
	}
	p.gate = gate.Shut(time.Until(r.PausedUntil()))
	return p.gate.Wait()
}
