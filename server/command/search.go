package command

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/engine/search/guard"
	"github.com/cairndb/cairn/server/internal/budget"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/internal/searchnet"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// SearchWork calls Node.Search and writes the complete reply to out. An error replaces that reply.
// Its text is sent as it is, without the prefix ERR, unless it is an error of the store.
type SearchWork func(ctx context.Context, caller searchnet.Caller, out *resp.Writer) error

const (
	// queryGrace is how long a query may continue after its client has shut down its sending side.
	// That looks the same as a disconnect, but the client may still be waiting for the reply.
	queryGrace = time.Second
	// nestedQueryTimeout replaces a search-timeout of 0 for a query that holds the world lock.
	nestedQueryTimeout = 5 * time.Second
)

var (
	errQueryAbandoned = errors.New("ERR the query was canceled because the client has closed the connection")
	errQueryShutdown  = errors.New("ERR the query was canceled because the server is shutting down")
	errChangeShutdown = errors.New(resp.ErrWriteUncertain + "the server is shutting down")
)

// RunSearch runs the work of a command that has the flag Search. The handler must return without
// replying. work must not access c or the request: it runs in its own goroutine, and its context is
// canceled when the client is killed. In EXEC or a script it runs synchronously, under the world
// lock.
//
// A command that is ReadOnly is a query. It is also canceled when the client disconnects, and may
// hold the world lock only for search-timeout.
func (c *Ctx) RunSearch(work SearchWork) {
	n := c.Node
	caller := searchnet.Caller{DB: c.DB, ReadOnly: c.ReadOnlyMode, User: c.user.Name}
	out := &resp.Writer{Proto3: c.Out.Proto3}
	query := c.Cmd.Flags&ReadOnly != 0
	if c.nested {
		caller.Txn, out.Meter = c.Txn, c.Txn
		ctx := c.scriptCtx
		if ctx == nil {
			ctx = n.Context()
		}
		if query {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, cmp.Or(n.Config.Search().Timeout, nestedQueryTimeout))
			defer cancel()
		}
		replySearch(c, out, explainSearchError(n, query, false, work(ctx, caller, out)))
		return
	}
	var err error
	var took time.Duration
	reserved := c.Memory.Reserved() > budget.Small
	memory, request := c.searchMemory()
	run := func(ctx context.Context) {
		start := time.Now()
		err = work.metered(memory.Start(ctx), n, caller, out, request)
		took = time.Since(start)
		err = explainSearchError(n, query, query && ctx.Err() != nil, err)
	}
	if reserved || request > budget.Small {
		// The budget already bounds such requests, and the running commands may need their memory.
		c.task = n.StartTask(run)
	} else {
		c.task = n.StartSearch(query, clients.QueuedWork{Run: run, Bytes: int64(request), Skip: func(ctx context.Context) {
			memory.Close()
			if err = ctx.Err(); err == nil {
				err = errors.New(MemoryError(n, 0))
			}
			err = explainSearchError(n, query, query && ctx.Err() != nil, err)
		}})
	}
	c.outcome, c.querying = Searching, query
	c.taskReply = func(c *Ctx) {
		c.outcome = Replied
		memory.ReturnToParent()
		reply := len(c.Out.Buf)
		replySearch(c, out, err)
		if c.Proxied.Load() { // some errors start with the name of the index
			c.escapeError(reply, "ERR", FarewellCode)
		}
		failed := reply < len(c.Out.Buf) && c.Out.Buf[reply] == '-'
		c.tally.call(c, c.Cmd, took, failed)
		observe(c, took, reply)
	}
}

// NewSpool returns a spool for the work of the following RunSearch, or nil in EXEC or a script. If
// the work succeeds, the contents of the spool are sent after its output.
func (c *Ctx) NewSpool() *searchnet.Spool {
	if c.nested {
		return nil
	}
	c.Spool = c.Node.Search.NewSpool()
	return c.Spool
}

// AwaitsQuery reports whether the connection is waiting for a query that AbandonQuery can end.
func (s *Session) AwaitsQuery() bool { return s.task != nil && s.querying }

// AbandonQuery cancels any running query after queryGrace. Drivers call it when the client
// has shut down its sending side. The requests after the query still run.
func (s *Session) AbandonQuery() {
	if s.AwaitsQuery() {
		s.querying = false
		time.AfterFunc(queryGrace, s.task.Cancel)
	}
}

// searchMemory returns a separate account for the work, because the session's account belongs to
// another goroutine. It also returns the size of the handler's copy of the request. A large request
// moves its reservation to the new account, so that no further large request is read while the copy
// waits.
func (c *Ctx) searchMemory() (memory *budget.Task, request int) {
	const argumentBytes = 32
	for _, arg := range c.Args {
		request += argumentBytes + len(arg)
	}
	memory = c.Memory.NewTask()
	if request > budget.Small && len(c.Out.Buf) <= budget.Small {
		memory.TakeFromParent()
	}
	return memory, request
}

// metered is like call, but passes the memory account in ctx. When it returns, the account holds
// only the memory of the reply.
func (w SearchWork) metered(ctx context.Context, n *node.Node, caller searchnet.Caller, out *resp.Writer, request int) error {
	memory := budget.TaskOf(ctx)
	out.Meter = memory
	err := memory.Charge(request)
	if err == nil {
		err = cmp.Or(w.call(ctx, caller, out), memory.Err())
	}
	if neededBytes := memory.NeededBytes(); neededBytes > 0 {
		err = errors.New(MemoryError(n, neededBytes))
	}
	if err != nil {
		out.Buf = nil
	}
	memory.End(cap(out.Buf))
	return err
}

// call runs w. It turns a panic into an error, as dispatch does for the handlers that it calls.
func (w SearchWork) call(ctx context.Context, caller searchnet.Caller, out *resp.Writer) (err error) {
	defer guard.Recover(&err)
	return w(ctx, caller, out)
}

// explainSearchError replaces an error that is only the consequence of a panic or a cancellation.
// Cancellations that are not handled here come from a closed connection or a killed script, so no
// client receives their error.
func explainSearchError(n *node.Node, query, abandoned bool, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, guard.ErrPanic):
		n.Logger.Error("search command panicked", "err", err)
		return errors.New(resp.ErrInternal)
	case n.Context().Err() != nil && query:
		return errQueryShutdown
	case n.Context().Err() != nil && errors.Is(err, context.Canceled):
		return errChangeShutdown
	case abandoned:
		return errQueryAbandoned
	}
	return err
}

func replySearch(c *Ctx, out *resp.Writer, err error) {
	if err == nil && len(c.Out.Buf) == 0 && cap(c.Out.Buf) < len(out.Buf) && !c.nested {
		c.Out.Buf = out.Buf
		return
	}
	if err == nil {
		c.Out.Raw(out.Buf)
		return
	}
	text := ErrorText(err)
	if text == "ERR "+err.Error() { // not an error of the store
		text = err.Error()
	}
	c.Out.Error(text)
}
