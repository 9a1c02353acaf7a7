package command

import (
	"context"
	"net"
)

// Await blocks the connection until work finishes and then calls reply. work runs in its own
// goroutine and blocks no other connection. The handler must return without replying. work must not
// access c, the session or the request; its context is canceled when the connection closes. Only
// Unlocked commands outside EXEC may use Await.
func (c *Ctx) Await(work func(context.Context), reply func(*Ctx)) {
	c.task, c.taskReply = c.Node.StartTask(work), reply
}

// AwaitTimed is Await for work that has a timeout. CLIENT UNBLOCK also ends the wait, as does a
// client that shuts down its sending side.
func (c *Ctx) AwaitTimed(work func(context.Context), reply func(*Ctx)) {
	c.Await(work, reply)
	c.task.AllowUnblock(&c.Client)
}

// AwaitDelay is Await for a request that has no effect until run is called after delay. It is
// discarded if its client disconnects first.
func (c *Ctx) AwaitDelay(delay func(context.Context), run func(*Ctx)) {
	c.Await(delay, run)
	c.delaying = true
}

// AwaitsDelay reports whether the connection is waiting in AwaitDelay.
func (s *Session) AwaitsDelay() bool { return s.delaying }

// Awaiting returns a channel that is closed when the pending request can reply, or nil if no
// request is waiting.
func (s *Session) Awaiting() <-chan struct{} {
	if s.task == nil {
		return nil
	}
	return s.task.Done()
}

// AwaitsTimed reports whether the connection is waiting in AwaitTimed.
func (s *Session) AwaitsTimed() bool { return s.task != nil && s.task.Timed() }

// Finish replies to a request whose Awaiting channel is closed.
func (c *Ctx) Finish() {
	task, answer := c.task, c.taskReply
	c.task, c.taskReply, c.querying, c.delaying = nil, nil, false, false
	reply := len(c.Out.Buf)
	if text := task.End(&c.Client); text != "" {
		c.Out.Error(text)
	} else {
		answer(c)
	}
	if reply < len(c.Out.Buf) && c.Out.Buf[reply] == '-' {
		c.Node.Stats.CountError(c.Out.Buf[reply+1:])
	}
	if c.task == nil { // the reply may have started another task
		c.finishAudit(reply)
	}
}

// Takeover takes a connection over from the server, as CAIRN.SYNC does. It returns when the
// connection has closed.
type Takeover func(conn net.Conn)
