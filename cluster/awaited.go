package cluster

import (
	"context"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// redis-cli --cluster reshard moves slots one by one, and tells the new owner of each, the old one
// and every other primary by SETSLOT NODE. A grant waits for the disks of most voters, and then for
// the news to reach the node that answers. For a slot that is marked as on its way, and has no key
// left at its old owner, SETSLOT NODE therefore answers at once, and the new owner asks the group
// for all such slots together. The grant is awaited until this node's table has it:
//
//   - The new owner has commands for the slot wait, and so does the old one: no key comes into the
//     slot any more.
//   - Commands that show or change the slots' owners wait, so that no client reads from a node a
//     state older than the node's own answer.
//
// The group decides as ever, and nothing is lost when it never hears of a slot: the marks stay as
// they were, for another SETSLOT NODE or redis-cli --cluster fix. The old owner asks, too, when the
// grant does not come.
type awaited struct {
	to    slotmap.NodeID
	since time.Time
	known chan struct{} // closed when the grant has come, or is awaited no longer
	// arrived ends the wait of the new owner's commands, departure is that of the old one's; other
	// nodes have neither.
	arrived   func()
	departure *undecided
}

const (
	// awaitedPatience is for how long others wait for a grant.
	awaitedPatience = time.Second
	// oldOwnerPatience is how long the old owner leaves the asking to the new one, unless somebody
	// waits for the slot. It looks once in awaitedPace.
	oldOwnerPatience = 300 * time.Millisecond
	awaitedPace      = 20 * time.Millisecond
	// slowGroup: while a grant is awaited for longer, further answers wait for it. If it does not
	// come, they wait for their own, and tell the group's errors.
	slowGroup = 500 * time.Millisecond
	// gatheringPerNode and maxGathering bound the pause between two grants, in which slots gather for
	// the next one: each grant costs all nodes some work. A command that begins to wait for a slot
	// ends the pause.
	gatheringPerNode = 10 * time.Millisecond
	maxGathering     = 250 * time.Millisecond
)

// asks reports whether this node has to see to it that the slot is granted.
func (a *awaited) asks() bool { return a.arrived != nil || a.departure != nil }

// end has the commands go on that wait. What the group decides about a departure must be known.
func (c *Cluster) end(a *awaited) {
	if a.arrived != nil {
		a.arrived()
	}
	if a.departure != nil {
		c.view.letGo(a.departure)
	}
	close(a.known)
}

// side is a node's part in a move of a slot.
type side uint8

const (
	noSide side = iota // the slot is not marked as SETSLOT's protocol has it
	newOwner
	oldOwner
	bystander
)

func (t *table) sideOf(slot uint16, to slotmap.NodeID) side {
	owner := t.owners.Owner(slot)
	switch {
	case owner == "" || owner == to || t.peers[to] == nil || t.isReplica(to) || t.isReplica(t.self):
		return noSide
	case to == t.self && t.importing[slot] == owner:
		return newOwner
	case owner == t.self && t.migrating[slot] == to:
		return oldOwner
	case to != t.self && owner != t.self && t.importing[slot] == "":
		return bystander
	}
	return noSide
}

// assignSoon gives a slot to a node without waiting for the group; ok is false when that has to be
// waited for. count tells the keys that this node has in the slot.
func (c *Cluster) assignSoon(slot uint16, to slotmap.NodeID, count func() (int64, error)) (ok bool, err error) {
	if c.LeftAnywhere(slot) {
		return false, nil
	}
	c.awaitSlow()
	return c.assignAhead(slot, to, count)
}

// AssignAtOnce is Assign where nothing has to be waited for. done is false for all else: nothing
// has changed then. count must not wait either; it fails instead.
func (c *Cluster) AssignAtOnce(slot uint16, to string, count func() (int64, error)) (done bool) {
	c.mu.Lock()
	decided := c.mu.table.formed() && !c.mu.table.undecided()
	c.mu.Unlock()
	if !decided || c.LeftAnywhere(slot) {
		return false
	}
	done, err := c.assignAhead(slot, slotmap.NodeID(to), count)
	return done && err == nil
}

// assignAhead gives a slot to a node before the group does, if its marks allow that. It waits for
// nothing but count.
func (c *Cluster) assignAhead(slot uint16, to slotmap.NodeID, count func() (int64, error)) (ok bool, err error) {
	c.mu.Lock()
	if t := c.mu.table; t.owners.Owner(slot) == to && t.migrating[slot] == "" && t.importing[slot] == "" && !t.isReplica(t.self) {
		c.mu.Unlock()
		return true, nil // the grant was faster
	}
	ownSide := c.mu.table.sideOf(slot, to)
	if c.slow() != nil {
		ownSide = noSide
	}
	c.mu.Unlock()
	a := &awaited{to: to, since: time.Now(), known: make(chan struct{})}
	switch ownSide {
	case noSide:
		return false, nil
	case newOwner:
		a.arrived = c.view.expect(slotmap.SetOf([]slotmap.Range{{First: slot, Last: slot}}))
	case oldOwner:
		a.departure = c.view.suspend(slotmap.SetOf([]slotmap.Range{{First: slot, Last: slot}}))
		if keys, err := count(); err != nil || keys != 0 {
			c.view.letGo(a.departure)
			return false, err
		}
	case bystander:
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if before := c.mu.awaited[slot]; before != nil {
		c.end(before)
	}
	c.mu.awaited[slot] = a
	c.endAwaited() // the grant may have come meanwhile
	if c.mu.awaited[slot] != nil && a.asks() && !c.mu.asking {
		c.mu.asking = true
		c.spawn(c.askAwaited)
	}
	return true, nil
}

// slow is a grant that this node has asked for and awaited for too long, nil for none. The caller
// holds mu.
func (c *Cluster) slow() *awaited {
	for _, a := range c.mu.awaited {
		if a.asks() && time.Since(a.since) > slowGroup {
			return a
		}
	}
	return nil
}

// awaitSlow waits for such grants. A few of them bring all slots that were answered for, while an
// answer that waits for its own slot asks for a grant of its own.
func (c *Cluster) awaitSlow() {
	late := time.After(awaitedPatience)
	for {
		c.mu.Lock()
		a := c.slow()
		c.mu.Unlock()
		if a == nil {
			return
		}
		select {
		case <-a.known:
		case <-late:
			return
		case <-c.patient.Done():
			return
		}
	}
}

// endAwaited ends those that the view shows. The caller holds mu.
func (c *Cluster) endAwaited() {
	for slot, a := range c.mu.awaited {
		if c.mu.table.owners.Owner(slot) == a.to || !a.asks() && time.Since(a.since) > awaitedPatience {
			delete(c.mu.awaited, slot)
			c.end(a)
		}
	}
}

// askAwaited asks the group for the slots that this node has answered for, until there are none
// left.
func (c *Cluster) askAwaited() {
	wanted := false
	for c.ctx.Err() == nil {
		set, to, more := c.dueAwaited(wanted)
		pause := awaitedPace
		switch {
		case !more:
			return
		case set.Len() > 0:
			began := time.Now()
			c.answerAwaited(set, to, c.grantSlots(set, to, true))
			nodes := time.Duration(len(c.View().Nodes()))
			pause = min(nodes*gatheringPerNode, maxGathering) - time.Since(began)
		}
		select {
		case <-c.wanted:
			wanted = true
		case <-time.After(pause):
			wanted = false
		case <-c.ctx.Done():
		}
	}
}

// dueAwaited are slots that should be granted to a node now; wanted: somebody waits for one. more
// is false when this node has nothing to ask for any more.
func (c *Cluster) dueAwaited(wanted bool) (set *slotmap.Set, to slotmap.NodeID, more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	set = new(slotmap.Set)
	for slot, a := range c.mu.awaited {
		if !a.asks() {
			continue
		}
		switch ownSide := c.mu.table.sideOf(slot, a.to); {
		case ownSide != newOwner && ownSide != oldOwner:
			// The marks were taken back, or another node has become the owner.
			delete(c.mu.awaited, slot)
			c.end(a)
			continue
		case ownSide == oldOwner && !wanted && time.Since(a.since) < oldOwnerPatience:
		case to == "" || to == a.to:
			to = a.to
			set.Add(slot)
		}
		more = true
	}
	c.mu.asking = more
	return set, to, more
}

// answerAwaited ends what was asked for, with the group's answer.
func (c *Cluster) answerAwaited(set *slotmap.Set, to slotmap.NodeID, err error) {
	if err != nil {
		c.log.Warn("cluster: slots that SETSLOT has given to a node were not granted to it, and stay open: redis-cli --cluster fix", "slots", set.Ranges(), "node", to, "err", err)
	}
	var unknown []*undecided
	c.mu.Lock()
	for slot, a := range c.mu.awaited {
		if !set.Has(slot) || a.to != to {
			continue
		}
		delete(c.mu.awaited, slot)
		if a.departure != nil && mayBeGranted(err) {
			unknown, a.departure = append(unknown, a.departure), nil
		}
		c.end(a)
	}
	c.mu.Unlock()
	for _, one := range unknown {
		c.endWhenKnown(one)
	}
}

// Awaited returns a function that waits until this node's table has the grants that it has answered
// for up to now, of one slot or, if that is nil, of all; nil if it has them.
func (c *Cluster) Awaited(slot *uint16) (wait func(context.Context)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endAwaited()
	var known []<-chan struct{}
	for s, a := range c.mu.awaited {
		if slot == nil || s == *slot {
			known = append(known, a.known)
		}
	}
	if len(known) == 0 {
		return nil
	}
	hint(c.wanted)
	return func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, awaitedPatience)
		defer cancel()
		c.refresh()
		for _, ch := range known {
			select {
			case <-ch:
			case <-ctx.Done():
				return
			}
		}
	}
}

// AssignedTo is SETSLOT NODE on a replica, which has nothing to do with it: redis-cli sends that to
// a primary that has become one on the way. It is refused, as in Redis, unless the slot is the
// other node's.
func (c *Cluster) AssignedTo(slot uint16, to string) error {
	ctx, cancel := context.WithTimeout(c.patient, awaitedPatience)
	defer cancel()
	for {
		if o := c.View().Owner(slot); o != nil && string(o.ID) == to {
			return nil
		}
		t := c.grants()
		if t == nil || c.View().Node(slotmap.NodeID(to)) == nil || c.catchUp(ctx, t) != nil {
			return ErrReplicaSlots
		}
	}
}

// ErrReplicaSlots refuses SETSLOT on a replica; redis-cli goes by its text.
const ErrReplicaSlots = Refusal("Please use SETSLOT only with masters.")
