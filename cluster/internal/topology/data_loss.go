package topology

// A node can lose its data but keep its nodes.conf, if the file is stored elsewhere or only the
// store was deleted. Such a node knows its role but has none of its shard's data:
//
//   - A replica is not a failover candidate until it has synced with its primary again.
//   - A primary holds no lease while its shard has other members, and the Raft group promotes one
//     that has data. If an empty primary served, its replicas would sync from it and lose their
//     data too, so it does not send them its log either. If all other members are lost as well,
//     CLUSTER FAILOVER TAKEOVER starts with an empty data set.
//   - A shard without replicas starts empty, because no other copy exists.
//
// A node whose log was repaired is treated in the same way, although it keeps the rest of its data.
//
// nodes.conf records the loss until the node has data again. A node that loses nodes.conf is a new
// node with a new ID. It joins through CLUSTER MEET, and becomes a candidate once it has been
// assigned a primary and has synced with it.

// detectDataLoss checks at startup whether the store that nodes.conf refers to is gone. A single
// node skips the check, because it has no peer to recover from.
func (t *Table) detectDataLoss(was *Saved, fresh bool) {
	if was == nil || len(was.records) < 2 || !was.lost && (!fresh || was.logEpoch == 0) {
		return
	}
	t.SetDataLost()
}

// SetDataLost records that this node has none of its shard's data.
func (t *Table) SetDataLost() {
	t.logEpoch, t.me().Lost, t.quarantined = 0, true, false
	t.touch()
}

// DataLost reports whether this node has lost its data.
func (t *Table) DataLost() bool { return t.me().Lost }

// LogEpoch returns the epoch of the primary whose log this node's log continues, or 0 if the node
// has none of its shard's data.
func (t *Table) LogEpoch() uint64 { return t.logEpoch }

// SamePrimary reports whether this node's log continues its shard's current grant. A replica that
// the Raft group has forgotten still follows the primary of its former shard.
func (t *Table) SamePrimary() bool {
	s := t.ShardOf(t.self)
	if s == nil {
		s = t.ShardOf(t.me().Primary)
	}
	return s != nil && t.logEpoch != 0 && s.Epoch == t.logEpoch
}

// SetLogEpoch records that this node's log continues the epoch of role r, and reports whether that
// changed the table. It does nothing if r is no longer the desired role. The node then has data
// again, or has become primary without it.
func (t *Table) SetLogEpoch(r Role) bool {
	at, me := max(r.Epoch, 1), t.me()
	if t.logEpoch == at || t.PrimaryOf(t.self) != r.Primary || t.epochOf(me) != r.Epoch {
		return false
	}
	t.logEpoch = at
	t.quarantined = t.Quarantined() // a promotion ends the quarantine
	if me.Lost {
		me.Lost = false
		t.touch()
	}
	return true
}
