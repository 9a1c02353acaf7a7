package node

import (
	"context"
	"fmt"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication/throttle"
)

// A cluster of one shard is a single database for clients that know no cluster: with
// cluster-sentinel-name they find its primary as they would ask Redis's Sentinel. Each node then
// does what Sentinel does when the primary changes: it tells its subscribers, and hangs up on the
// clients of a primary that was replaced, so that these ask again.

// SolePrimary is the primary that owns all slots, nil when there is none.
func SolePrimary(v *cluster.View) *cluster.Node {
	owner := v.Owner(0)
	if owner == nil || len(owner.Slots) != 1 || owner.Slots[0].Last != slotmap.Slots-1 {
		return nil
	}
	return owner
}

// ServesPlainly reports whether clients are served that know no cluster.
func (n *Node) ServesPlainly() bool {
	return n.Cluster != nil && n.Config.ClusterSentinelName() != "" && SolePrimary(n.View()) != nil
}

// SwitchChannel is where Sentinel tells that there is another primary.
const SwitchChannel = "+switch-master"

// watchPrimary follows the state of a cluster of one shard until the node stops.
func (n *Node) watchPrimary() {
	for {
		last := n.sentinel.Load()
		if state := n.observeShard(last); state != nil {
			n.sentinel.Store(state)
			if name := n.Config.ClusterSentinelName(); name != "" && last != nil {
				if last.primary.Myself && !state.primary.Myself {
					n.dismissPlain()
				}
				n.announce(name, last, state)
			}
		}
		select {
		case <-n.Cluster.News():
			n.stirUsers()
		case <-n.ctx.Done():
			return
		}
	}
}

// Succeeding reports whether the cluster has made this node the sole primary of clients that know
// no cluster, and it is yet to begin.
func (n *Node) Succeeding() bool {
	primary := SolePrimary(n.View())
	return primary != nil && primary.Myself && n.Config.ClusterSentinelName() != "" && n.CurrentStore().Following()
}

// AwaitSuccession waits for that for a moment.
func (n *Node) AwaitSuccession(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, successionPatience)
	defer cancel()
	for n.Succeeding() && throttle.Sleep(ctx, successionPace) == nil {
	}
}

const (
	successionPatience = 2 * time.Second
	successionPace     = 5 * time.Millisecond
)

// PlainHost is a node's address for clients that connect to it without having been redirected:
// never empty or "?", as in a redirection, unless the node's address is not known.
func PlainHost(n *cluster.Node) string {
	if n.Host == "" || n.Host == "?" {
		return n.IP
	}
	return n.Host
}

// plainAddress formats a node's address for Sentinel's events.
func plainAddress(n *cluster.Node) string { return fmt.Sprintf("%s %d", PlainHost(n), plainPort(n)) }

// plainPort is the port in Sentinel's events. All subscribers receive the same event, so it is the
// TLS port only if the node has no other.
func plainPort(n *cluster.Node) int { return n.ClientPort(n.Port == 0) }

// dismissPlain hangs up on clients that know no cluster, but for those that listen: they hear
// everything on any node, and perhaps wait to be told of the new primary.
func (n *Node) dismissPlain() {
	n.Clients.Each(func(c *Client) bool {
		if c.Plain.Load() && !c.Listens() && c.Kill != nil {
			c.Kill()
		}
		return true
	})
}
