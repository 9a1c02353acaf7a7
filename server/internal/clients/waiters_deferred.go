package clients

// Defer passes queues whose keys may be ready to the background goroutine. The caller must still
// hold the keys' locks.
func (b *Waiters) Defer(queues []*WaitQueue) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, q := range queues {
		b.serveLater(q)
	}
}

// serveLater defers one queue; see Defer. The caller must hold mu.
func (b *Waiters) serveLater(q *WaitQueue) {
	b.ready = append(b.ready, q)
	if b.served == nil {
		b.served = make(chan struct{})
		b.later.Store(true)
		b.Serve()
	}
}

// TakeDeferred appends the deferred queues to dst. If there are none left, it marks background
// serving as finished and returns false.
func (b *Waiters) TakeDeferred(dst []*WaitQueue) ([]*WaitQueue, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.ready) > 0 {
		dst = append(dst, b.ready...)
		clear(b.ready)
		b.ready = b.ready[:0]
		return dst, true
	}
	close(b.served)
	b.served = nil
	b.later.Store(false)
	return dst, false
}

// Serving reports whether deferred queues are still to be served.
func (b *Waiters) Serving() bool { return b.later.Load() }

// Served returns a channel that is closed when all deferred queues have been served, or nil if
// there are none. Neither Served nor Reserved uses a gate (cluster/gate), which can time out: a
// request released early would overtake earlier waiters.
func (b *Waiters) Served() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.served
}

// Reserved is like Served, for a request on one key. It also returns nil if no waiter is blocked on
// that key or would write it. The caller must hold the key's lock.
func (b *Waiters) Reserved(name []byte) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.queues[string(name)]) == 0 && b.destinations[string(name)] == 0 {
		return nil
	}
	return b.served
}
