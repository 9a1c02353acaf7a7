package peers

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// A node keeps an idle connection (a watch) to each node whose exit it must detect immediately. The
// connection closes when the remote process exits, long before gossip would notice. If the port
// then refuses connections, the node is suspected immediately. Only gossip detects a dead host or a
// paused process.

const (
	// Backoff between dial attempts. The port may start refusing connections slightly after the
	// existing ones close. The maximum scales with the cluster size.
	minWatchBackoff = 5 * time.Millisecond
	maxWatchBackoff = 200 * time.Millisecond
	// maxWatched limits the number of watched nodes, and therefore of connections.
	maxWatched = 1000
)

// serveWatch holds a connection open until the peer closes it.
func serveWatch(_ slotmap.NodeID, conn net.Conn) {
	defer conn.Close()
	_, _ = io.Copy(io.Discard, conn)
}

// watcher maintains the watches.
type watcher struct {
	env
	channel *Channel

	mu      sync.Mutex
	watches map[slotmap.NodeID]context.CancelFunc
}

// update starts and stops watches as nodes join and leave.
func (w *watcher) update(t *topology.Table) {
	w.mu.Lock()
	defer w.mu.Unlock()
	watched := t.Watched()
	for id, end := range w.watches {
		if !watched[id] {
			end()
			delete(w.watches, id)
		}
	}
	for id := range watched {
		if w.watches[id] != nil || len(w.watches) >= maxWatched {
			continue
		}
		ctx, end := context.WithCancel(w.ctx)
		w.watches[id] = end
		w.tasks.Go(func() { w.watch(ctx, id) })
	}
}

func (w *watcher) watch(ctx context.Context, id slotmap.NodeID) {
	pause := minWatchBackoff
	for ctx.Err() == nil {
		conn, err := w.channel.Dial(ctx, id)
		if !isLocalError(err) {
			w.refused(id, errors.Is(err, syscall.ECONNREFUSED))
		}
		if err == nil {
			stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
			_, _ = io.Copy(io.Discard, conn)
			stop()
			_ = conn.Close()
			pause = minWatchBackoff
		}
		if wake.Sleep(ctx, pause) != nil {
			return
		}
		pause = min(2*pause, maxWatchBackoff*time.Duration(w.sizeFactor()))
	}
}

// isLocalError reports whether a dial failed for a local reason and therefore reveals nothing about
// the peer.
func isLocalError(err error) bool {
	return slices.ContainsFunc([]error{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.EADDRNOTAVAIL, net.ErrClosed, context.Canceled},
		func(own error) bool { return errors.Is(err, own) })
}

// refused records whether a node's port refuses connections.
func (w *watcher) refused(id slotmap.NodeID, refused bool) {
	t, now := w.table.Lock(), w.table.Now()
	defer w.table.Unlock()
	if w.ctx.Err() == nil && t.Refused(id, refused, now) {
		t.Tick(now)
		w.table.PublishDeferred()
	}
}
