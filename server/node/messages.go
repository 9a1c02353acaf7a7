package node

import (
	"context"
	"sync"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/internal/pubsub"
)

// deferredNotices is the FIFO queue behind PublishWhenFinal.
type deferredNotices struct {
	mu      sync.Mutex
	queue   []deferredNotice
	running bool
}

func (l *deferredNotices) pending() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.running
}

// deferredNotice holds notices that wait for a log offset to become final; see waitFinal.
type deferredNotice struct {
	store   *engine.Store
	offset  engine.Offset
	notices []pubsub.Notice
}

// PublishWhenFinal publishes notices once the store's log up to offset can no longer be undone. It
// is used for background work and for connections that have closed or blocked. Notices are
// published in call order.
func (n *Node) PublishWhenFinal(store *engine.Store, offset engine.Offset, notices ...pubsub.Notice) {
	l := &n.deferred
	l.mu.Lock()
	defer l.mu.Unlock()
	// Each entry can wait for replication-acks-timeout, so those without notices are merged.
	if i := len(l.queue) - 1; i >= 0 && l.queue[i].store == store && len(l.queue[i].notices)+len(notices) == 0 {
		l.queue[i].offset = max(l.queue[i].offset, offset)
		return
	}
	l.queue = append(l.queue, deferredNotice{store, offset, notices})
	if !l.running {
		l.running = true
		n.Go(n.publishDeferred)
	}
}

func (n *Node) publishDeferred() {
	l := &n.deferred
	for {
		l.mu.Lock()
		queue := l.queue
		l.queue = nil
		l.running = len(queue) > 0
		l.mu.Unlock()
		if len(queue) == 0 {
			return
		}
		for _, deferred := range queue {
			if n.waitFinal(n.ctx, deferred.store, deferred.offset) {
				n.Events.Release()
				n.Hub.Dispatch(deferred.notices)
			}
		}
	}
}

// waitFinal waits until a store's log up to offset satisfies appendfsync, replication-acks and the
// lease. It returns false if that cannot be established.
func (n *Node) waitFinal(ctx context.Context, store *engine.Store, offset engine.Offset) bool {
	if waitStable(ctx, store, offset) != nil {
		return false
	}
	n.PinStore()
	same, acks := n.Store == store && !n.Loading(), n.Replication.NeedsAcks()
	n.UnpinStore()
	if !same || acks && n.Replication.WaitAcked(ctx, offset) != nil {
		return false
	}
	return n.mayReply()
}

// waitStable waits until a store's log up to offset satisfies appendfsync.
func waitStable(ctx context.Context, store *engine.Store, offset engine.Offset) error {
	if store.Stable() >= offset {
		return nil
	}
	if stable, err := store.FlushLog(); err != nil || stable >= offset {
		return err
	}
	return store.WaitStable(ctx, offset)
}

// mayReply reports whether the node is not a cluster primary whose lease has expired.
func (n *Node) mayReply() bool {
	return n.Cluster == nil || n.View().Self().Primary != "" || n.Cluster.MayReply()
}

// UnsubscribeAll ends a connection's subscriptions, MONITOR and tracking, and drops its queued
// messages.
func (n *Node) UnsubscribeAll(c *clients.Client) {
	if box := c.Mailbox.Load(); box != nil {
		n.Hub.UnsubscribeAll(box, true)
		n.Monitors.Remove(box)
		n.Untrack(c)
	}
}
