package command

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/lua"
	"github.com/cairndb/cairn/server/internal/script"
	"github.com/cairndb/cairn/server/resp"
)

var (
	errRerun   = errors.New("the script needs locks that its request does not hold")
	errTooLong = fmt.Errorf("%w: it takes too long for the event loop", errRerun)
)

// RunScript runs a script in its request's transaction. As in Redis, if the script fails, its
// earlier writes are kept. If it is aborted, all its writes are rolled back.
func (c *Ctx) RunScript(s *script.Script, keys, args [][]byte) {
	readOnly := c.Cmd.Flags&ReadOnly != 0
	if text := scriptFlagsError(c, s, readOnly); text != "" {
		c.Out.Error(text)
		return
	}
	if c.TimeLimit != nil && s.Slow() {
		c.outcome = Rerun
		return
	}
	if !c.nested {
		c.frozenMicros = 0
	}
	mark, begin := c.Txn.Mark(), len(c.Out.Buf)
	messageMark, auditMark := c.Messages.Mark(), len(c.trail.nested)
	h := scriptHosts.Get().(*scriptHost)
	h.c, h.out, h.mark, h.readOnly = c, c.Out, mark, readOnly || s.Flags&script.NoWrites != 0
	h.declares = s.Declares
	db, pooled := c.DB, cap(h.buf)
	err := h.run(s, keys, args)
	h.tally.end(c, errors.Is(err, errRerun) || c.Memory.Err() != nil)
	c.Memory.Refund(cap(h.buf) - pooled)
	c.Out, c.DB = h.out, db
	c.errorCounted = len(h.failure) > 0 && bytes.HasPrefix(c.Out.Buf[begin:], h.failure)
	h.release()
	if err == nil {
		c.escapeScriptError(begin)
		return
	}
	c.Txn.Rollback(mark)
	c.Messages.Rollback(messageMark)
	c.rollBackAudit(auditMark)
	c.Out.Buf = c.Out.Buf[:begin]
	if errors.Is(err, errRerun) {
		c.outcome = Rerun
		return
	}
	c.Out.Error(err.Error())
}

// scriptFlagsError returns the error reply if the script's declared flags do not allow this command
// to run it, or "". Dispatch has checked the other flags; see Command.ForRequest.
func scriptFlagsError(c *Ctx, s *script.Script, readOnly bool) string {
	switch {
	case !s.Declares:
	case s.Flags&script.NoCluster != 0 && c.Node.Cluster != nil:
		return "ERR Can not run script on cluster, 'no-cluster' flag is set."
	case s.Flags&script.NoWrites == 0 && readOnly:
		return "ERR Can not execute a script with write flag using *_ro command."
	case s.Flags&(script.NoWrites|script.AllowOOM) == 0 && c.Node.Store.OverLimit():
		return resp.ErrOOM
	}
	return ""
}

// scriptHost runs a script's commands on the connection's session and passes their replies to the
// script.
type scriptHost struct {
	c *Ctx
	// out holds the script's own reply while the session's writer receives the replies of its
	// commands.
	out      resp.Writer
	call     Ctx                     // context of the current command
	end      context.CancelCauseFunc // nil on the event loop; see Ctx.TimeLimit
	ctx      context.Context         // canceled by end
	readOnly bool
	declares bool // the script declares flags; maxdisk was checked before it started
	proto3   bool
	wrote    bool
	mark     int // transaction mark at the start of the script
	tally    tally
	buf      []byte // the reply to the last command
	failure  []byte // the last error reply
}

// scriptHosts is a pool of idle hosts.
var scriptHosts = sync.Pool{New: func() any { return new(scriptHost) }}

// release returns h to the pool. It keeps the reply buffer unless that is large.
func (h *scriptHost) release() {
	const maxRetained = 64 << 10
	buf := h.buf
	if cap(buf) > maxRetained {
		buf = nil
	}
	*h = scriptHost{buf: buf, tally: h.tally}
	scriptHosts.Put(h)
}

// loopScriptLimit is roughly how long a script may block an event loop.
const loopScriptLimit = 5 * time.Millisecond

// NewTimeLimit returns the Ctx.TimeLimit for one event loop.
func NewTimeLimit() *lua.Watchdog { return lua.NewWatchdog(loopScriptLimit, errTooLong) }

// run runs a script until it finishes or is aborted.
func (h *scriptHost) run(s *script.Script, keys, args [][]byte) error {
	if limit := h.c.TimeLimit; limit != nil {
		limit.Arm()
		err := s.Run(limit, h, keys, args, &h.out)
		s.RecordRun(err == errTooLong)
		return err
	}
	ctx, end := h.c.Node.Scripts.Begin(h.c.Node.Context(), s.SHA, h.c.Args)
	defer end(nil)
	h.ctx, h.end = ctx, end
	return s.Run(ctx, h, keys, args, &h.out)
}

