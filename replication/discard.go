package replication

import "context"

// beforeDiscard calls Options.BeforeDiscard if carrying out the primary's decision discards writes.
// Every log rewind, slot repair and full sync starts with such a decision.
func (c *linkConn) beforeDiscard(ctx context.Context, f fork) error {
	m := c.l.m
	shard, member := m.shard()
	switch {
	case m.o.BeforeDiscard == nil || f.at >= c.store.End():
	case f.at == 0 && shard != "" && !member: // the data stays in the shard that this node has left
	default:
		return m.o.BeforeDiscard(ctx, c.store, f.at)
	}
	return nil
}
