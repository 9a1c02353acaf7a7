package node

import (
	"context"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/internal/pubsub/relay"
)

const (
	// moveTimeout is how long a node that stops or leaves waits for proxies to move subscribers.
	moveTimeout = 8 * time.Second
	movePoll    = 5 * time.Millisecond
)

// MoveSubscribers asks proxies to move their subscribers to other nodes, if there are any. The
// caller must call wait, which returns once they have moved, or after a few seconds. New
// subscribers are asked to move as well, until end is called.
func (n *Node) MoveSubscribers() (wait, end func()) {
	if n.Cluster == nil || len(n.Cluster.Reachable()) == 0 {
		return func() {}, func() {}
	}
	end = n.Hub.AnnounceLeaving()
	ctx, cancel := context.WithTimeout(n.ctx, moveTimeout)
	return func() {
		defer cancel()
		for n.Hub.HasProxied() {
			if wake.Sleep(ctx, movePoll) != nil {
				n.Logger.Warn("proxies did not move all subscribers in time; they may miss messages")
				return
			}
		}
	}, end
}

// FlushMessages waits until the reachable nodes have received the messages and the keyspace
// notifications of this node, or until ctx is done. It is part of a shutdown.
func (n *Node) FlushMessages(ctx context.Context) {
	if n.Relay == nil || !n.Relay.HasSubscribers() || ctx.Err() != nil {
		return
	}
	if n.Config.NotifyKeyspaceEvents() != "" {
		n.stopExpiry()
	}
	final, cancel := context.WithTimeout(ctx, time.Second) // the writes may never become final
	defer cancel()
	for n.Events.Release(); n.Events.Waiting() || n.deferred.pending(); n.Events.Release() {
		if wake.Sleep(final, movePoll) != nil {
			break
		}
	}
	n.SyncRelay(ctx, relay.Publications)
}

// stopExpiry leaves expired keys to the next process or primary, which can notify subscribers.
func (n *Node) stopExpiry() {
	n.PinStore()
	defer n.UnpinStore()
	if n.Loading() || n.Store.Following() {
		return
	}
	n.Store.SetActiveExpire(false)
	txn := n.Store.NewTxn()
	defer txn.Discard()
	txn.LockWorld() // waits for the deletions in progress
}

// SyncRelay waits for relay.Relay.Sync, or until ctx is done.
func (n *Node) SyncRelay(ctx context.Context, scope relay.Scope) {
	if n.Relay == nil {
		return
	}
	if done := n.Relay.Sync(scope); done != nil {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}
