package cluster

import (
	"context"

	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// Marks returns this node's MIGRATING and IMPORTING slots, formatted as in CLUSTER NODES.
func (c *slotCommands) Marks() []string { return shared.Locked(c.table, (*topology.Table).Marks) }

// Migrate marks a slot as MIGRATING to a node.
func (c *slotCommands) Migrate(slot uint16, to string) error {
	return c.awaitMark(c.MigrateNoWait(slot, to))
}

// Import marks a slot as IMPORTING from a node.
func (c *slotCommands) Import(slot uint16, from string) error {
	const attempts = 4 // redis-cli does not retry
	for i := 1; ; i++ {
		if err := c.firstBackup.await(); err == nil {
			break
		} else if i == attempts || c.tasks.WaitContext().Err() != nil {
			return err
		}
	}
	return c.awaitMark(c.ImportNoWait(slot, from))
}

// MigrateNoWait is like Migrate but does not wait for the disk. If the disk is busy, saved is
// false, and the caller must call SaveMarks before it replies.
func (c *slotCommands) MigrateNoWait(slot uint16, to string) (saved bool, err error) {
	id := slotmap.NodeID(to)
	return c.table.Mark(topology.MigratingLine(slot, id), func(t *topology.Table) error { return t.Migrate(slot, id) })
}

// ImportNoWait is like Import but does not wait for the disk. See MigrateNoWait.
func (c *slotCommands) ImportNoWait(slot uint16, from string) (saved bool, err error) {
	id := slotmap.NodeID(from)
	return c.table.Mark(topology.ImportingLine(slot, id), func(t *topology.Table) error { return t.Import(slot, id) })
}

// Stable clears both marks of a slot.
func (c *slotCommands) Stable(slot uint16) error {
	return c.awaitMark(c.table.Mark(topology.StableLine(slot), func(t *topology.Table) error { t.Stable(slot); return nil }))
}

// SaveMarks appends all queued marks to nodes.conf.
func (c *slotCommands) SaveMarks() error { return c.table.SaveMarks() }

// awaitMark waits until a mark has been appended, unless saved is set.
func (c *slotCommands) awaitMark(saved bool, err error) error {
	if saved {
		return err
	}
	return c.SaveMarks()
}

// Assign assigns a slot to a node (SETSLOT NODE). withKeys must call its argument with the number
// of keys that this node has in the slot, while no command accesses the slot. Assign waits for the
// grant outside withKeys. This is safe because no key can be added to a slot while this node is
// giving it up.
func (c *slotCommands) Assign(slot uint16, to string, withKeys func(func(keys int64) error) error) error {
	id := slotmap.NodeID(to)
	return c.group.decide(
		func() error {
			return withKeys(func(keys int64) error { return c.assignLocally(slot, id, keys) })
		},
		func() error {
			var left int64
			count := func() error { return withKeys(func(keys int64) error { left = keys; return nil }) }
			if ok, err := c.assignSoon(slot, id, func() (int64, error) { err := count(); return left, err }); ok || err != nil {
				return err
			}
			requestGrant := func() error { return c.assign(slot, id, left) }
			if id != c.table.View().Self().ID {
				return c.group.giveUpSlots(singleSlot(slot), count, requestGrant)
			}
			if c.AwaitDropped(slot); c.table.View().HasPendingDrop(slot) {
				return topology.ErrPendingDrop
			}
			if err := count(); err != nil {
				return err
			}
			return requestGrant()
		})
}

// assignLocally assigns a slot while there is no Raft group. An assignment to another node may be
// saved later, because a restarting node learns of the newer claim before it serves.
func (c *slotCommands) assignLocally(slot uint16, to slotmap.NodeID, keys int64) error {
	assign := topology.UnlessFrozen(func(t *topology.Table, now int64) error { return t.Assign(slot, to, keys, now) })
	if to == c.table.View().Self().ID {
		return c.table.Change(assign)
	}
	return c.table.ChangeDeferred(assign)
}

// assign assigns a slot through a grant of the Raft group. It relies on the SETSLOT protocol to
// ensure that the previous owner has no keys left in the slot and redirects requests for new keys.
// An uninvolved node only refreshes its table, so that its clients also see the new owner, if any,
// once it has replied.
func (c *slotCommands) assign(slot uint16, to slotmap.NodeID, keys int64) error {
	v := c.table.View()
	self := v.Self().ID
	// redis-cli contacts the target first, so the slot has usually been granted by now.
	if o := v.Owner(slot); to != self && (o == nil || o.ID != to) {
		c.group.refresh()
	}
	t := c.table.Lock()
	needsGrant, err := t.MayGrant(slot, to, keys)
	c.table.Unlock()
	if err != nil {
		return err
	}
	if needsGrant {
		set := singleSlot(slot)
		if to == self {
			defer c.table.Views().Expect(set)()
		}
		if err := c.group.grantSlots(set, to, true); err != nil {
			return err
		}
	}
	if keys != 0 && to != self {
		return nil
	}
	return c.Stable(slot) // the grant is durable on the voters
}

// assignSoon assigns a slot to a node without waiting for the Raft group. ok is false if the caller
// must wait for a grant instead. count returns the number of keys that this node has in the slot.
func (c *slotCommands) assignSoon(slot uint16, to slotmap.NodeID, count func() (int64, error)) (ok bool, err error) {
	if c.AnyPendingDrop(slot) {
		return false, nil
	}
	c.pending.awaitOverdue()
	return c.pending.assign(slot, to, count)
}

// TryAssign is a non-blocking Assign. It returns false, having changed nothing, unless it can
// complete the assignment without waiting. count must fail instead of blocking.
func (c *slotCommands) TryAssign(slot uint16, to string, count func() (int64, error)) (done bool) {
	decided := shared.Locked(c.table, func(t *topology.Table) bool { return t.Formed() && !t.FormationPending() })
	if !decided || c.AnyPendingDrop(slot) {
		return false
	}
	done, err := c.pending.assign(slot, slotmap.NodeID(to), count)
	return done && err == nil
}

// PendingGrants returns a function that waits until this node's table contains the assignments that
// the node has acknowledged so far, for one slot or, if slot is nil, for all. It returns nil if
// none are pending.
func (c *slotCommands) PendingGrants(slot *uint16) (wait func(context.Context)) {
	return c.pending.waiter(slot)
}

// ExpediteGrants requests any deferred grant immediately. It is called when a command starts
// waiting for a slot.
func (c *slotCommands) ExpediteGrants() { c.pending.expedite() }

// AssignedTo implements SETSLOT NODE on a replica. redis-cli sends the command to a primary that
// may have become a replica during the reshard. As in Redis, it is rejected unless the slot already
// belongs to the given node.
func (c *slotCommands) AssignedTo(slot uint16, to string) error {
	ctx, cancel := context.WithTimeout(c.tasks.WaitContext(), pendingGrantTimeout)
	defer cancel()
	for {
		if o := c.table.View().Owner(slot); o != nil && string(o.ID) == to {
			return nil
		}
		t := c.table.Grants()
		if t == nil || c.table.View().Node(slotmap.NodeID(to)) == nil || c.group.catchUp(ctx, t) != nil {
			return ErrReplicaSlots
		}
	}
}

// ErrReplicaSlots rejects SETSLOT on a replica. redis-cli matches on its text.
const ErrReplicaSlots = Rejection("Please use SETSLOT only with masters.")
