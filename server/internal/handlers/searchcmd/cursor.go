package searchcmd

import (
	"cmp"
	"context"
	"errors"
	"math"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/searchnet"
	"github.com/cairndb/cairn/server/resp"
)

const defaultCursorCount = 1000

// readBatch is like read, but for a cursor. It also reserves memory for the reply, because if the
// reply failed, the cursor would skip that reply's rows.
func (g *aggregation) readBatch(ctx context.Context, out *resp.Writer, count int) (*batch, error) {
	b, err := g.read(ctx, out, count)
	if err == nil && !out.Ensure(len(b.rows.Buf)+framingBytes) {
		err = out.Meter.Err()
	}
	return b, err
}

// writeBatch writes the rows and the ID of their cursor, or 0 if the cursor has ended.
func (g *aggregation) writeBatch(out *resp.Writer, b *batch, id uint64) {
	out.Array(2)
	g.write(out, b)
	if !b.more {
		id = 0
	}
	out.Int(int64(id))
}

// openCursor replies with the first rows of g, and passes the rest to a cursor or closes g.
func (k *call) openCursor(ctx context.Context, r *aggregateRequest, g *aggregation) error {
	var id uint64
	b, err := g.readBatch(ctx, k.out, r.count)
	if err == nil && b.more {
		id, err = k.service.OpenCursor(k.caller, &searchnet.Cursor{Stream: g.stream, Count: r.count, MaxIdle: r.maxIdle})
	} else {
		defer g.stream.Close()
	}
	if err == nil {
		g.writeBatch(k.out, b, id)
	}
	return err
}

func (a *arguments) cursorID() uint64 {
	id, ok := resp.ParseInt(a.next("CURSOR"))
	if !ok {
		a.fail("Bad cursor ID")
	}
	return uint64(id)
}

// cursorRead implements FT.CURSOR READ index cursor [COUNT rows]. Later reads retain COUNT.
func cursorRead(c *command.Ctx) {
	a := &arguments{all: c.Args, at: 3}
	name, id, count := string(c.Args[2]), a.cursorID(), 0
	if a.accept("count") {
		count = a.integer("COUNT", 0, math.MaxInt)
	}
	if a.more() {
		a.failUnknown()
	}
	if a.failed(c) {
		return
	}
	maxRows := c.Node.Config.Search().MaxAggregateResults
	run(c, noSuchIndex(name), func(ctx context.Context, k *call) error {
		return k.service.ReadCursor(ctx, k.caller, id, func(ctx context.Context, cur *searchnet.Cursor) (bool, error) {
			g := &aggregation{cur.Stream, maxRows, k.service.MaxCursorBytes()}
			cur.Count = cmp.Or(count, cur.Count)
			b, err := g.readBatch(ctx, k.out, cur.Count)
			if err == nil {
				g.writeBatch(k.out, b, id)
			}
			return b.more, err
		})
	})
}

// cursorDelete implements FT.CURSOR DEL index cursor.
func cursorDelete(c *command.Ctx) {
	a := &arguments{all: c.Args, at: 3}
	id := a.cursorID()
	if a.failed(c) {
		return
	}
	run(c, errUnknownIndex, func(_ context.Context, k *call) error {
		err := k.service.DeleteCursor(k.caller, id)
		if errors.Is(err, searchnet.ErrNoCursor) {
			return replyError("Cursor does not exist")
		}
		return k.replyOK(err)
	})
}

func cursorHelp(c *command.Ctx) {
	c.ReplyHelp("FT.CURSOR",
		"READ <index> <cursor> [COUNT <rows>]", "    Return the next rows of a cursor that FT.AGGREGATE WITHCURSOR has opened.",
		"DEL <index> <cursor>", "    Delete a cursor before its end.")
}
