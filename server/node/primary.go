package node

import (
	"context"
	"fmt"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/internal/clients"
)

// A single-shard cluster looks like one database to clients that are not cluster-aware. If
// cluster-sentinel-name is set, they discover its primary with the Redis Sentinel protocol. When
// the primary changes, each node behaves like Sentinel: it notifies its subscribers, and the
// demoted primary disconnects its clients so that they look up the primary again.

// SolePrimary returns the primary that owns all slots, or nil.
func SolePrimary(v *cluster.View) *cluster.Node {
	owner := v.Owner(0)
	if owner == nil || len(owner.Slots) != 1 || owner.Slots[0].Last != slotmap.Slots-1 {
		return nil
	}
	return owner
}

// InSentinelMode reports whether the node serves clients that are not cluster-aware.
func (n *Node) InSentinelMode() bool {
	return n.Cluster != nil && n.Config.ClusterSentinelName() != "" && SolePrimary(n.View()) != nil
}

// SwitchChannel is the channel on which Sentinel announces a new primary.
const SwitchChannel = "+switch-master"

// watchPrimary tracks the state of a single-shard cluster until the node stops.
func (n *Node) watchPrimary() {
	for {
		changed, last := n.Cluster.ViewChanged(), n.sentinel.Load()
		if state := n.observeShard(last); state != nil {
			n.sentinel.Store(state)
			if name := n.Config.ClusterSentinelName(); name != "" && last != nil {
				if last.primary.Myself && !state.primary.Myself {
					n.disconnectUnawareClients()
				}
				n.announce(name, last, state)
			}
		}
		select {
		case <-changed:
		case <-n.ctx.Done():
			return
		}
	}
}

// PromotionPending reports whether the cluster has made this node the sole primary in Sentinel
// mode, but the node has not taken over yet.
func (n *Node) PromotionPending() bool {
	primary := SolePrimary(n.View())
	return primary != nil && primary.Myself && n.Config.ClusterSentinelName() != "" && n.CurrentStore().Following()
}

// AwaitPromotion waits up to promotionWaitTimeout for a pending promotion to complete.
func (n *Node) AwaitPromotion(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, promotionWaitTimeout)
	defer cancel()
	for n.PromotionPending() && wake.Sleep(ctx, promotionPollInterval) == nil {
	}
}

const (
	promotionWaitTimeout  = 2 * time.Second
	promotionPollInterval = 5 * time.Millisecond
)

// DirectHost returns a node's host for clients that connect to it without a redirect. Unlike the
// host in a redirect, it is never empty or "?", unless the node's address is unknown.
func DirectHost(n *cluster.Node) string {
	if n.Host == "" || n.Host == "?" {
		return n.IP
	}
	return n.Host
}

// sentinelAddress formats a node's address for Sentinel events.
func sentinelAddress(n *cluster.Node) string {
	return fmt.Sprintf("%s %d", DirectHost(n), sentinelPort(n))
}

// sentinelPort returns the port for Sentinel events. All subscribers receive the same event, so it
// is the TLS port only if the node has no other.
func sentinelPort(n *cluster.Node) int { return n.ClientPort(n.Port == 0) }

// disconnectUnawareClients disconnects the clients that are not cluster-aware. Subscribers stay
// connected: they receive all messages on any node, and may be waiting for the announcement of the
// new primary.
func (n *Node) disconnectUnawareClients() {
	n.Clients.Each(func(c *clients.Client) bool {
		if c.ClusterUnaware.Load() && !c.Subscribed() && c.Kill != nil {
			c.Kill()
		}
		return true
	})
}
