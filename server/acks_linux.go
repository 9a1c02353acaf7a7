package server

// Replies that wait for replicas are parked like those that wait for the disk.
// All replies of a connection wait together, so a pipeline waits once.

// watchAcks arranges for the loop to be woken when replicas have acknowledged the lowest barrier
// among the parked connections. At most one callback is registered at a time.
func (l *loop) watchAcks() {
	if l.ackWatch.Load() {
		return
	}
	// With replication-acks, the replicas sync while this node does. Otherwise awaitsAcks releases
	// the reply, which must not happen before it can be sent.
	first, early := uint64(0), l.srv.conf.ReplicationAcks() > 0
	for _, c := range l.parked {
		if (first == 0 || c.barrier < first) && (early || c.barrier <= l.x.stable) && l.x.awaitsAcks(c) {
			first = c.barrier
		}
	}
	if first == 0 {
		return
	}
	l.ackWatch.Store(true)
	l.x.node.Replication.OnAcked(first, func() {
		l.ackWatch.Store(false)
		l.notify()
	})
}

// expireAcks fails the replies that have waited too long for replicas. Replies that wait for the
// local disk keep waiting.
func (l *loop) expireAcks() {
	if len(l.parked) == 0 {
		return
	}
	stable := l.x.store.Stable()
	timeout, text := l.x.node.Replication.AcksTimeout()
	for _, c := range l.parked {
		if !c.removed && c.barrier <= stable && l.now.Sub(c.parkedAt) > timeout && l.x.awaitsAcks(c) {
			c.fail(l.x.node, &c.unstable, text)
			c.barrier = 0
		}
	}
	l.unpark()
}

// failParked fails the parked replies after the store that they wait on has been replaced.
func (l *loop) failParked() {
	list := l.parked
	l.parked = nil
	for _, c := range list {
		if !c.removed {
			l.x.bindStore(c)
			l.proceed(c)
		}
	}
}
