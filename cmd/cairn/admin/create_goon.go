package admin

import (
	"fmt"
	"slices"
)

// An attempt to form a cluster may be cut at any moment, as when the machine fails on which it
// runs. The same command then goes on: what the nodes have has to be a part of the same plan.

// goOn makes the plan agree with what nodes have of it already. An error names a node that has
// something else.
func (c *Creation) goOn() error {
	for i := range c.primaries {
		if err := c.goOnWith(i); err != nil {
			return err
		}
	}
	return nil
}

// goOnWith is goOn for one shard. Another member than planned may be its primary by now.
func (c *Creation) goOnWith(shard int) error {
	planned := c.nodes[shard]
	members := c.shard(planned)
	first, last := c.slots(shard)
	primary := planned
	for _, f := range members {
		c.begun = c.begun || len(f.others) > 0
		if len(f.self.Slots) > 0 {
			primary = f
		}
	}
	for _, f := range members {
		follows := slices.ContainsFunc(members, func(o *founder) bool { return o.id == f.self.Primary })
		serves := slices.Equal(f.self.Slots, []slotRange{{first, last}})
		if f.self.Primary != "" && !follows || len(f.self.Slots) > 0 && (f != primary || !serves) {
			return fmt.Errorf("%s: it belongs to a cluster already, and has another place there than in this plan. "+
				"Where that cluster was just being formed, give the same nodes in the same order and the same --replicas. "+
				"Else leave the node out, or have it forget the cluster by CLUSTER RESET", f.addr)
		}
	}
	if primary != planned {
		at := slices.Index(c.nodes, primary)
		c.nodes[shard], c.nodes[at] = primary, planned
		for _, f := range members {
			f.of = primary
		}
		primary.of = nil
	}
	return nil
}