// stop aborts the script, which rolls it back. After errRerun, the script runs again with all the
// locks and time that it needs.
func (h *scriptHost) stop(cause error) {
	if h.end == nil {
		h.c.TimeLimit.Abort(cause)
		return
	}
	h.end(cause)
}

// Call implements script.Host.
func (h *scriptHost) Call(args [][]byte) []byte {
	reply := resp.Writer{Buf: h.buf[:0], Proto3: h.proto3, Meter: &h.c.Memory}
	var counts *tally
	if h.c.TimeLimit != nil {
		counts = &h.tally
	}
	cmd, _ := h.c.table.Lookup(args)
	if text := h.admit(cmd, args); text != "" {
		reply.Error(text)
		counts.error(h.c.Node, []byte(text))
	} else {
		h.c.Txn.Fold(h.mark)
		q := &h.call
		*q = *h.c
		q.nested, q.inScript, q.tally, q.StartStreaming, q.Clock = true, true, counts, nil, 0
		q.Cmd, q.Args, q.scriptCtx = cmd, args, h.ctx
		out := q.Out
		q.Out = reply // redirect the session's output to the script
		q.Call()
		reply, q.Out = q.Out, out
	}
	h.buf = reply.Buf
	if err := h.c.Memory.Err(); err != nil { // the reply may be incomplete
		h.stop(err)
		return []byte("-OOM\r\n")
	}
	if bytes.HasPrefix(h.buf, []byte("-")) {
		h.failure = append(h.failure[:0], bytes.TrimSuffix(h.buf, []byte("\r\n"))...)
		if cmd != nil && cmd.Name == "select" && h.c.Proxied.Load() {
			h.stop(errors.New(string(h.failure[1:]))) // redis.pcall would continue in the wrong database
		}
	}
	return h.buf
}

// admit returns the error reply if the script may not run the command, or "".
func (h *scriptHost) admit(cmd *Command, args [][]byte) string {
	switch {
	case cmd == nil:
		text := "ERR Unknown Redis command called from script"
		if note := h.c.table.unsupportedNote(string(args[0])); note != "" {
			text += ": '" + string(args[0]) + "'" + note
		}
		return text
	case !cmd.ArityOK(len(args)):
		return "ERR Wrong number of args calling Redis command from script"
	case cmd.Flags&(NoScript|OwnLocks) != 0:
		return "ERR This Redis command is not allowed from script"
	case cmd.StaleError(h.c.Node) != "":
		return "ERR Can not execute the command on a stale replica"
	}
	if text := h.c.aclErrorInScript(h.c.Node, cmd, args); text != "" {
		return text
	}
	if text := h.c.keyspaceError(cmd, args); text != "" {
		h.stop(errors.New(text)) // after redis.pcall, an error looks like an empty list of keys
		return text
	}
	if h.readOnly && cmd.Flags&(Write|MayReplicate|CachesResult) != 0 {
		return "ERR Write commands are not allowed from read-only scripts."
	}
	if cmd.Flags&Write != 0 && !h.wrote { // only the script's first write can be rejected
		if text := h.c.Node.Replication.WriteRejection(); text != "" {
			return text
		}
		if cmd.Flags&DenyOOM != 0 && !h.declares && h.c.Node.Store.OverLimit() {
			return resp.ErrOOM
		}
		h.wrote = true
	}
	text, ok := h.c.AdmitNested(cmd, args)
	switch {
	case ok:
		return text
	case text != "":
		h.stop(errors.New(text))
		return text
	case !h.c.nested || !h.c.Txn.HasWorld(): // see QueueNeeds
		h.stop(errRerun)
	}
	return resp.ErrSlotMoving // seen only in a transaction that cannot run again
}

// SetProto3 implements script.Host.
func (h *scriptHost) SetProto3(on bool) { h.proto3 = on }

// Permitted implements script.Host. Unlike a denied call, it adds nothing to ACL LOG.
func (h *scriptHost) Permitted(args [][]byte) (permitted bool, invalid string) {
	cmd, _ := h.c.table.Lookup(args)
	if cmd == nil {
		return false, "ERR Invalid command passed to redis.acl_check_cmd()"
	}
	if !cmd.ArityOK(len(args)) && h.c.Follows(config.Redis8) {
		return false, "ERR Wrong number of args for redis.acl_check_cmd()"
	}
	reason, _ := h.c.DryRun(h.c.user, cmd, args)
	return reason == acl.Allowed, ""
}

// RedisVersion implements script.Host.
func (h *scriptHost) RedisVersion() config.Version { return h.c.Node.Config.RedisVersion() }

// Log implements script.Host.
func (h *scriptHost) Log(level int, text string) {
	h.c.Node.Logger.Log(context.Background(), scriptLevels[level], text)
}

var scriptLevels = [...]slog.Level{slog.LevelDebug, slog.LevelInfo, notice.Level, slog.LevelWarn}
