package cluster

import (
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// slotCommands implements the CLUSTER subcommands that change the owners or marks of slots. Their
// error texts match Redis's, without "ERR ". They return after nodes.conf has been saved.
type slotCommands struct {
	env
	group       *groupClient
	pending     *pendingGrants
	firstBackup *firstBackup
}

func singleSlot(slot uint16) *slotmap.Set {
	return slotmap.SetOf([]slotmap.Range{{First: slot, Last: slot}})
}

// FormationPending returns a channel that is closed when the caller should check again whether the
// Raft group controls the slots. It returns nil if that is known or the wait has timed out.
func (c *slotCommands) FormationPending() <-chan struct{} { return c.group.formationPending() }

// AwaitGroup waits for the Raft group if it is about to form, and returns an error if there is
// none.
func (c *slotCommands) AwaitGroup() error {
	if err := c.group.awaitFormation(); err != nil {
		return err
	}
	if !c.group.formed() {
		return errNotFormed
	}
	return nil
}

// RetryAfterRefresh runs a change to marks or claims. If this node rejects it based on local state,
// it refreshes the table and retries once, because the client may know of a decision that has not
// arrived here yet. That includes the Raft group's first table.
func (c *slotCommands) RetryAfterRefresh(change func() error) error {
	err := change()
	if !IsRejection(err) || c.group.awaitFormation() != nil || !c.group.formed() {
		return err
	}
	c.group.refresh()
	return change()
}

// locally returns a function that changes claims without a Raft group.
func (c *slotCommands) locally(fn func(t *topology.Table, now int64) error) func() error {
	return func() error { return c.table.Change(topology.UnlessFrozen(fn)) }
}

// AddSlots claims unassigned slots.
func (c *slotCommands) AddSlots(set *slotmap.Set) error {
	return c.group.decide(
		c.locally(func(t *topology.Table, _ int64) error { return t.AddSlots(set) }),
		func() error {
			view := c.table.View()
			if view.Self().Primary != "" {
				return topology.Reject("Slots can only be assigned to masters")
			}
			return c.group.grantSlots(set, view.Self().ID, c.abandoned(set))
		})
}

// abandoned reports whether this node knows no member of any other shard that owns some of the
// slots. That is the case after the nodes of a lost shard have been forgotten.
func (c *slotCommands) abandoned(set *slotmap.Set) bool {
	grants, view := c.table.Grants(), c.table.View()
	if grants == nil {
		return false
	}
	for _, r := range set.Ranges() {
		for s := int(r.First); s <= int(r.Last); s++ {
			owner, _ := grants.Owner(uint16(s))
			if owner != nil && !owner.Has(view.Self().ID) && slices.ContainsFunc(owner.Members, func(id slotmap.NodeID) bool { return view.Node(id) != nil }) {
				return false
			}
		}
	}
	return true
}

// DelSlots gives up claims. Claims of other nodes are ignored locally until they are received
// again. With a Raft group, other nodes' claims stay in effect unless the other node has failed or
// taking is set. taking means that this node adds the slots in the same transaction, as redis-cli
// --cluster fix does.
func (c *slotCommands) DelSlots(set *slotmap.Set, taking bool) error {
	return c.group.decide(
		c.locally(func(t *topology.Table, now int64) error { return t.DelSlots(set, now) }),
		func() error {
			if !taking {
				set = shared.Locked(c.table, func(t *topology.Table) *slotmap.Set { return t.Claimable(set) })
			}
			if set.Len() == 0 {
				return nil
			}
			return c.group.giveUpSlots(set, func() error { return nil }, func() error { return c.group.grantSlots(set, "", true) })
		})
}

// FlushSlots gives up all of this node's claims. The node must have no keys. See Assign for
// withKeys.
func (c *slotCommands) FlushSlots(withKeys func(func(keys int64) error) error) error {
	empty := func(then func() error) func() error {
		return func() error {
			return withKeys(func(keys int64) error {
				if keys > 0 {
					return topology.Reject("DB must be empty to perform CLUSTER FLUSHSLOTS.")
				}
				return then()
			})
		}
	}
	return c.group.decide(
		empty(c.locally(func(t *topology.Table, _ int64) error { t.FlushSlots(); return nil })),
		func() error {
			set := slotmap.SetOf(c.table.View().Self().Slots)
			return c.group.giveUpSlots(set, empty(func() error { return nil }), func() error {
				if set.Len() == 0 {
					return nil
				}
				return c.group.grantSlots(set, "", true)
			})
		})
}

// AnyPendingDrop reports whether any shard has yet to drop its data for a slot that it migrated
// away. Changing the slot's owner with SETSLOT would clear that state (see epoch/pending_drop.go).
// The stale data would then never be deleted and would reappear if the slot returned.
func (c *slotCommands) AnyPendingDrop(slot uint16) bool {
	t := c.table.Grants()
	return t != nil && slices.ContainsFunc(t.Shards, func(s *epoch.Shard) bool { return s.HasPendingDrop(slot) })
}

// AwaitDropped waits, for at most dropTimeout, until no shard has the slot pending drop.
func (c *slotCommands) AwaitDropped(slot uint16) {
	c.awaitDrop(func() bool { return c.AnyPendingDrop(slot) })
}

// awaitDrop waits, for at most dropTimeout, until pending returns false. It reports whether pending
// returned false.
func (c *slotCommands) awaitDrop(pending func() bool) bool {
	timedOut := time.After(dropTimeout)
	for pending() {
		select {
		case <-time.After(dropPollInterval):
		case <-timedOut:
			return false
		case <-c.tasks.WaitContext().Done():
			return false
		}
	}
	return true
}

const (
	dropTimeout      = 5 * time.Second
	dropPollInterval = 20 * time.Millisecond
)
