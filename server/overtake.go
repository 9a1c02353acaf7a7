package server

import (
	"hash/maphash"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// Requests of different connections do not run in the order of their arrival, because one may wait
// for a lock, the disk or a busy event loop. A client that has given up meanwhile must not have its
// write undo a newer one.
//
// Invariant: after a client has hung up, none of its writes runs after a write to the same key that
// arrived more than overtakeMargin later.
//
// The drivers date each connection's input. While some input is late, writes record their dates in
// a writeTimes. A write that finds a much later date for its key checks for a hangup, under the
// key's lock, and then fails. Its connection's other requests still run, because a half-close looks
// like a hangup.

// overtakeMargin exceeds the delays of a healthy node, so that clients that half-close after each
// request, as nc does, can share a key.
const overtakeMargin = gateGrace

// arrival dates a connection's input. All times are durations since the start of the node.
type arrival struct {
	// at is the last time at which the client was seen to be connected before its buffered requests
	// ran. Input that is read after a hangup has the earliest time at which it can have arrived.
	at atomic.Int64
	// mayOvertake is set if other input may be older by overtakeMargin, and has yet to run.
	mayOvertake bool
}

func (a *arrival) time() time.Duration     { return time.Duration(a.at.Load()) }
func (a *arrival) setTime(t time.Duration) { a.at.Store(int64(t)) }

func (s *Server) clock() time.Duration { return time.Since(s.node.Started) }

// checkOvertaken returns an error reply if a write's client has hung up, and a newer write has run.
// The caller holds the write's locks.
func (x *executor) checkOvertaken(c *conn, n *footprint) (refusal string, v verdict) {
	w, limit := &x.srv.writeTimes, c.arrival.time()+overtakeMargin
	overtaken := n.writesAllKeys() || len(n.keys) > 0 && time.Duration(w.allKeys.Load()) > limit ||
		slices.ContainsFunc(n.keys, func(k keyAt) bool { return w.latest(&k) > limit })
	switch {
	case !overtaken:
	case c.pollWaits():
		return "", c.delayUntil(afterPoll)
	case x.srv.hasHungUp(c):
		return resp.ErrOvertaken, proceed
	}
	return "", proceed
}

// mayBeOvertaken is the part of checkOvertaken that every command runs.
func (x *executor) mayBeOvertaken(c *conn, n *footprint) bool {
	return n.write && x.srv.writeTimes.hasNewerThan(c)
}

// pollWaits reports whether a check for a hangup takes time, so that it must not hold locks. The
// portable driver then makes it when it gets a request that is delayed until afterPoll.
func (c *conn) pollWaits() bool { return c.nc != nil && c.peer == nil && !c.hungUp.Load() }

var afterPoll = func() <-chan struct{} {
	done := make(chan struct{})
	close(done)
	return done
}()

// hasHungUp checks for a hangup now. If there is none, the writes so far are concurrent with c's
// requests, which therefore get a new date.
func (s *Server) hasHungUp(c *conn) bool {
	now := s.clock()
	if !c.hungUp.Load() {
		c.driver.pollHangup(c)
	}
	if c.hungUp.Load() {
		return true
	}
	c.arrival.setTime(now)
	c.arrival.mayOvertake = true
	return false
}

// recordWriteTime notes a write that may have overtaken another. The caller holds its locks.
func (x *executor) recordWriteTime(c *conn, n *footprint) {
	w, at := &x.srv.writeTimes, c.arrival.time()
	raise(&w.anyKey, at)
	if n.writesAllKeys() {
		raise(&w.allKeys, at)
	}
	for i := range n.keys {
		w.record(&n.keys[i], at)
	}
}

func (n *footprint) writesAllKeys() bool { return n.flags&command.WritesAllKeys != 0 }

func raise(latest *atomic.Int64, to time.Duration) {
	for old := latest.Load(); old < int64(to) && !latest.CompareAndSwap(old, int64(to)); {
		old = latest.Load()
	}
}

// writeTimes has an upper bound for the latest arrival of a recorded write to each key. It is a
// set-associative cache in which a later time displaces the earliest of its set, so the earliest
// time of a set also bounds those of the keys that it lacks. That bound matters only if a write has
// waited while about 100,000 other keys were written.
type writeTimes struct {
	anyKey, allKeys atomic.Int64 // the latest write, and the latest flush
	table           atomic.Pointer[writeTable]
}

// hasNewerThan reports whether a write to any key has overtaken c's input.
func (w *writeTimes) hasNewerThan(c *conn) bool {
	return time.Duration(w.anyKey.Load()) > c.arrival.time()+overtakeMargin
}

// writeTable is allocated by the first record. An entry has a time in milliseconds, followed by
// tagBits of the key's hash.
type writeTable [1 << 15][8]atomic.Uint64

const (
	tagBits = 24
	tagMask = 1<<tagBits - 1
)

var writeSeed = maphash.MakeSeed()

// find returns the entry of a key, or else the earliest of its set, and the entry's content.
func (t *writeTable) find(k *keyAt) (entry *atomic.Uint64, content, tag uint64) {
	hash := maphash.Bytes(writeSeed, k.name) + uint64(k.db)
	set := &t[hash>>tagBits%uint64(len(t))]
	content, tag = math.MaxUint64, hash&tagMask
	for i := range set {
		switch v := set[i].Load(); {
		case v&tagMask == tag:
			return &set[i], v, tag
		case v < content:
			entry, content = &set[i], v
		}
	}
	return entry, content, tag
}

func (w *writeTimes) record(k *keyAt, at time.Duration) {
	if w.table.Load() == nil {
		w.table.CompareAndSwap(nil, new(writeTable))
	}
	for {
		entry, old, tag := w.table.Load().find(k)
		if v := uint64(at.Milliseconds())<<tagBits | tag; v <= old || entry.CompareAndSwap(old, v) {
			return
		}
	}
}

func (w *writeTimes) latest(k *keyAt) time.Duration {
	t := w.table.Load()
	if t == nil {
		return 0
	}
	_, content, _ := t.find(k)
	return time.Duration(content>>tagBits) * time.Millisecond
}
