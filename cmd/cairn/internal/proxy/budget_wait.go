package proxy

import (
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// Requests grow in steps, so many of them could fill the budget and then wait for each other. Once
// large accounts hold an eighth of it, only one session at a time may therefore grow: the one that
// has the turn. It keeps the turn until its request is complete.

const (
	// These keep a slow client or node from holding the turn, without and with progress.
	turnTimeout, maxTurn = time.Second, 5 * time.Second
	memoryPoll           = 2 * time.Millisecond
	// deadlockPolls is how often a session must find that only waiting sessions hold much memory.
	deadlockPolls = 100
)

// await is like resize, but fails only if waiting cannot help.
func (a *account) await(size int64) bool {
	b, growth := a.budget, size-a.held
	switch {
	case size > smallAccount && growth > 0 && a.total.Load()+growth > b.unreserved():
		return false
	case growth <= 0 || !a.needsTurn(size):
		if a.resize(size) {
			return true
		}
	}
	return a.awaitTurn(size)
}

// needsTurn exempts small accounts, and a single value of moderate size, so that they do not queue
// behind slow uploads.
func (a *account) needsTurn(size int64) bool {
	b, growth := a.budget, size-a.held
	switch {
	case size <= maxIdleInput:
		return false
	case b.used.Load()+growth > b.forAdmission(): // the rest is for the session that has the turn
		return true
	case size <= smallAccount || a.held <= maxIdleInput && size <= b.limit/64:
		return b.waiting.Load() >= b.limit/3
	}
	return b.large.Load()+growth > b.limit/8
}

// reserve is like add, but waits.
func (a *account) reserve(n int) bool { return a.await(a.size + int64(n)) }

func (a *account) awaitTurn(size int64) bool {
	a.turnMu.Lock()
	defer a.turnMu.Unlock()
	b, total, large, began := a.budget, a.total.Load(), a.large.Load(), clock()
	b.waiting.Add(total)
	b.waitingLarge.Add(large)
	defer b.waiting.Add(-total)
	defer b.waitingLarge.Add(-large)
	if timer := a.turn.Swap(nil); timer == nil || !timer.Stop() {
		select {
		case b.turn <- struct{}{}:
			a.turnStart = clock()
		case <-a.ctx.Done():
			return false
		}
	}
	for stuck := 0; !a.resizeWithReserve(size, b.limit/32); {
		// Small accounts can also release enough for a moderate request.
		if stuck++; b.large.Load() > b.waitingLarge.Load() || stuck > deadlockPolls/2 && b.evict() || size <= b.limit/32 {
			stuck = min(stuck, deadlockPolls/2)
		}
		a.turnStart += memoryPoll // waiting for memory does not use up the turn
		// By then, the watchdog has disconnected the stalled clients.
		expired := clock()-max(began, time.Duration(b.granted.Load())) > 3*stallTimeout
		if stuck > deadlockPolls || expired || wake.Sleep(a.ctx, memoryPoll) != nil {
			<-b.turn
			return false
		}
	}
	b.granted.Store(int64(clock()))
	a.turn.Store(time.AfterFunc(min(turnTimeout, maxTurn-(clock()-a.turnStart)), func() { <-b.turn }))
	return true
}

// endTurn declares that the session's request needs no more memory.
func (u *usage) endTurn() {
	if timer := u.turn.Load(); timer != nil && u.turn.CompareAndSwap(timer, nil) && timer.Stop() {
		<-u.budget.turn
	}
}
