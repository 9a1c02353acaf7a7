package command

import (
	"bytes"
	"slices"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/internal/audit"
	"github.com/cairndb/cairn/server/node"
)

// A command is audited when its result is known: at the end of the request, which for a nested
// command is the EXEC or script that may still roll it back, or when its background task ends.

// auditTrail holds a session's events whose results are not final.
type auditTrail struct {
	nested   []audit.Event // commands of the running EXEC or script
	waiting  *audit.Event  // the request that waits for a background task
	ifDenied *audit.Event  // replaces waiting if the task denies the request
	denials  int           // the number of recorded denials
}

// auditedCall is the state of a command before it runs. The command may change the user, the
// database and the audited classes.
type auditedCall struct {
	event   audit.Event
	enabled bool
	reply   int // offset of the reply in Out.Buf
	denials int // auditTrail.denials
}

// AuditEvent returns an event of the session's client, without a result.
func (s *Session) AuditEvent(class audit.Class, command string) audit.Event {
	return audit.Event{Class: class, User: s.user.Name, Client: s.Origin(), DB: s.DB, Command: command}
}

func (c *Ctx) beginAudit() auditedCall {
	call := auditedCall{reply: len(c.Out.Buf), denials: c.trail.denials}
	switch {
	case c.Cmd.Flags&(Admin|Audited) != 0:
		call.event = c.AuditEvent(audit.Admin, c.Cmd.Name)
	case c.Cmd.Flags&Write != 0:
		call.event = c.AuditEvent(audit.Write, c.Cmd.Name)
	default:
		return call
	}
	call.enabled = c.Node.Audit.Enabled(call.event.Class)
	return call
}

// endAudit records or holds the event of a command. returned is false if its handler panicked.
func (c *Ctx) endAudit(call *auditedCall, returned bool) {
	log, e := c.Node.Audit, call.event
	awaits := c.task != nil && !c.nested
	runsAgain := c.outcome != Replied && !awaits
	if !c.nested {
		if !returned {
			c.rollBackAudit(0)
		}
		if !runsAgain {
			log.Record(c.trail.nested...)
		}
		c.trail.nested = nil
	}
	// Some handlers, such as those of search, deny access to keys that the request does not name.
	if returned && !runsAgain && c.trail.denials == call.denials && log.Enabled(audit.Denied) {
		switch {
		case awaits && !c.user.Permissions().All():
			c.trail.ifDenied = new(c.denialEvent(c.Cmd, c.Args, acl.DeniedKey.String()))
		case c.repliedWithDenial(call.reply):
			c.auditDenial(c.Node, c.Cmd, c.Args, acl.DeniedKey.String(), 0)
			return
		}
	}
	if runsAgain || !call.enabled && (e.Class != audit.Admin || !log.Enabled(e.Class)) {
		return
	}
	e.Args, e.Result = auditArgs(c.Cmd, c.Args), audit.Unknown
	if returned && !awaits {
		c.setAuditResult(&e, call.reply)
	}
	switch {
	case awaits:
		c.trail.waiting = new(e)
	case c.nested:
		c.trail.nested = append(c.trail.nested, e)
	default:
		log.Record(e)
	}
}

// finishAudit records a request whose background task has ended, given the offset of its reply.
func (c *Ctx) finishAudit(reply int) {
	switch t := &c.trail; {
	case t.ifDenied != nil && c.repliedWithDenial(reply):
		t.waiting = t.ifDenied
	case t.waiting != nil:
		c.setAuditResult(t.waiting, reply)
	}
	c.recordWaiting(c.Node)
}

func (c *Ctx) repliedWithDenial(reply int) bool {
	return c.repliedWithError(reply) && bytes.HasPrefix(c.Out.Buf[reply:], []byte("-NOPERM "))
}

// setAuditResult derives the result from the reply at Out.Buf[reply]. It takes only the code of an
// error, because the text may quote an argument.
func (c *Ctx) setAuditResult(e *audit.Event, reply int) {
	switch {
	case c.repliedWithError(reply):
		code, _, _ := bytes.Cut(c.Out.Buf[reply+1:], []byte(" "))
		e.Result, e.Error = audit.Failed, "ERR"
		if !slices.ContainsFunc(code, func(b byte) bool { return b < 'A' || b > 'Z' }) {
			e.Error = string(code)
		}
	case c.PartialReplyErr != nil:
		e.Result, e.Error = audit.Failed, "ERR"
	default:
		e.Result = audit.OK
	}
}

// rollBackAudit marks the successful nested commands from index mark on as undone. A rollback does
// not undo commands that run outside the transaction.
func (c *Ctx) rollBackAudit(mark int) {
	for i := mark; i < len(c.trail.nested); i++ {
		e := &c.trail.nested[i]
		if e.Result == audit.OK && c.table.byFullName[e.Command].Flags&Unlocked == 0 {
			e.Result = audit.RolledBack
		}
	}
}

// recordWaiting records the request that has waited for a background task, if it is audited.
func (s *Session) recordWaiting(n *node.Node) {
	s.trail.ifDenied = nil
	if e := s.trail.waiting; e != nil {
		s.trail.waiting = nil
		n.Audit.Record(*e)
	}
}

// auditLogin records a login. An unknown user name is redacted, because it may be a password that
// was sent in the wrong position.
func (c *Ctx) auditLogin(name string, result audit.Result, reason string) {
	if !c.Node.Audit.Enabled(audit.Login) {
		return
	}
	e := c.AuditEvent(audit.Login, c.Cmd.Name)
	e.User, e.Result, e.Reason = name, result, reason
	if c.Node.Users.Get(name) == nil {
		e.User = redactedArg
	}
	c.Node.Audit.Record(e)
}

// auditDenial records a denied request. at is the index of the denied argument, or 0.
func (s *Session) auditDenial(n *node.Node, cmd *Command, args [][]byte, reason string, at int) {
	if !n.Audit.Enabled(audit.Denied) {
		return
	}
	s.trail.denials++
	e := s.denialEvent(cmd, args, reason)
	if at > 0 && !secretArg(cmd, args, at) {
		e.Object = audit.Text(args[at])
	}
	n.Audit.Record(e)
}

func (s *Session) denialEvent(cmd *Command, args [][]byte, reason string) audit.Event {
	e := s.AuditEvent(audit.Denied, cmd.Name)
	e.DB, e.Args, e.Result, e.Reason = s.QueueDB(), auditArgs(cmd, args), audit.Rejected, reason
	return e
}
