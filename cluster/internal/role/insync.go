package role

import (
	"maps"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication"
)

const (
	// leaveLag is the lag at which a replica leaves the set. The rest of replication.MaxLag is for
	// the grant, so that replies need not wait. disconnectedLag applies to a disconnected replica.
	leaveLag        = replication.MaxLag * 3 / 4
	disconnectedLag = 100 * time.Millisecond
	// joinLag is the largest lag at which a replica starts to join.
	joinLag = replication.MaxLag / 4

	// A replica that is too slow again and again waits between minRejoinDelay and maxRejoinDelay
	// before it rejoins. steadyPeriod in the set ends that.
	minRejoinDelay = time.Second
	maxRejoinDelay = 30 * time.Second
	steadyPeriod   = time.Minute
)

// inSync is the state machine with which a primary maintains its shard's in-sync set. It reads no
// clock and does no I/O.
//
// The Raft group promotes only members of the set. The invariant is that the primary *awaits* every
// replica that is a member, or can still become one: replies wait for it as replication.Rule
// specifies, and so do key-by-key migrations.
//
//   - A replica leaves through a grant, and is awaited until the grant is known. With
//     replication-acks, it stays if the set would become too small to acknowledge anything.
//   - A replica is awaited before it joins. It may join once it has synced the log up to the offset
//     at which the waiting started, because everything that happened without it precedes that.
//   - A grant with an unknown outcome may still be committed, so the replicas that it would add are
//     awaited until the shard's revision changes.
//   - An earlier process may have requested any grant, so all replicas are awaited until the
//     revision first changes. The primary requests a grant of its own for that.
type inSync struct {
	shard *epoch.Shard // from the table; nil if this node is not a primary
	// knowsAllGrants is set once this process knows of every grant that can still be committed.
	knowsAllGrants bool
	// requested is a grant whose outcome is unknown.
	requested *epoch.Request
	joining   map[slotmap.NodeID]*joining
	backoffs  map[slotmap.NodeID]backoff
}

// joining is a replica that is awaited so that it can join the set.
type joining struct {
	// target is the log offset that the replica must sync. It is sampled in the step after the
	// waiting started.
	target uint64
	begun  bool
}

// backoff keeps a slow replica from joining and leaving all the time.
type backoff struct {
	until, nextDelay, joinedAt time.Duration
}

// replica is the state of a replica at one step.
type replica struct {
	replication.Progress
	// barred is set if it must not be a member, however current it is. neverElected is one reason.
	barred, neverElected bool
	// stopping is set if it has announced its shutdown.
	stopping bool
	// lacksMarks is set if it lacks the primary's SETSLOT marks.
	lacksMarks bool
}

// inSyncInputs is the state on which a step is based.
type inSyncInputs struct {
	now time.Duration
	// end is the end of the log, sampled while the previous step's rule was in effect.
	end      uint64
	replicas map[slotmap.NodeID]replica
	// acks is replication-acks, and leaveLag the lag at which a connected replica leaves the set.
	acks     int
	leaveLag time.Duration
	// anyLag is set if no lag keeps a replica out of the set.
	anyLag bool
	// leased is set if the primary holds its lease. Otherwise it may be about to be replaced, and
	// releases nothing that would justify a removal.
	leased bool
	// demanded is set if a client waits for replicas, which ends their backoffs.
	demanded bool
}

// learn updates the shard from the table. s is nil if this node is not its primary.
func (m *inSync) learn(s *epoch.Shard) {
	switch {
	case s == nil:
		*m = inSync{}
	case m.shard == nil || m.shard.ID != s.ID || m.shard.Epoch != s.Epoch:
		*m = inSync{
			knowsAllGrants: len(s.Members) == 1,
			joining:        make(map[slotmap.NodeID]*joining), backoffs: make(map[slotmap.NodeID]backoff),
		}
	case s.Revision != m.shard.Revision:
		m.requested, m.knowsAllGrants = nil, true
	}
	m.shard = s
}

// replicas returns the shard's replicas, in ascending order like all lists below.
func (m *inSync) replicas() []slotmap.NodeID {
	return without(m.shard.Members, []slotmap.NodeID{m.shard.Primary})
}

