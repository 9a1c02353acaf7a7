package load

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

// A reply does not prove that a write survives a failover, so a load ends with remote.AwaitDurable
// on each primary that it has written to. During the load, the same command with PACE makes it wait
// for in-sync replicas that fall behind, which would otherwise leave the set.

var paceRequest = []string{remote.WaitSyncCommand, "PACE"}

// pacer decides when a connection sends paceRequest.
type pacer struct{ bytes int }

// due reports whether paceRequest must precede commands of the given size.
func (p *pacer) due(bytes int) bool {
	const interval = batchBytes / 4 // a full batch of the shortest commands
	if p.bytes += bytes; p.bytes < interval {
		return false
	}
	p.bytes = 0
	return true
}

// paceError returns an error if the reply to paceRequest shows that the shard is stalled. The
// writes report any other problem.
func paceError(v wire.Value) error {
	if v.IsError() && v.Text == resp.ErrNotInSync {
		return v.Err()
	}
	return nil
}

// pace inserts paceRequest before the commands of a batch if it is due.
func (n *lane) pace(b *batch) {
	if len(b.commands) == 0 || !b.commands[0].conn.paces || !n.pacer.due(b.bytes) {
		return
	}
	first := &b.commands[0]
	b.commands = slices.Insert(b.commands, 0, sentCommand{args: paceRequest, db: first.db, slot: -1, conn: first.conn,
		replied: func(v wire.Value, _ string) {
			if err := paceError(v); err != nil {
				n.fail(err)
			}
		}})
}

// awaitDurable calls remote.AwaitDurable for the nodes that have the answered commands. It may be
// called from any goroutine.
func (l *Loader) awaitDurable(ctx context.Context) error {
	_, now, err := l.locate(ctx)
	if err != nil {
		return fmt.Errorf("failed to confirm that the data is on disk: %w", err)
	}
	var group errgroup.Group
	for _, shard := range now.Shards {
		if l.hasWrittenTo(shard) {
			group.Go(func() error {
				if err := withConn(ctx, l.endpoint, shard.Primary, remote.AwaitDurable); err != nil {
					return fmt.Errorf("node %s: %w", shard.Primary, err)
				}
				return nil
			})
		}
	}
	for addr := range l.used.Range {
		// A node without slots is importing its first one, or else its data has moved to an owner.
		if addr := addr.(string); !slices.Contains(primaries(&now), addr) {
			group.Go(func() error {
				_ = withConn(ctx, l.endpoint, addr, remote.AwaitDurable)
				return nil
			})
		}
	}
	return group.Wait()
}

// hasWrittenTo reports whether commands were sent to a shard, or to an earlier owner of its slots.
func (l *Loader) hasWrittenTo(shard wire.Shard) bool {
	used := func(addr string) bool {
		_, ok := l.used.Load(addr)
		return ok
	}
	for _, r := range shard.Ranges {
		for slot := r[0]; slot <= r[1]; slot++ {
			if used(l.primary(slot)) {
				return true
			}
		}
	}
	return used(shard.Primary)
}
