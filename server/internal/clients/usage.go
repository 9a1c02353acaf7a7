package clients

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/server/internal/stats"
)

// clientTotals are running totals over all connections, so that INFO does not iterate over them. A
// connection updates them only when one of its values changes, so a steady sequence of requests and
// replies causes no updates.
type clientTotals struct {
	bytes, blocked atomic.Int64
	maxIn, maxOut  recentPeak
}

// Usage summarizes the connections.
type Usage struct {
	Total         int64 // bytes in buffers and queues
	MaxIn, MaxOut int64 // the largest buffers of the last one or two peakWindows
	Blocked       int64 // number of blocked connections
}

// Usage returns the totals over all connections in constant time.
func (r *Registry) Usage() Usage {
	t := &r.totals
	return Usage{Total: t.bytes.Load(), MaxIn: t.maxIn.load(), MaxOut: t.maxOut.load(), Blocked: t.blocked.Load()}
}

// SetBuffers records the used and the free bytes of the request buffer, and the bytes of pending
// replies.
func (c *Client) SetBuffers(query, free, out int64) {
	if query == c.QueryBuf.Load() && free == c.QueryFree.Load() && out == c.OutBuf.Load() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.QueryBuf.Store(query)
	c.QueryFree.Store(free)
	c.OutBuf.Store(out)
	c.account()
}

// account updates the totals with c's current values. The caller must hold c.mu.
func (c *Client) account() {
	if c.totals == nil {
		return
	}
	in, out := c.QueryBuf.Load()+c.QueryFree.Load(), c.OutBuf.Load()
	if bytes := in + out + int64(c.info.MultiBytes+c.info.FieldBytes); bytes != c.accounted {
		c.totals.bytes.Add(bytes - c.accounted)
		c.accounted = bytes
	}
	c.totals.maxIn.current.Raise(uint64(in))
	c.totals.maxOut.current.Raise(uint64(out))
}

// add includes a connection that no other goroutine can reach yet.
func (t *clientTotals) add(c *Client) { c.totals, c.Blocked.count = t, &t.blocked }

// remove excludes a connection. Later changes to it do not affect the totals.
func (t *clientTotals) remove(c *Client) {
	if c.Blocked.state.Swap(stateRemoved) == stateBlocked {
		t.blocked.Add(-1)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	t.bytes.Add(-c.accounted)
	c.totals, c.accounted = nil, 0
}

// BlockedFlag is an atomic boolean that keeps the count of blocked connections up to date.
type BlockedFlag struct {
	state atomic.Int32
	count *atomic.Int64 // nil if the connection was never registered
}

const (
	stateRunning = iota
	stateBlocked
	stateRemoved
)

// Load reports whether the connection is blocked.
func (f *BlockedFlag) Load() bool { return f.state.Load() == stateBlocked }

// Store sets whether the connection is blocked.
func (f *BlockedFlag) Store(blocked bool) {
	from, to, delta := int32(stateBlocked), int32(stateRunning), int64(-1)
	if blocked {
		from, to, delta = to, from, 1
	}
	if f.state.CompareAndSwap(from, to) && f.count != nil {
		f.count.Add(delta)
	}
}

// peakWindow is half of the 8 seconds that Redis's client_recent_max_* fields cover.
const peakWindow = 4 * time.Second

// recentPeak is the maximum over the current and the previous window.
type recentPeak struct{ current, previous stats.Peak }

func (p *recentPeak) load() int64 { return int64(max(p.current.Load(), p.previous.Load())) }

func (p *recentPeak) rotate() {
	p.previous.Store(p.current.Load())
	p.current.Store(0)
}

// rotatePeaks starts a new window. Buffers that stay large without changing must also be counted in
// the new window.
func (r *Registry) rotatePeaks() {
	r.totals.maxIn.rotate()
	r.totals.maxOut.rotate()
	for _, c := range r.snapshot() {
		c.mu.Lock()
		c.account()
		c.mu.Unlock()
	}
}

// AgePeaks expires the peaks that Usage reports, until ctx is canceled.
func (r *Registry) AgePeaks(ctx context.Context) {
	tick := time.NewTicker(peakWindow)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			r.rotatePeaks()
		case <-ctx.Done():
			return
		}
	}
}
