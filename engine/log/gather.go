package log

import "time"

// A client that waits for each reply sends its next write just after a sync. If the next sync
// started at once, the clients would form two groups that take turns, and each write would wait for
// two syncs. On a slow disk, the syncer therefore gathers the clients that it has just released.
// Clients that do not return in time make it try less often.

const (
	// maxGatherWait limits the wait, which otherwise takes up to three quarters of the last sync.
	maxGatherWait = 5 * time.Millisecond
	// maxGatherBackoff is the most syncs that follow a futile wait without one.
	maxGatherBackoff = 64
)

// gathering is the syncer's expectation for its next sync.
type gathering struct {
	until  time.Time
	synced uint64 // another goroutine's sync voids the expectation
	// released clients were served by the last sync, and kept ones were already waiting for the next.
	released, kept int64
	skip, backoff  int // in syncs
}

// expect follows a sync, and precedes the calls of its waiters.
func (l *Log) expect(g *gathering) {
	took := time.Duration(l.lastSync.Load())
	if g.until = (time.Time{}); g.skip > 0 {
		g.skip--
	} else if took > maxInlineSync && l.Policy() == Always {
		g.until = time.Now().Add(min(took*3/4, maxGatherWait))
		g.synced = l.synced.Load()
		g.released, g.kept = l.waiters.clientsAround(g.synced)
	}
}

// gather waits until most of the released clients are waiting again, or until that is overdue.
func (l *Log) gather(g *gathering) {
	returned := func() int64 {
		_, waiting := l.waiters.clientsAround(g.synced)
		return waiting - g.kept
	}
	wait, enough := time.Until(g.until), g.released-g.released/8
	if wait <= 0 || enough == 0 || l.synced.Load() != g.synced || returned() >= enough {
		return
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for overdue := false; !overdue && returned() < enough; {
		select {
		case <-l.wakeSyncer:
		case <-timer.C:
			overdue = true
		case <-l.quit:
			return
		}
	}
	if time.Now().Before(g.until) { // a timer can be late by a millisecond
		g.backoff = 0
	} else {
		g.backoff = min(2*g.backoff+1, maxGatherBackoff)
		g.skip = g.backoff
	}
}

// clientsAround returns the number of clients that wait for offsets up to off, and after it.
func (w *waiters) clientsAround(off uint64) (upTo, after int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.list {
		if it := &w.list[i]; it.off <= off {
			upTo += int64(it.clients)
		} else {
			after += int64(it.clients)
		}
	}
	return upTo, after
}
