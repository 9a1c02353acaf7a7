package cluster

// SetDataLost records that this replica is no longer a copy of its shard, until it has synced
// again. A node that starts with an empty store finds that out by itself.
func (c *Cluster) SetDataLost() {
	t := c.table.Lock()
	defer c.table.Unlock()
	t.SetDataLost()
	if g := c.lease.Group(); g != nil {
		g.SetDataLost(true)
	}
	c.table.PublishDeferred()
}
