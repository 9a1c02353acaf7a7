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

// BeforeSync must succeed before this replica writes anything that it receives from a primary.
func (c *Cluster) BeforeSync() error {
	if c.table.View().Synced() {
		return nil
	}
	c.table.Lock().AbandonStore()
	c.table.Unlock()
	return c.table.Save()
}
