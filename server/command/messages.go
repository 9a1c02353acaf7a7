package command

import (
	"slices"

	"github.com/cairndb/cairn/server/pubsub"
)

// Messages is a connection's part in what is told without being asked for: what its commands
// publish, and what it listens to. Session.Messages is nil until it does either, so that others pay
// nothing. It belongs to the connection's owner, as the session does.
//
// What a command tells waits with the command's reply: it is dropped when the reply is taken back,
// and told when nothing can undo any more what the connection has written before. Code that has
// something to tell calls Ctx.Tell, or Node.TellLater for what no command of a connection has done.
type Messages struct {
	hub      *pubsub.Hub
	deferred []pubsub.Notice   // to tell when the connection's writes are final
	bytes    int               // of deferred
	own      []*pubsub.Message // that the connection gets behind the present reply
	before   []byte            // that it gets in front of the present reply
	// foreign is where in Out.Buf others' messages lie among replies that may be taken back.
	foreign []span
}

type span struct{ from, to int }

func (c *Ctx) messages() *Messages {
	if c.Session.Messages == nil {
		c.Session.Messages = new(Messages)
	}
	c.Session.Messages.hub = c.Node.Hub
	return c.Session.Messages
}

// Publish tells all listeners of a channel, and returns how many messages the present ones on this
// node get. Its arguments may change afterwards.
func (c *Ctx) Publish(kind pubsub.Kind, channel, payload []byte) int {
	if !c.nested && !c.revocable() {
		return c.Node.Hub.Publish(kind, channel, payload)
	}
	listeners := c.Node.Hub.Listeners(kind, channel)
	if listeners == 0 && !c.Node.PassesOn() {
		return 0
	}
	block := append(append(make([]byte, 0, len(channel)+len(payload)), channel...), payload...)
	n := pubsub.Notice{Kind: kind, Channel: block[:len(channel):len(channel)], Payload: block[len(channel):]}
	c.Tell(n)
	return listeners
}

// mostDeferred is how many bytes one script or transaction may publish, since they wait for its
// end.
const mostDeferred = 64 << 20

// DefersTooMuch reports whether so many bytes more can't wait until what was written is final.
func (c *Ctx) DefersTooMuch(size int) bool {
	return c.nested && c.Messages.DeferredBytes()+size > mostDeferred
}

// Tell has a notice told when nothing can undo any more what the connection has written until now.
// The connection itself gets it behind its present reply.
func (c *Ctx) Tell(n pubsub.Notice) {
	m := c.messages()
	if box := c.Mailbox.Load(); n.To == nil && n.But == nil && box != nil {
		m.own = append(m.own, m.hub.Own(box, n.Kind, n.Channel, n.Payload)...)
		n.But = box
	}
	m.deferred = append(m.deferred, n)
	m.bytes += len(n.Channel) + len(n.Payload)
}

// missed keeps from a mailbox that begins to listen what the connection has told before.
func (m *Messages) missed(box *pubsub.Mailbox) {
	for i := range m.deferred {
		if n := &m.deferred[i]; n.To == nil && n.But == nil {
			n.But = box
		}
	}
}

// revocable reports whether the connection has written what may still be undone.
func (s *Session) revocable() bool { return s.Conn != nil && s.Conn.Revocable() }

// Told is a place in what a connection's commands have told.
type Told struct{ deferred, own int }

// Told is where the next command begins.
func (m *Messages) Told() Told {
	if m == nil {
		return Told{}
	}
	return Told{len(m.deferred), len(m.own)}
}

// Forget drops what was told since a place, and is deferred: it speaks of what has not happened.
func (m *Messages) Forget(since Told) {
	if m == nil {
		return
	}
	for _, n := range m.deferred[since.deferred:] {
		m.bytes -= len(n.Channel) + len(n.Payload)
	}
	clear(m.deferred[since.deferred:])
	m.deferred = m.deferred[:since.deferred]
	m.own = m.own[:min(since.own, len(m.own))]
}

