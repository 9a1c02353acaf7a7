package clustercmd

import (
	"fmt"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
)

// This file implements ADDSLOTS, DELSLOTS and FLUSHSLOTS, which assign unowned slots and unassign
// owned ones.

// slot parses args[i] as a slot number, or replies with an error.
func slot(c *command.Ctx, i int) (uint16, bool) {
	n, err := slotOf(c.Args[i])
	if err != nil {
		replyChange(c, err)
	}
	return n, err == nil
}

// permanentError is an error that, unlike a cluster.Rejection, no update from the Raft group can
// resolve.
type permanentError string

func (o permanentError) Error() string { return string(o) }

const errNoSlot = permanentError("Invalid or out of range slot")

func slotOf(arg []byte) (uint16, error) {
	n, ok := types.ParseInt(arg)
	if !ok || n < 0 || n >= slotmap.Slots {
		return 0, errNoSlot
	}
	return uint16(n), nil
}

func rangeOf(first, last []byte) (r slotmap.Range, err error) {
	if r.First, err = slotOf(first); err != nil {
		return r, err
	}
	if r.Last, err = slotOf(last); err == nil && r.First > r.Last {
		err = permanentError(fmt.Sprintf("start slot number %d is greater than end slot number %d", r.First, r.Last))
	}
	return r, err
}

// slotPicker collects the slots of ADDSLOTS and DELSLOTS and validates them in argument order, as
// Redis does.
type slotPicker struct {
	view  *cluster.View
	owned bool // whether the slots must be owned or unowned
	set   slotmap.Set
}

func (p *slotPicker) add(r slotmap.Range) error {
	for s := int(r.First); s <= int(r.Last); s++ {
		slot := uint16(s)
		switch hasOwner := p.view.Owner(slot) != nil; {
		case p.owned && !hasOwner:
			return reject("Slot %d is already unassigned", s)
		case !p.owned && hasOwner:
			return reject("Slot %d is already busy", s)
		case p.set.Has(slot):
			return permanentError(fmt.Sprintf("Slot %d specified multiple times", s))
		}
		p.set.Add(slot)
	}
	return nil
}

func reject(format string, args ...any) error {
	return cluster.Rejection(fmt.Sprintf(format, args...))
}

// changeClaims changes the claims on slots that must all be owned or all be unowned. bad is the
// error, if any, in the arguments that follow the ranges.
func changeClaims(c *command.Ctx, ranges []slotmap.Range, bad error, owned bool, change func(*slotmap.Set) error) {
	n := c.Node
	awaitChange(c, func() error {
		return n.Cluster.RetryAfterRefresh(func() error {
			p := slotPicker{view: n.View(), owned: owned}
			for _, r := range ranges {
				if err := p.add(r); err != nil {
					return err
				}
			}
			if bad != nil {
				return bad
			}
			return change(&p.set)
		})
	})
}

func pickSlots(c *command.Ctx, owned bool, change func(*slotmap.Set) error) {
	ranges := make([]slotmap.Range, 0, len(c.Args)-2)
	for i := 2; i < len(c.Args); i++ {
		slot, ok := slot(c, i)
		if !ok {
			return
		}
		ranges = append(ranges, slotmap.Range{First: slot, Last: slot})
	}
	changeClaims(c, ranges, nil, owned, change)
}

func pickRanges(c *command.Ctx, owned bool, change func(*slotmap.Set) error) {
	if len(c.Args)%2 != 0 {
		c.Out.Error("ERR wrong number of arguments for '" + c.Cmd.Name + "' command")
		return
	}
	var ranges []slotmap.Range
	var bad error
	for i := 2; i < len(c.Args) && bad == nil; i += 2 {
		var r slotmap.Range
		if r, bad = rangeOf(c.Args[i], c.Args[i+1]); bad == nil {
			ranges = append(ranges, r)
		}
	}
	changeClaims(c, ranges, bad, owned, change)
}

func clusterAddSlots(c *command.Ctx)      { pickSlots(c, false, c.Node.Migrations.AddSlots) }
func clusterAddSlotsRange(c *command.Ctx) { pickRanges(c, false, c.Node.Migrations.AddSlots) }
func clusterDelSlots(c *command.Ctx)      { pickSlots(c, true, delSlots(c)) }
func clusterDelSlotsRange(c *command.Ctx) { pickRanges(c, true, delSlots(c)) }

func delSlots(c *command.Ctx) func(*slotmap.Set) error {
	m, inExec := c.Node.Migrations, c.Txn != nil
	return func(set *slotmap.Set) error { return m.DelSlots(set, inExec) }
}

func clusterFlushSlots(c *command.Ctx) {
	n, withKeys := c.Node, withKeyCount(c.Node)
	awaitChange(c, func() error { return n.Cluster.FlushSlots(withKeys) })
}