// set returns the replicas that the table allows to be promoted.
func (m *inSync) set() []slotmap.NodeID {
	return slices.DeleteFunc(m.replicas(), func(id slotmap.NodeID) bool { return !m.shard.Eligible(id) })
}

// awaited returns the replicas that are in the set or can still get there.
func (m *inSync) awaited() []slotmap.NodeID {
	if !m.knowsAllGrants {
		return m.replicas()
	}
	ids := union(m.set(), slices.Collect(maps.Keys(m.joining)))
	if m.requested != nil {
		ids = union(ids, m.requested.InSync)
	}
	return ids
}

// size returns the number of members on which replication-acks can rely.
func (m *inSync) size() int {
	switch {
	case !m.knowsAllGrants:
		return 0
	case m.requested != nil:
		return min(len(m.set()), len(m.requested.InSync))
	}
	return len(m.set())
}

// step advances the joining replicas, and sets requested if the set should change.
func (m *inSync) step(in *inSyncInputs) {
	ready := m.join(in)
	if m.requested != nil {
		return
	}
	set := m.set()
	next := union(slices.DeleteFunc(m.set(), func(id slotmap.NodeID) bool { return in.leased && in.mustLeave(id) }), ready)
	if len(next) < in.acks {
		next = union(set, ready)
	}
	if m.knowsAllGrants && m.shard.Strict && slices.Equal(next, set) {
		return
	}
	m.requested = setRequest(m.shard, next)
	for _, id := range without(set, next) {
		if r := in.replicas[id]; r.Linked && !r.barred && !r.stopping {
			m.backOff(id, in.now)
		}
	}
	for _, id := range ready {
		m.backoffs[id] = backoff{nextDelay: m.backoffs[id].nextDelay, joinedAt: in.now}
	}
}

func (in *inSyncInputs) mustLeave(id slotmap.NodeID) bool {
	switch r := in.replicas[id]; {
	case r.barred:
		return true
	case in.anyLag || !r.Lacks:
		return false
	case r.stopping:
		return true
	case !r.Linked:
		return r.Lag >= disconnectedLag
	default:
		return r.Lag >= in.leaveLag
	}
}

// join advances the joining replicas and returns those that are ready.
func (m *inSync) join(in *inSyncInputs) (ready []slotmap.NodeID) {
	outside, tooSmall := without(m.replicas(), m.set()), len(m.set()) < in.acks
	maps.DeleteFunc(m.joining, func(id slotmap.NodeID, _ *joining) bool { return !slices.Contains(outside, id) })
	for _, id := range outside {
		r, j := in.replicas[id], m.joining[id]
		if in.demanded || tooSmall {
			m.backoffs[id] = backoff{nextDelay: m.backoffs[id].nextDelay}
		}
		switch {
		case !r.Linked || r.barred || r.stopping || r.lacksMarks || in.mustLeave(id) && !tooSmall:
			delete(m.joining, id)
		case j == nil:
			if in.now >= m.backoffs[id].until && (r.Lag <= joinLag || in.anyLag || tooSmall) {
				m.joining[id] = new(joining)
			}
		case !j.begun:
			j.begun, j.target = true, in.end
		case r.Synced >= j.target:
			ready = append(ready, id)
		}
	}
	return ready
}

// backOff records that a connected replica leaves the set because it is too slow.
func (m *inSync) backOff(id slotmap.NodeID, now time.Duration) {
	delay := m.backoffs[id].nextDelay
	if now-m.backoffs[id].joinedAt >= steadyPeriod {
		delay = 0
	}
	m.backoffs[id] = backoff{until: now + delay, nextDelay: min(max(2*delay, minRejoinDelay), maxRejoinDelay)}
}

// setRequest returns the request for a new set, which is granted only if the shard is unchanged.
func setRequest(s *epoch.Shard, set []slotmap.NodeID) *epoch.Request {
	return &epoch.Request{Op: epoch.OpInSync, Shard: s.ID, Expect: s.Epoch, Revision: s.Revision, InSync: set, Strict: true}
}

func union(a, b []slotmap.NodeID) []slotmap.NodeID {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

func without(a, b []slotmap.NodeID) []slotmap.NodeID {
	return slices.DeleteFunc(slices.Clone(a), func(id slotmap.NodeID) bool { return slices.Contains(b, id) })
}