// HasDeferred reports whether any notice is deferred.
func (m *Messages) HasDeferred() bool { return m != nil && len(m.deferred) > 0 }

// DeferredBytes is how many bytes are deferred.
func (m *Messages) DeferredBytes() int {
	if m == nil {
		return 0
	}
	return m.bytes
}

// Release tells the deferred notices: the connection's writes are final.
func (m *Messages) Release() {
	if m == nil {
		return
	}
	m.foreign = m.foreign[:0]
	if len(m.deferred) > 0 {
		m.hub.Tell(m.deferred)
		m.Forget(Told{})
	}
}

// Orphans are the notices of a connection that ends before its writes are final.
func (m *Messages) Orphans() []pubsub.Notice {
	if m == nil {
		return nil
	}
	return slices.Clone(m.deferred)
}

// AfterReply adds to a reply, which begins at Out.Buf[start], what the command has told its own
// connection. It returns how many bytes stand in front of the reply now.
func (s *Session) AfterReply(start int) (before int) {
	m := s.Messages
	if before = len(m.before); before > 0 {
		s.Out.Buf = slices.Insert(s.Out.Buf, start, m.before...)
		m.foreign = append(m.foreign, span{start, start + before})
		m.before = nil
	}
	box := s.Mailbox.Load()
	for i, text := range m.own {
		if box != nil && box.Waiting() { // it comes behind what waits already
			box.Post(text, 0)
		} else {
			text.AppendTo(&s.Out)
		}
		m.own[i] = nil
	}
	m.own = m.own[:0]
	return before
}

// TakeMail appends what others have told the connection to its replies, about most bytes of it.
// What stands among replies that may be taken back survives them: see Foreign.
func (s *Session) TakeMail(most int) {
	if !s.HasMail() {
		return
	}
	m, from := s.mailed(), len(s.Out.Buf)
	s.Out.Buf = s.Mailbox.Load().Take(s.Out.Buf, s.Out.Proto3, most)
	if s.revocable() {
		m.foreign = append(m.foreign, span{from, len(s.Out.Buf)})
	}
}

// MailFirst has all that has come for the connection sent before its present reply.
func (s *Session) MailFirst() {
	const all = 1 << 40
	if s.HasMail() {
		m := s.mailed()
		m.before = s.Mailbox.Load().Take(m.before, s.Out.Proto3, all)
	}
}

// mailed is Messages of a connection that has mail. It may have asked for none: those of another
// connection that tracks are redirected to it.
func (s *Session) mailed() *Messages {
	if s.Messages == nil {
		s.Messages = new(Messages)
	}
	return s.Messages
}

// HasMail reports whether there is something to take.
func (s *Session) HasMail() bool {
	box := s.Mailbox.Load()
	return box != nil && box.Waiting()
}

// Foreign returns what others have told the connection among its replies from Out.Buf[from] on,
// which are about to be taken back.
func (s *Session) Foreign(from int) (texts []byte) {
	if s.Messages == nil {
		return nil
	}
	for _, f := range s.Messages.foreign {
		if f.from >= from && f.to <= len(s.Out.Buf) {
			texts = append(texts, s.Out.Buf[f.from:f.to]...)
		}
	}
	s.Messages.foreign = slices.DeleteFunc(s.Messages.foreign, func(f span) bool { return f.from >= from })
	return texts
}

// KeepForeign puts what Foreign has returned back, behind the errors that stand in for the replies.
func (s *Session) KeepForeign(texts []byte) {
	if len(texts) == 0 {
		return
	}
	from := len(s.Out.Buf)
	s.Out.Buf = append(s.Out.Buf, texts...)
	s.Messages.foreign = append(s.Messages.foreign, span{from, len(s.Out.Buf)})
}

// Restricted reports whether the connection may use few commands only: in RESP2 a client could not
// tell replies from messages.
func (s *Session) Restricted() bool { return !s.Out.Proto3 && s.Listens() }
