package changes

import (
	"maps"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// shard is the progress of the feed on one shard. It does no I/O.
//
// Invariant: the consumer has each key of slots as of position or later, unless a pending scan
// covers the key, or it is deferred.
type shard struct {
	id       string
	position wire.FeedPosition
	slots    slotmap.Set
	pending  []*pendingScan
	step     *scanStep // in progress, or nil

	// deferred has the large values that have changed, but have yet to be read; see large.go.
	// deferredAt is the position before the first of these changes.
	deferred   map[keyName]key
	deferredAt wire.FeedPosition
	nextLarge  time.Time
	// partial has the values whose first part has been emitted, but not their last.
	partial map[keyName]key

	link *link // nil while no primary is known
	// lost is the reason why the node has rejected the position. The next link supplies a new one.
	lost wire.ResyncReason
	// scanned is set if the last reply was a scan step, and exact if it was an exact batch.
	scanned, exact bool
	lag            time.Duration
	repliedAt      time.Time
	// completeUntil is like Event.CompleteUntil, provided that no scan is pending.
	completeUntil time.Time
	// goal is the end of the log after an earlier request, which was sent at goalTime, or is unset.
	goal     engine.Offset
	goalTime time.Time
	// target is the end of the log when the run began, and reachedAt is when the feed got there.
	target    *engine.Offset
	reachedAt time.Time
}

// pendingScan is a set of slots that must be scanned in one database, or in all.
type pendingScan struct {
	reason wire.ResyncReason
	db     int
	slots  slotmap.Set
}

// scanStep is the part of a pendingScan between a resync event and its resynced event.
type scanStep struct {
	of    *pendingScan
	slots slotmap.Range
	next  uint64 // SCAN cursor
	// announced is set after the first reply, which determines the last slot.
	announced bool
}

func (s *scanStep) end() uint64 { return keys.Cursor(s.slots.Last+1, 0) }

func (s *scanStep) slotSet() *slotmap.Set { return slotmap.SetOf([]slotmap.Range{s.slots}) }

// resumePosition returns the position from which a later run misses nothing.
func (sh *shard) resumePosition() wire.FeedPosition {
	if len(sh.deferred) == 0 {
		return sh.position
	}
	p := sh.deferredAt
	p.Term, p.Reach = sh.position.Term, sh.position.Reach
	return p
}

// requestScan makes the shard's part of slots pending.
func (sh *shard) requestScan(reason wire.ResyncReason, db int, slots *slotmap.Set) {
	if slots = slotmap.Intersect(slots, &sh.slots); slots.Len() == 0 {
		return
	}
	sh.removePending(slots, func(p *pendingScan) bool { return db == wire.AllDatabases || p.db == db })
	i := slices.IndexFunc(sh.pending, func(p *pendingScan) bool { return p.reason == reason && p.db == db })
	if i < 0 {
		sh.pending = append(sh.pending, &pendingScan{reason, db, *slots})
	} else {
		sh.pending[i].slots = *slotmap.Union(&sh.pending[i].slots, slots)
	}
}

// removePending removes slots from the matching scans, and abandons a step that has any of them.
func (sh *shard) removePending(slots *slotmap.Set, match func(*pendingScan) bool) {
	if s := sh.step; s != nil && match(s.of) && slotmap.Intersect(s.slotSet(), slots).Len() > 0 {
		sh.step = nil
	}
	sh.pending = slices.DeleteFunc(sh.pending, func(p *pendingScan) bool {
		if match(p) {
			p.slots = *slotmap.Without(&p.slots, slots)
		}
		return p.slots.Len() == 0
	})
}

// release stops accepting slots from the shard.
func (sh *shard) release(slots *slotmap.Set) {
	sh.slots = *slotmap.Without(&sh.slots, slots)
	maps.DeleteFunc(sh.partial, func(_ keyName, k key) bool { return slots.Has(k.slot) })
	sh.removePending(slots, func(*pendingScan) bool { return true })
}

// restart replaces a lost position, so that all of the shard's slots must be scanned.
func (sh *shard) restart(at wire.FeedPosition) {
	sh.position, sh.deferred, sh.target, sh.reachedAt = at, nil, &at.Offset, time.Time{}
	sh.requestScan(sh.lost, wire.AllDatabases, &sh.slots)
	sh.lost, sh.partial = "", nil
}

// beginStep returns the step in progress, or a new one. A scan must be pending.
func (sh *shard) beginStep() *scanStep {
	if sh.step == nil {
		p := sh.pending[0]
		first := p.slots.Ranges()[0]
		sh.step = &scanStep{of: p, slots: first, next: keys.Cursor(first.First, 0)}
	}
	return sh.step
}

func (sh *shard) endStep() {
	s := sh.step
	sh.removePending(s.slotSet(), func(p *pendingScan) bool { return p == s.of })
	// An interrupted value that the scan has not found again is gone, or is deferred.
	maps.DeleteFunc(sh.partial, func(name keyName, k key) bool {
		_, deferred := sh.deferred[name]
		return !deferred && sh.follows(&k)
	})
}

// follows reports whether the changes of a key are passed on. Otherwise a later scan, of this shard
// or of another, delivers the key.
func (sh *shard) follows(k *key) bool {
	return sh.slots.Has(k.slot) && !slices.ContainsFunc(sh.pending, func(p *pendingScan) bool {
		covers := p.slots.Has(k.slot) && (p.db == wire.AllDatabases || p.db == k.db)
		return covers && !sh.step.hasPassed(p, k)
	})
}

func (s *scanStep) hasPassed(p *pendingScan, k *key) bool {
	return s != nil && s.of == p && k.slot >= s.slots.First && keys.Cursor(k.slot, keys.Hash([]byte(k.name))) < s.next
}

// consistent reports whether the consumer has each slot as it was at one instant.
func (sh *shard) consistent() bool { return sh.exact && len(sh.pending) == 0 && len(sh.deferred) == 0 }

// advance updates completeUntil after a batch. A feed with a backlog may never reach the end of the
// log, but it does reach the end that an earlier reply has reported.
func (sh *shard) advance(r *reply, sentAt time.Time) {
	if len(sh.pending) > 0 || len(sh.deferred) > 0 {
		return
	}
	if !sh.goalTime.IsZero() && r.position.Offset >= sh.goal {
		sh.completeUntil, sh.goalTime = sh.goalTime, time.Time{}
	}
	if r.exact || r.lagBytes == 0 {
		sh.completeUntil, sh.goalTime = sentAt, time.Time{}
	} else if sh.goalTime.IsZero() {
		sh.goal, sh.goalTime = r.position.Offset+engine.Offset(r.lagBytes), sentAt
	}
}

// settleTime is how long Options.Once waits for an exact batch while writes continue.
const settleTime = time.Second

// done reports whether the consumer has every write from before the run.
func (sh *shard) done() bool {
	if sh.repliedAt.IsZero() || sh.lost != "" || len(sh.pending) > 0 || len(sh.partial) > 0 {
		return false
	}
	if sh.resumePosition().Offset < *sh.target {
		return false
	}
	if sh.reachedAt.IsZero() {
		sh.reachedAt = time.Now()
	}
	return sh.exact || time.Since(sh.reachedAt) > settleTime
}
