package node

import (
	"sync"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

// feedHoldInterval is how often the holds are compared with replication-max-held.
const feedHoldInterval = 200 * time.Millisecond

// feedHolds keeps the log for the connections that read the change feed.
type feedHolds struct {
	mu       sync.Mutex
	byClient map[uint64]feedHold
	watched  bool
}

type feedHold struct {
	*engine.LogHold
	store *engine.Store
}

// HoldChanges keeps the log from an offset on, until the client calls again, disconnects, or lags by
// more than replication-max-held. The store must be pinned.
func (n *Node) HoldChanges(client uint64, from engine.Offset) {
	h := &n.feedHolds
	h.mu.Lock()
	defer h.mu.Unlock()
	if old, ok := h.byClient[client]; ok {
		defer old.Release()
		delete(h.byClient, client)
	}
	if n.holdsTooMuch(n.Store, from) {
		return
	}
	hold, err := n.Store.HoldLog(from, engine.ForChanges, nil)
	if err != nil { // the read reports it
		return
	}
	if h.byClient == nil {
		h.byClient = map[uint64]feedHold{}
	}
	if h.byClient[client] = (feedHold{hold, n.Store}); !h.watched {
		h.watched = true
		n.Go(n.limitFeedHolds)
	}
}

func (n *Node) holdsTooMuch(store *engine.Store, from engine.Offset) bool {
	limit := uint64(n.Config.ReplMaxHeld())
	return store.Following() || limit > 0 && store.End() > from+limit
}

// limitFeedHolds runs while there are holds.
func (n *Node) limitFeedHolds() {
	h := &n.feedHolds
	for watched := true; watched && wake.Sleep(n.ctx, feedHoldInterval) == nil; {
		h.mu.Lock()
		for client, hold := range h.byClient {
			if n.holdsTooMuch(hold.store, hold.Offset()) {
				hold.Release()
				delete(h.byClient, client)
			}
		}
		h.watched = len(h.byClient) > 0
		watched = h.watched
		h.mu.Unlock()
	}
}

func (h *feedHolds) release(client uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if hold, ok := h.byClient[client]; ok {
		hold.Release()
		delete(h.byClient, client)
	}
}
