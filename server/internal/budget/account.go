package budget

import (
	"errors"
	"sync/atomic"
	"time"
)

// ErrExhausted is the error of a charge for which there is no memory.
var ErrExhausted = errors.New("budget: not enough memory")

// Account is one connection's share of a Budget. Only its owner may use it, except for Reserved.
//
// The reservation grows in two ways. Reserve claims memory ahead of a request, and may wait. Charge
// claims it while a command runs under locks, so it fails instead of waiting; the command is then
// rolled back, and runs again after Reserve. The reservation shrinks only in Hold, which the owner
// calls once the command's writes are committed.
type Account struct {
	b        *Budget
	reserved atomic.Int64

	inUse       int64
	pinned      int64 // see Reserve
	mode        Mode
	neededBytes int64 // the total at which a charge failed, or 0
	task        *Task // the running request, if it has its own account

	// Guarded by Budget.mu.
	wanted  int64
	granted chan struct{} // non-nil while the account is in the queue
}

// Mode determines how an account responds to charges.
type Mode uint8

const (
	// Unmetered accepts all charges, for replies that must not be incomplete.
	Unmetered Mode = iota
	// Retryable is for a command that can be rolled back and run again.
	Retryable
	// Final is for a command that cannot be run again. It may overdraw the pool by half.
	Final
)

// Open attaches the account to a budget.
func (a *Account) Open(b *Budget) { a.b = b }

// Budget returns the budget that was passed to Open, or nil.
func (a *Account) Budget() *Budget { return a.b }

// Close releases the account's memory and ends its wait.
func (a *Account) Close() {
	if a.task != nil {
		a.task.abandon()
	}
	a.Finish()
	a.Hold(0)
}

// Reserved returns the size of the reservation. Any goroutine may call it.
func (a *Account) Reserved() int64 { return a.reserved.Load() }

func (a *Account) inLane() bool { return a.b.lane.Load() == a }

// BlocksOthers reports whether this account holds the lane while other accounts wait for it.
func (a *Account) BlocksOthers() bool { return a.Reserved() > 0 && a.b.Waiting() > 0 && a.inLane() }

// Reserve raises the reservation to total bytes, at most Budget.Largest, and keeps it there until
// Finish. If that is not possible yet, it returns a channel that is closed when the caller should
// try again.
func (a *Account) Reserve(total int64) (wait <-chan struct{}) {
	if total <= min(a.pinned, a.Reserved()) {
		return nil
	}
	b := a.b
	b.mu.Lock()
	defer b.mu.Unlock()
	a.pinned = min(max(a.pinned, total), b.Largest())
	if b.grantLocked(a, a.pinned) {
		b.cancelLocked(a)
		return nil
	}
	if a.wanted = a.pinned; a.granted == nil {
		a.granted = make(chan struct{})
		b.queue = append(b.queue, a)
		if b.waiting.Add(1) == 1 {
			b.laneSince = time.Now()
		}
		b.Waits.Add(1)
	}
	return a.granted
}

func (a *Account) wakeLocked() {
	close(a.granted)
	a.granted = nil
}

// Pinned reports whether Reserve has been called without a subsequent Finish.
func (a *Account) Pinned() bool { return a.pinned > 0 }

// Finish ends the effect of Reserve. The memory is released by the next Hold.
func (a *Account) Finish() {
	if a.pinned > 0 {
		a.finish()
	}
}

func (a *Account) finish() {
	a.pinned = 0
	a.b.mu.Lock()
	defer a.b.mu.Unlock()
	a.b.cancelLocked(a)
}

// Hold declares how many bytes the connection retains between commands, and releases the rest of
// the reservation. The memory is already allocated, so it is counted even if the pool is full.
func (a *Account) Hold(bytes int64) {
	if a.inUse = bytes; bytes == a.Reserved() {
		return
	}
	a.b.mu.Lock()
	defer a.b.mu.Unlock()
	a.b.setLocked(a, max(bytes, min(a.pinned, a.Reserved())))
}

// TryRetain adds bytes to the memory that the connection retains, if they are available now. It may
// be called while a command runs.
func (a *Account) TryRetain(bytes int64) bool {
	b := a.b
	b.mu.Lock()
	defer b.mu.Unlock()
	// The unused part of the reservation is left to the current request, as far as possible.
	if !b.grantLocked(a, max(a.inUse+bytes, min(a.Reserved()+bytes, b.Largest()))) {
		return false
	}
	a.inUse += bytes
	return true
}

// LeaveLane moves the reservation to the pool, even if that overdraws it. It is for memory that the
// connection may keep indefinitely, which would stall the queue.
func (a *Account) LeaveLane() {
	if a.Reserved() == 0 || !a.inLane() {
		return
	}
	a.b.mu.Lock()
	defer a.b.mu.Unlock()
	a.b.lane.Store(nil)
	a.b.shared.Add(a.Reserved())
	a.b.admitLocked()
}

// Begin starts metering a command, or changes its mode.
func (a *Account) Begin(mode Mode) { a.mode = mode }

// End stops metering. If a charge has failed, it returns the reservation that would have covered
// it, and the command's mode.
func (a *Account) End() (neededBytes int64, mode Mode) {
	neededBytes, mode = a.neededBytes, a.mode
	a.neededBytes, a.mode = 0, Unmetered
	return neededBytes, mode
}

// TryCharge implements engine.Meter.
func (a *Account) TryCharge(bytes int) bool {
	total := a.inUse + int64(bytes)
	if a.neededBytes > 0 || total > a.Reserved()+Small && a.mode != Unmetered && !a.grow(total) {
		return false
	}
	a.inUse = total
	return true
}

func (a *Account) grow(total int64) bool {
	b := a.b
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.grantLocked(a, total) {
		return true
	}
	if a.mode != Final || total > b.Largest() || b.shared.Load()+total-a.Reserved() > b.overdraft() {
		return false
	}
	b.setLocked(a, total)
	return true
}

// Charge implements engine.Meter.
func (a *Account) Charge(bytes int) error {
	if a.TryCharge(bytes) {
		return nil
	}
	if a.neededBytes == 0 {
		a.neededBytes = a.inUse + int64(bytes)
	}
	return ErrExhausted
}

// Refund implements engine.Meter.
func (a *Account) Refund(bytes int) { a.inUse = max(a.inUse-int64(bytes), 0) }

// Usage implements engine.LimitedMeter.
func (a *Account) Usage() (used, limit int) { return int(a.inUse), int(a.b.Largest()) }

// Err implements engine.Meter.
func (a *Account) Err() error {
	if a.neededBytes > 0 {
		return ErrExhausted
	}
	return nil
}
