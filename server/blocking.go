package server

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/internal/clients"
)

// This file serves connections that are blocked on keys (see clients.Waiters). They are served by
// the executor whose request writes one of those keys.

// connDriver is the driver that owns a connection while none of its requests is running.
type connDriver interface {
	// resume makes the connection retry its request. It may be called from any goroutine, once for
	// each time the driver gives up ownership.
	resume(c *conn)
	// served returns the connection to the driver after x has run its request and committed.
	served(x *executor, c *conn, v verdict)
	// push writes as much of c's replies as the socket accepts within wait. It is called by the
	// worker that owns c, and reads ahead if necessary.
	push(c *conn, wait time.Duration) (sent int, err error)
	// pull adds one read of the available input to c.input. It returns the number of bytes, and
	// whether the input has ended. It is called by c's owner.
	pull(c *conn, scratch []byte) (n int, ended bool)
	// pollHangup sets c.hungUp if the client has hung up. It is called by c's owner.
	pollHangup(c *conn)
	// notifyMail signals that c's mailbox has new messages. It may be called from any goroutine
	// with locks held, and must not block.
	notifyMail(c *conn)
}

// Resume implements clients.Waker.
func (c *conn) Resume() { c.driver.resume(c) }

// firstWaiters is the size of the first batch of a key's waiters to examine. Each further batch is
// twice as large.
const firstWaiters = 8

// noteWritten records the wait queues of the keys that a command may have made ready.
func (x *executor) noteWritten(n *footprint) {
	b := x.node.Waiters
	if n.world {
		x.toServe = b.AllQueues(x.toServe[:0])
		return
	}
	for _, k := range n.keys {
		oldLen := len(x.toServe)
		x.toServe = b.Queues(x.toServe, k.name)
		if oldLen > 0 && len(x.toServe) > oldLen && slices.Contains(x.toServe[:oldLen], x.toServe[oldLen]) {
			x.toServe = x.toServe[:oldLen]
		}
	}
}

// rankReady implements command.Ctx.AfterNested. As in Redis, the keys of a transaction or a script
// are served in the order in which they became ready. That matters if a waiter writes another key.
func (x *executor) rankReady(mark int) {
	b := x.node.Waiters
	if !b.Any() {
		return
	}
	x.txn.KeysPutSince(mark, func(k engine.Key, t keys.Type) {
		for _, q := range b.Queues(nil, k.Name) {
			if _, ranked := x.readyRank[q]; ranked || q.Key(x.store).DB != k.DB || len(b.Next(nil, q, t, 0, 1)) == 0 {
				continue
			}
			if x.readyRank == nil {
				x.readyRank = make(map[*clients.WaitQueue]int)
			}
			x.readyRank[q] = len(x.readyRank) + 1
		}
	})
}

// serveWaiters serves the connections blocked on the keys that the last request wrote, and on the
// keys that they write in turn, while the commit group holds the locks. That request's reply is
// already complete. If a waiter cannot be served without blocking, serveLater continues the work.
func (x *executor) serveWaiters() {
	b := x.node.Waiters
	blocking := x.blocking
	x.waking, x.blocking = true, false
	if x.readyRank != nil {
		rank := func(q *clients.WaitQueue) int { return cmp.Or(x.readyRank[q], math.MaxInt) }
		slices.SortStableFunc(x.toServe, func(p, q *clients.WaitQueue) int { return cmp.Compare(rank(p), rank(q)) })
	}
	for len(x.toServe) > 0 {
		q := x.toServe[0]
		x.toServe = slices.Delete(x.toServe, 0, 1)
		if b.Serving() || !x.serveQueue(q) {
			b.Defer(slices.Insert(x.toServe, 0, q))
			break
		}
	}
	clear(x.toServe)
	x.toServe = x.toServe[:0]
	x.waking, x.blocking = false, blocking
}

// serveLater implements clients.Waiters.Serve. At most one instance runs at a time.
func (s *Server) serveLater() {
	s.serving.Go(func() {
		x := s.newExecutor(true)
		x.waking = true
		for more := true; more; {
			if x.toServe, more = s.node.Waiters.TakeDeferred(x.toServe); more {
				x.serveReady()
			}
		}
	})
}

// serveReady is the blocking variant of serveWaiters. It holds no locks while it waits.
func (x *executor) serveReady() {
	x.pinStore()
	defer x.unpinStore()
	x.serving = x.node.Serving()
	for len(x.toServe) > 0 {
		q := x.toServe[0]
		x.toServe = slices.Delete(x.toServe, 0, 1)
		x.serveQueue(q)
	}
	x.commitGroup()
}

