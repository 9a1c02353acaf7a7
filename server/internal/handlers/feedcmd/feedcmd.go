// Package feedcmd implements CAIRN.CHANGES, the change feed of one primary.
// docs/reference/changes.md defines its reply.
package feedcmd

import (
	"context"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/feed"
	"github.com/cairndb/cairn/server/node"
)

// Commands returns the rows of the family. The caller must not modify them.
func Commands() []*command.Command { return rows }

var rows = []*command.Command{{
	Name: "cairn.changes", Arity: -2, Run: changes,
	Flags: command.ReadOnly | command.NoScript | command.NoMulti | command.NoTouch | command.Unlocked | command.AfterCommit,
	Group: "generic", Since: "1.0.0", Categories: []string{"keyspace"},
	Complexity: "O(N) where N is the size of the log that is read and of the returned values",
	Summary:    "Returns the keys that have changed after a position of the change feed.",
	Args: []arg.Doc{
		arg.String("position"),
		arg.Pattern("pattern").After("MATCH").Opt().Each(), arg.Integer("db").After("DB").Opt().Each(),
		arg.Integer("count").After("COUNT").Opt(), arg.Token("payloads", "PAYLOADS").Opt(),
		arg.OneOf("mode",
			arg.Integer("milliseconds").After("BLOCK"),
			arg.Block("scan", arg.Integer("from"), arg.Integer("to")).After("SCAN"),
			arg.Block("list", arg.String("name"), arg.Integer("index")).After("LIST"),
		).Opt(),
	},
	Tips: []string{"nondeterministic_output"},
}}

const (
	// idleInterval is how often a blocked request checks the node's role and slots.
	idleInterval = time.Second
	// skipInterval is how often a blocked request reads a log whose records it does not select.
	skipInterval = 10 * time.Millisecond
)

// result is the outcome of a request.
type result struct {
	*feed.Batch
	covered       *slotmap.Set
	shard, origin string
}

func changes(c *command.Ctx) {
	q, ok := parse(c)
	if !ok || !q.authorize(c) {
		return
	}
	n := c.Node
	if q.position != nil {
		n.HoldChanges(c.ID, q.position.Offset)
	}
	var r result
	var err error
	await := c.Await
	if q.mode == modeBlock {
		await = c.AwaitTimed
	}
	await(func(ctx context.Context) { r, err = q.await(ctx, n) }, func(c *command.Ctx) {
		switch {
		case err != nil:
			c.Out.Error(errorText(err))
		case q.authorize(c): // the user's rules may have changed meanwhile
			q.reply(&c.Out, &r)
		}
	})
}

// await reads until there is something to report, or BLOCK has elapsed.
func (q *request) await(ctx context.Context, n *node.Node) (r result, err error) {
	var first *slotmap.Set
	for began := time.Now(); ; q.position = &r.Position {
		committed := n.CurrentStore().NextCommit()
		r.Batch, r.covered, err = n.ReadChanges(ctx, func(s *engine.Store, covered *slotmap.Set) (*feed.Batch, error) {
			if r.shard = string(n.View().Self().ShardID); q.position == nil {
				q.position, r.origin = new(feed.Now(s)), n.FeedOrigin(s)
			}
			q.Covers = covered.Has
			return q.read(s)
		})
		left := q.block - time.Since(began)
		if err == nil && first != nil && *first != *r.covered {
			r.covered = slotmap.Intersect(first, r.covered) // the earlier reads have skipped the others
			return r, nil
		}
		if err != nil || left <= 0 || len(r.Keys)+len(r.Resyncs) > 0 {
			return r, err
		}
		if r.LagBytes == 0 {
			if first != nil {
				wake.Sleep(ctx, min(left, skipInterval))
			}
			select {
			case <-committed:
			case <-time.After(min(left, idleInterval)):
			case <-ctx.Done():
			}
		}
		if first = r.covered; ctx.Err() != nil {
			return r, nil
		}
	}
}

func (q *request) read(s *engine.Store) (*feed.Batch, error) {
	switch {
	case q.mode == modeScan:
		return feed.Scan(s, *q.position, &q.Request, q.from, q.to)
	case q.mode == modeList:
		return feed.ReadList(s, *q.position, &q.Request, q.Databases[0], q.list, q.index)
	case q.Count == 0:
		return feed.Confirm(s, *q.position)
	}
	return feed.Read(s, *q.position, &q.Request)
}
