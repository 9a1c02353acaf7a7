package clustercmd

import (
	"context"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/server/command"
)

// clusterTrimSlots implements CLUSTER TRIMSLOTS first last.
func clusterTrimSlots(c *command.Ctx) {
	r, err := rangeOf(c.Args[2], c.Args[3])
	if err != nil {
		replyChange(c, err)
		return
	}
	n := c.Node
	var deleted int64
	c.Await(func(context.Context) {
		deleted, err = n.Moves.Trim(slotmap.SetOf([]slotmap.Range{r}), func() error { return checkForeign(n.View(), r) })
	}, func(c *command.Ctx) {
		if err != nil {
			replyChange(c, err)
			return
		}
		c.Out.Int(deleted)
	})
}

// checkForeign returns an error unless other shards are responsible for all keys in the slots.
func checkForeign(view *cluster.View, r slotmap.Range) error {
	for slot := r.First; slot <= r.Last; slot++ {
		switch {
		case view.Owner(slot) == nil:
			return reject("Slot %d is unassigned", slot)
		case view.Owns(slot) || view.Importing(slot):
			return reject("Slot %d is served by this node", slot)
		}
	}
	return nil
}
