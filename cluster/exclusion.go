package cluster

import (
	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/topology"
)

// Superseded is the View.Exclusion of a node whose cluster was recovered without it.
const Superseded = topology.Superseded

const rejoinAdvice = "stop it, move its data directory away, and add it again with cairn cluster add"

// updateExclusion publishes and logs a change in the reason why this node serves nothing.
func (c *groupClient) updateExclusion(t *topology.Table, g *epoch.Group) {
	t.SetStanding(g.SupersededBy(), g.Diverged())
	why := t.Exclusion()
	if why != c.table.View().Exclusion() {
		t.UpdateHealth(c.table.Now())
		c.table.PublishDeferred()
	}
	if why == c.loggedExclusion {
		return
	}
	switch c.loggedExclusion = why; why {
	case topology.Superseded:
		c.log.Warn("cluster: this node's Raft group was superseded by a recovery; it keeps its data and serves nothing until it has rejoined. "+
			"If it was replaced or forgotten, "+rejoinAdvice, "generation", g.SupersededBy())
	case topology.Forgotten:
		c.log.Warn("cluster: the other nodes have forgotten this node; it serves nothing. To use it again, " + rejoinAdvice)
	}
}
