package replcmd

import (
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/replication"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// CAIRN.WAITSYNC [PACE] serves bulk loads. WAITAOF cannot, because it needs a number of replicas,
// and the in-sync set may change during the wait. The reply is the number of awaited replicas.

// syncTimeout limits the wait for replicas to sync. One that lags leaves the set much earlier.
const syncTimeout = 20 * time.Second

func waitSync(c *command.Ctx) {
	switch {
	case len(c.Args) == 1:
		awaitSynced(c)
	case len(c.Args) == 2 && command.EqualFold(c.Args[1], "pace"):
		pace(c)
	default:
		c.SyntaxError()
	}
}

// awaitSynced waits until all writes so far are on the disks of this node and its in-sync replicas.
func awaitSynced(c *command.Ctx) {
	node, store, rep := c.Node, c.Node.Store, c.Node.Replication
	primaryTerm := rep.PrimaryTerm()
	if store.Following() {
		c.Out.Error("ERR CAIRN.WAITSYNC cannot be used with replica instances.")
		return
	}
	off := store.End()
	var err error
	c.Await(func(ctx context.Context) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(primaryTerm, cancel)()
		synced := make(chan error, 1)
		node.Go(func() { synced <- store.Log().Sync() })
		select {
		case err = <-synced:
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err == nil && rep.Acks().Awaited() > 0 {
			err = rep.WaitAcked(ctx, off) // from now on, a replica that lacks off counts as lagging
		}
		if err == nil {
			ctx, cancel := context.WithTimeout(ctx, syncTimeout)
			defer cancel()
			err = rep.Acks().WaitInSync(ctx, off, replication.Synced)
		}
	}, func(c *command.Ctx) { replyInSync(primaryTerm, c, err) })
}

// pace waits while an in-sync replica is so far behind that further writes could remove it.
func pace(c *command.Ctx) {
	store, rep := c.Node.Store, c.Node.Replication
	acks, primaryTerm := rep.Acks(), rep.PrimaryTerm()
	if store.Following() { // the writes that follow are redirected
		c.Out.Int(0)
		return
	}
	off := acks.PaceTarget(store.End())
	if acks.InSyncHave(off, replication.Stable) {
		c.Out.Int(int64(acks.Awaited()))
		return
	}
	limit, _ := rep.AcksTimeout()
	var err error
	c.Await(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		defer context.AfterFunc(primaryTerm, cancel)()
		if _, err = store.FlushLog(); err == nil {
			err = rep.WaitAcked(ctx, off)
		}
		if err == nil {
			err = acks.WaitInSync(ctx, off, replication.Stable)
		}
	}, func(c *command.Ctx) { replyInSync(primaryTerm, c, err) })
}

func replyInSync(primaryTerm context.Context, c *command.Ctx, err error) {
	switch {
	case primaryTerm.Err() != nil:
		c.Out.Error(resp.ErrRoleChanged)
	case errors.Is(err, context.DeadlineExceeded):
		c.Out.Error(resp.ErrNotInSync)
	case err != nil:
		c.Fail(err)
	default:
		c.Out.Int(int64(c.Node.Replication.Acks().Awaited()))
	}
}