// serveQueue runs the requests of the connections blocked on a key, in arrival order, until the key
// can satisfy no more of them. It returns false if it would have to wait.
func (x *executor) serveQueue(q *clients.WaitQueue) bool {
	var idle map[string]bool // consumer groups that found no entries
	var batch []*clients.Waiter
	after := uint64(0)
	for batchSize := firstWaiters; ; batchSize *= 2 {
		t, ok := x.typeOf(q)
		if !ok {
			return false
		}
		batch = x.node.Waiters.Next(batch[:0], q, t, after, batchSize)
		for _, w := range batch {
			after = w.Arrival()
			if g := w.Group(); g != "" && idle[g] {
				continue
			}
			if t, ok = x.typeOf(q); !ok {
				return false
			}
			if !w.Wants(t) {
				continue
			}
			switch x.serveOne(w) {
			case unserved:
				return false
			case stillBlocked:
				if w.Group() == "" {
					break
				}
				if idle == nil {
					idle = make(map[string]bool)
				}
				idle[w.Group()] = true
			}
			if x.groupIsLarge() {
				if !x.blocking {
					return false
				}
				x.commitGroup()
			}
		}
		if len(batch) < batchSize {
			return true
		}
	}
}

// typeOf returns the type of q's key. ok is false if that would require waiting.
func (x *executor) typeOf(q *clients.WaitQueue) (t keys.Type, ok bool) {
	k := q.Key(x.store)
	slot := [1]uint16{k.Slot}
	if !x.lock(slot[:], false) {
		return 0, false
	}
	defer x.txn.EndCommand()
	if !x.blocking && !x.txn.Ready(k) {
		return 0, false
	}
	rec, found, err := x.txn.Get(k)
	switch {
	case err != nil:
		x.node.Waiters.WakeQueue(q) // the waiters hit the same error and report it
	case found:
		return rec.Type, true
	}
	return keys.TypeNone, true
}

// outcome is the result of an attempt to serve a waiter.
type outcome uint8

const (
	// answered: the request was answered, or the connection is no longer blocked.
	answered outcome = iota
	// stillBlocked: the connection remains blocked.
	stillBlocked
	// unserved: the request cannot run without waiting.
	unserved
)

// serveOne runs the request of a blocked connection.
func (x *executor) serveOne(w *clients.Waiter) outcome {
	b := x.node.Waiters
	switch x.own(w) {
	case clients.Removed:
		return answered
	case clients.Suspended:
		return stillBlocked
	case clients.Busy:
		return unserved
	}
	c := w.Client().Conn.(*conn)
	if c.killed.Load() || c.hungUp.Load() {
		b.Return(w)
		return answered
	}
	x.bindStore(c)
	args, ok, err := c.reader.Next()
	if !ok || err != nil { // unexpected: the request was already parsed once
		b.Return(w)
		return stillBlocked
	}
	v := x.runOne(c, args)
	switch {
	case v == blocked:
		c.reader.Unread()
		c.account()
		if !b.Release(&c.Client) {
			c.Resume()
		}
		return stillBlocked
	case v == wouldBlock:
		c.reader.Unread()
		if !b.Release(&c.Client) {
			c.Resume()
		}
		return unserved
	case v.again():
		c.reader.Unread()
		b.Return(w)
		return stillBlocked
	case v == ran && c.CloseAfterReply:
		v = ended
	}
	c.reader.Reclaim()
	x.unblockedConns = append(x.unblockedConns, unblockedConn{c, v})
	return answered
}

// own takes ownership of a waiter for this executor.
func (x *executor) own(w *clients.Waiter) clients.TakeResult {
	b := x.node.Waiters
	result := b.Take(w)
	if result != clients.Busy || !x.blocking {
		return result
	}
	x.commitGroup()
	x.unpinStore()
	result = b.Await(w)
	x.pinStore()
	x.serving = x.node.Serving()
	return result
}

// unblockedConn is a blocked connection whose request this executor ran on behalf of its driver.
type unblockedConn struct {
	c *conn
	v verdict
}

// returnUnblocked returns the unblocked connections to their drivers. Their replies now depend only
// on the log.
func (x *executor) returnUnblocked() {
	for i, g := range x.unblockedConns {
		x.unblockedConns[i] = unblockedConn{}
		g.c.driver.served(x, g.c, g.v)
	}
	x.unblockedConns = x.unblockedConns[:0]
}

// leaveGroup undoes join for a connection that is about to block. It has no replies, and another
// goroutine may own it from now on.
func (x *executor) leaveGroup(c *conn) {
	if c.group.joined {
		i := slices.Index(x.members, c)
		x.members = slices.Delete(x.members, i, i+1)
	}
	c.finalize()
	c.barrier = 0
	x.orphanedEvents = x.orphanedEvents || x.txn.EventCount() > 0
}

// reserved returns a channel to wait on if earlier waiters are currently being served from the
// request's keys.
func (x *executor) reserved(c *conn, n *footprint) <-chan struct{} {
	b := x.node.Waiters
	if !b.Serving() || c.Waits() {
		return nil
	}
	if n.world || n.keyspace {
		return b.Served()
	}
	for _, k := range n.keys {
		if wait := b.Reserved(k.name); wait != nil {
			return wait
		}
	}
	return nil
}

// beginKeyCheck notifies Waiters that a blocked connection is about to check its keys again. It
// does nothing for other connections.
func (x *executor) beginKeyCheck(c *conn) {
	if c.Waits() {
		x.node.Waiters.BeginCheck(&c.Client)
	}
}
