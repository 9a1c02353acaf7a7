package clients

// TakeResult is the outcome of an attempt to take ownership of a waiter.
type TakeResult uint8

// Values of TakeResult.
const (
	// Acquired: the caller now owns the waiter.
	Acquired TakeResult = iota
	// Removed: the connection is no longer blocked.
	Removed
	// Busy: its owner is running it, or is about to.
	Busy
	// Suspended: it is waiting for something other than its keys, and will check them afterwards.
	Suspended
)

// Take tries to make the caller the owner of a waiter.
func (b *Waiters) Take(w *Waiter) TakeResult {
	b.mu.Lock()
	defer b.mu.Unlock()
	return w.take()
}

// take implements Take. The caller must hold Waiters.mu.
func (w *Waiter) take() TakeResult {
	switch {
	case w.removed:
		return Removed
	case w.suspended:
		w.due = true
		return Suspended
	case w.owned:
		return Busy
	}
	w.owned = true
	return Acquired
}

// Await is like Take, but waits as long as the waiter is Busy.
func (b *Waiters) Await(w *Waiter) TakeResult {
	for {
		b.mu.Lock()
		t := w.take()
		if t == Busy && w.wanted == nil {
			w.wanted = make(chan struct{})
		}
		wanted := w.wanted
		b.mu.Unlock()
		if t != Busy {
			return t
		}
		<-wanted
	}
}

// signal wakes Await. The caller must hold Waiters.mu.
func (w *Waiter) signal() {
	if w.wanted != nil {
		close(w.wanted)
		w.wanted = nil
	}
}

// TryOwn makes the caller the owner of the client's waiter if it has no owner. It also fails if
// there is no waiter, because the request has just been served and the connection is returning to
// its driver.
func (b *Waiters) TryOwn(c *Client) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if c.waiter == nil || c.waiter.owned {
		return false
	}
	c.waiter.owned = true
	return true
}

// Release gives up the caller's ownership. If it returns false, the caller is still the owner and
// must run the request once more first.
func (b *Waiters) Release(c *Client) bool {
	w := c.waiter
	b.mu.Lock()
	defer b.mu.Unlock()
	if w.wanted == nil && (w.due || w.ended) {
		return false
	}
	w.owned = false // a caller of Await, if any, runs the request
	w.signal()
	return true
}

// Return passes a waiter that the caller owns but could not run back to its connection.
func (b *Waiters) Return(w *Waiter) {
	b.mu.Lock()
	defer b.mu.Unlock()
	w.due, w.suspended = true, true
	w.client.Conn.Resume()
}

// Suspend records that the connection's owner is waiting for something other than its keys, and
// will not run the request until that wait ends.
func (b *Waiters) Suspend(c *Client) { b.setSuspended(c.waiter, true) }

// Unsuspend undoes Suspend.
func (b *Waiters) Unsuspend(c *Client) { b.setSuspended(c.waiter, false) }

func (b *Waiters) setSuspended(w *Waiter, suspended bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if w.suspended = suspended; suspended {
		w.due = true
		w.signal()
	}
}

// BeginCheck is called under the slot locks just before a blocked request is retried. Any later
// wakeup requires another retry.
func (b *Waiters) BeginCheck(c *Client) {
	b.mu.Lock()
	c.waiter.due = false
	b.mu.Unlock()
}
