package peers

import (
	"context"
	"sync"
	"time"
)

// flushTimeout limits the delay that an unresponsive node adds to a shutdown.
const flushTimeout = time.Second

// Flush sends this node's state directly to all nodes, because gossip would not spread it before
// this node exits. A node that is flagged as failed may have just returned.
func (m *Manager) Flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, n := range m.table.View().Nodes() {
		if !n.Myself && n.IP != "" {
			wg.Go(func() { _ = m.exchanger.exchange(ctx, n.BusAddr(), n.ID) }) // the others forward it
		}
	}
}
