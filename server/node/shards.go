package node

import (
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/internal/pubsub"
	"github.com/cairndb/cairn/server/internal/pubsub/relay"
)

// startRelay starts relaying pub/sub messages to and from the other cluster nodes.
func (n *Node) startRelay() {
	n.Relay = relay.New(relay.Options{
		Hub: n.Hub, Peers: n.Cluster.Reachable, Dial: n.Cluster.DialMessages, Tick: n.FollowShards, Logger: n.Logger,
		IsReplica: func(id slotmap.NodeID) bool {
			view := n.View()
			peer := view.Node(id)
			return peer != nil && peer.Primary == view.Self().ID
		},
	})
	n.Cluster.HandleMessages(n.Relay.Serve)
	n.Relay.Greet()
	if n.Config.NotifyKeyspaceEvents() != "" && len(n.Cluster.Reachable()) > 0 {
		// The keys that expired while the node was down wait until it knows the subscribers.
		n.Store.PauseExpire(time.Now().Add(relay.GreetTimeout))
	}
}

// shardChannels tracks slot ownership for shard channels, which are served by the shard that owns
// the slot of their name.
type shardChannels struct {
	mu   sync.Mutex
	view *cluster.View // as of the last check
}

// FollowShards ends the subscriptions to shard channels whose slot has changed primary since the
// last call. Their clients are notified and resubscribe on the new owner.
func (n *Node) FollowShards() {
	view := n.View()
	s := &n.shards
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.view
	s.view = view
	if old == nil || view == old || n.Hub.Len(pubsub.Shard) == 0 {
		return
	}
	n.Hub.Drop(pubsub.Shard, func(name string) bool {
		slot := keys.Slot([]byte(name))
		return ownerID(view, slot) != ownerID(old, slot)
	})
}

func ownerID(view *cluster.View, slot uint16) slotmap.NodeID {
	if owner := view.Owner(slot); owner != nil {
		return owner.ID
	}
	return ""
}
