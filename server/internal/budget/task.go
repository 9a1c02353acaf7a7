package budget

import (
	"context"
	"errors"
	"sync"
)

// ErrRepeat is the error of Task.ChargeOrRepeat. It makes Task.Repeat wait for memory.
var ErrRepeat = errors.New("budget: the attempt must be repeated with more memory")

// Task is the account of a request that runs in its own goroutine. Such a request holds no locks,
// so it can wait for memory. ChargeOrRepeat and Refund may be called concurrently. A nil Task has
// no limit, but is not a Meter.
type Task struct {
	ctx context.Context // ends waits

	mu           sync.Mutex
	account      Account
	attemptBytes int64 // the greatest total at which ChargeOrRepeat has failed in this attempt
	err          error

	parent           *Account
	ended, abandoned bool
}

// NewTask returns a Task that has no memory. It must be closed.
func NewTask(b *Budget) *Task { return &Task{account: Account{b: b, mode: Retryable}} }

// NewTask returns a Task for a request on the account's connection. The caller must call End
// instead of Close. It must then call ReturnToParent, unless the account has been closed.
func (a *Account) NewTask() *Task {
	a.task = NewTask(a.b)
	a.task.parent = a
	return a.task
}

type taskKey struct{}

// Start returns a context for the request, from which TaskOf retrieves t. Canceling ctx ends any
// wait for memory.
func (t *Task) Start(ctx context.Context) context.Context {
	t.ctx = ctx
	return context.WithValue(ctx, taskKey{}, t)
}

// TaskOf returns the Task of a request, or nil.
func TaskOf(ctx context.Context) *Task {
	t, _ := ctx.Value(taskKey{}).(*Task)
	return t
}

// TryCharge implements engine.Meter.
func (t *Task) TryCharge(bytes int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err == nil && t.account.TryCharge(bytes)
}

// Charge waits until bytes may be allocated. It fails if they can never fit, or if the context
// ends. The caller must hold nothing that another request may wait for, on any node.
func (t *Task) Charge(bytes int) error {
	if t == nil {
		return nil
	}
	for !t.TryCharge(bytes) {
		total := t.account.inUse + int64(bytes)
		if err := t.await(total, total); err != nil {
			return err
		}
	}
	return nil
}

// await raises the reservation to wanted bytes if possible, and at least to needed.
func (t *Task) await(needed, wanted int64) error {
	a := &t.account
	defer a.Finish()
	for t.err == nil {
		if needed > a.b.Largest() {
			a.neededBytes, t.err = needed, ErrExhausted
			break
		}
		wait := a.Reserve(wanted)
		if wait == nil {
			break
		}
		select {
		case <-wait:
		case <-t.ctx.Done():
			t.err = t.ctx.Err()
		}
	}
	return t.err
}

// ChargeOrRepeat accounts for memory without waiting. If it fails, the caller must drop everything
// that the current attempt of Repeat has allocated.
func (t *Task) ChargeOrRepeat(bytes int) error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.account.TryCharge(bytes) {
		return nil
	}
	t.attemptBytes = max(t.attemptBytes, t.account.inUse+int64(bytes))
	return ErrRepeat
}

// Repeat calls attempt until it no longer fails with ErrRepeat. In between, it releases the
// attempt's memory and waits for twice as much, which bounds the number of attempts.
func (t *Task) Repeat(attempt func() error) error {
	if t == nil {
		return attempt()
	}
	for before := t.account.inUse; ; t.attemptBytes = 0 {
		if err := attempt(); !errors.Is(err, ErrRepeat) {
			return err
		}
		t.account.Hold(before)
		if err := t.await(t.attemptBytes, 2*t.attemptBytes); err != nil {
			return err
		}
	}
}

// Refund implements engine.Meter.
func (t *Task) Refund(bytes int) {
	if t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.account.Refund(bytes)
	}
}

// Err implements engine.Meter.
func (t *Task) Err() error { return t.err }

// NeededBytes returns the size of the reservation that the request needed, if that size can never
// be granted. Otherwise it returns 0.
func (t *Task) NeededBytes() int64 { return t.account.neededBytes }

// End releases all memory but the bytes of the reply.
func (t *Task) End(reply int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended = true; t.abandoned {
		reply = 0
	}
	t.account.Hold(min(int64(reply), t.account.Reserved()))
}

// Close releases the memory.
func (t *Task) Close() { t.End(0) }

// abandon releases the memory as soon as the request has ended.
func (t *Task) abandon() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.abandoned = true; t.ended {
		t.account.Hold(0)
	}
}

// TakeFromParent moves the connection's reservation to t, before the request starts.
func (t *Task) TakeFromParent() {
	t.parent.Finish()
	t.parent.moveTo(&t.account)
}

// ReturnToParent moves the memory of the reply to the connection.
func (t *Task) ReturnToParent() {
	t.parent.inUse += t.account.inUse
	t.parent.task = nil
	t.account.moveTo(t.parent)
}

// moveTo adds a's reservation to that of another account. If a holds the lane, the lane is
// transferred too, so that no waiting request is admitted while the memory is still in use.
func (a *Account) moveTo(to *Account) {
	if a.Reserved() == 0 {
		return
	}
	b := a.b
	b.mu.Lock()
	defer b.mu.Unlock()
	bytes := a.reserved.Swap(0)
	switch {
	case a.inLane():
		b.shared.Add(-to.Reserved())
		b.lane.Store(to)
	case to.inLane():
		b.shared.Add(-bytes)
	}
	to.reserved.Add(bytes)
	b.admitLocked()
}
