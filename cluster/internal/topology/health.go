package topology

// health holds cluster_state and the timestamps that control its transitions.
type health struct {
	ok bool
	// started is when this node started.
	started int64
	// minority is when this node last lost contact with the majority, or 0 if it never has.
	minority int64
	// reported is when this node last published its suspects.
	reported int64
	standing
}

// A node that starts, or rejoins from a minority partition without a Raft group, waits before it
// serves so that newer claims can reach it (Redis CLUSTER_WRITABLE_DELAY, CLUSTER_MIN_REJOIN_DELAY,
// CLUSTER_MAX_REJOIN_DELAY). The values are in milliseconds.
const (
	startDelay = 2000
	minRejoin  = 500
	maxRejoin  = 5000
)

// UpdateHealth computes cluster_state and reports whether it changed. The state is ok if every slot
// is owned by a node that has not failed (or full coverage is not required), this node reaches a
// majority of the slot owners, and it has not yielded to another process with the same ID
// (duplicate.go) and is not excluded (exclusion.go).
func (t *Table) UpdateHealth(now int64) (changed bool) {
	ok := t.covered()
	if !t.majority() {
		ok = false
		if t.up.ok {
			t.up.minority = now
		}
	}
	ok = ok && !t.duplicates.lost && t.Exclusion() == ""
	if ok && !t.up.ok && t.mustWait(now) {
		ok = false
	}
	changed = ok != t.up.ok
	t.up.ok = ok
	return changed
}

func (t *Table) mustWait(now int64) bool {
	if now-t.up.started < startDelay && t.unconfirmed() || t.MayBeDuplicate(now) {
		return true
	}
	if t.Formed() { // the lease fences a primary that has missed an update
		return false
	}
	rejoin := min(max(t.set.NodeTimeout.Milliseconds(), minRejoin), maxRejoin)
	return t.up.minority != 0 && now-t.up.minority < rejoin
}

// unconfirmed reports whether any slot owner from nodes.conf has not been heard from since this
// node started.
func (t *Table) unconfirmed() bool {
	for id := range t.slotOwners() {
		if p := t.peers[id]; p != nil && p.stored {
			return true
		}
	}
	return false
}

func (t *Table) covered() bool {
	if !t.set.RequireFullCoverage {
		return true
	}
	for id := range t.slotOwners() {
		if p := t.peers[id]; p == nil || p.failed {
			return false
		}
	}
	return t.owners.Assigned() == slots
}

// majority reports whether this node reaches more than half of the slot owners. An owner that has
// not been heard from since startup does not count, because its claims may be outdated.
func (t *Table) majority() bool {
	owners, reached := t.slotOwners(), 0
	for id := range owners {
		p := t.peers[id]
		if id == t.self || p != nil && !p.suspected && !p.stored {
			reached++
		}
	}
	return reached > len(owners)/2
}
