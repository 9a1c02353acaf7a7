package command

import (
	"slices"

	"github.com/cairndb/cairn/server/internal/pubsub"
	"github.com/cairndb/cairn/server/internal/pubsub/relay"
)

// Messages is a connection's state for out-of-band messages: those that its commands publish and
// those that it receives. Session.Messages stays nil until it is needed, so connections without
// such messages have no overhead. Like the session, it is accessed only by the connection's owner.
//
// A message from a command is held back together with the command's reply. It is dropped if the
// reply is retracted, and published once the connection's earlier writes can no longer be rolled
// back. To publish, call Ctx.Notify, or Node.PublishWhenFinal for events that no command caused.
type Messages struct {
	hub      *pubsub.Hub
	deferred []pubsub.Notice   // published when the connection's writes are final
	bytes    int               // size of deferred
	own      []*pubsub.Message // for this connection, after the current reply
	before   []byte            // for this connection, before the current reply
	// received locates messages from other connections in Out.Buf, among replies that may be
	// retracted.
	received []span
	unsynced relay.Scope // see SyncPeers
}

type span struct{ from, to int }

func (c *Ctx) messages() *Messages {
	if c.Session.Messages == nil {
		c.Session.Messages = new(Messages)
	}
	c.Session.Messages.hub = c.Node.Hub
	return c.Session.Messages
}

// AcceptMessages prepares the connection to receive out-of-band messages.
func (c *Ctx) AcceptMessages() { c.messages() }

// SubscriberMailbox returns the mailbox for the subscriptions that the command is about to add.
func (c *Ctx) SubscriberMailbox() *pubsub.Mailbox {
	m, box := c.messages(), c.Inbox()
	if !box.Subscribed() {
		m.excludeDeferred(box)
		box.Proxied = c.Proxied.Load()
	}
	return box
}

// CoversCluster reports whether the connection sees the whole cluster's subscriptions of a kind.
func (c *Ctx) CoversCluster(kind pubsub.Kind) bool {
	return c.Proxied.Load() && kind != pubsub.Shard && c.Node.Relay != nil
}

// SyncPeers makes the reply wait for relay.Relay.Sync. Further requests run meanwhile, so that a
// pipeline waits once.
func (c *Ctx) SyncPeers(scope relay.Scope) { c.messages().unsynced |= scope }

// Unsynced reports whether a reply has yet to wait because of SyncPeers.
func (m *Messages) Unsynced() bool { return m != nil && m.unsynced != 0 }

// TakeUnsynced returns the scopes that were passed to SyncPeers since the last call.
func (m *Messages) TakeUnsynced() (scope relay.Scope) {
	if m != nil {
		scope, m.unsynced = m.unsynced, 0
	}
	return scope
}

// Publish sends a message to all subscribers of a channel, and returns the number of deliveries to
// the current subscribers on this node, or on all nodes if CoversCluster. The caller may reuse
// channel and payload afterwards.
func (c *Ctx) Publish(kind pubsub.Kind, channel, payload []byte) (n int) {
	if c.CoversCluster(kind) {
		c.SyncPeers(relay.Publications)
		n = c.Node.Relay.Receivers(channel) // first, because a subscriber may leave on receipt
	}
	return n + c.publish(kind, channel, payload)
}

func (c *Ctx) publish(kind pubsub.Kind, channel, payload []byte) int {
	if !c.nested && !c.revocable() {
		return c.Node.Hub.Publish(kind, channel, payload)
	}
	subscribers := c.Node.Hub.Receivers(kind, channel)
	if subscribers == 0 && !c.Node.ForwardsMessages() {
		return 0
	}
	if c.Memory.Charge(len(channel)+len(payload)) != nil {
		return 0
	}
	block := append(append(make([]byte, 0, len(channel)+len(payload)), channel...), payload...)
	n := pubsub.Notice{Kind: kind, Channel: block[:len(channel):len(channel)], Payload: block[len(channel):]}
	c.Notify(n)
	return subscribers
}

// maxDeferred is the maximum number of bytes that one script or transaction may publish, because
// its messages are held until it ends.
const maxDeferred = 64 << 20

// ExceedsDeferLimit reports whether deferring size more bytes would exceed maxDeferred.
func (c *Ctx) ExceedsDeferLimit(size int) bool {
	return c.nested && c.Messages.DeferredBytes()+size > maxDeferred
}

// Notify publishes a notice once the connection's writes so far can no longer be rolled back. The
// connection itself receives it after its current reply, unless it needs the notice's stamp.
func (c *Ctx) Notify(n pubsub.Notice) {
	m := c.messages()
	if box := c.Mailbox.Load(); n.To == nil && n.Except == nil && box != nil && !box.Proxied {
		m.own = append(m.own, m.hub.MessagesFor(box, n.Kind, n.Channel, n.Payload)...)
		n.Except = box
	}
	m.deferred = append(m.deferred, n)
	m.bytes += len(n.Channel) + len(n.Payload)
}

// excludeDeferred prevents a newly subscribed mailbox from receiving the notices that its
// connection deferred earlier.
func (m *Messages) excludeDeferred(box *pubsub.Mailbox) {
	for i := range m.deferred {
		if n := &m.deferred[i]; n.To == nil && n.Except == nil {
			n.Except = box
		}
	}
}

// revocable reports whether the connection has writes that may still be rolled back.
func (s *Session) revocable() bool { return s.Conn != nil && s.Conn.Revocable() }

// MessageMark is a position in the sequence of messages from a connection's commands.
type MessageMark struct{ deferred, own int }

// Mark returns the current position, for use with Rollback.
func (m *Messages) Mark() MessageMark {
	if m == nil {
		return MessageMark{}
	}
	return MessageMark{len(m.deferred), len(m.own)}
}

// Rollback drops the deferred messages that were added after the mark, because the writes that they
// describe were rolled back.
func (m *Messages) Rollback(since MessageMark) {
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

// DeferredBytes returns the size of the deferred notices.
func (m *Messages) DeferredBytes() int {
	if m == nil {
		return 0
	}
	return m.bytes
}

// Release publishes the deferred notices. It is called when the connection's writes are final.
func (m *Messages) Release() {
	if m == nil {
		return
	}
	m.received = m.received[:0]
	if len(m.deferred) > 0 {
		m.hub.Dispatch(m.deferred)
		m.Rollback(MessageMark{})
	}
}

// OrphanedNotices returns the deferred notices of a connection that closes before its writes are
// final.
func (m *Messages) OrphanedNotices() []pubsub.Notice {
	if m == nil {
		return nil
	}
	return slices.Clone(m.deferred)
}

// AfterReply adds the command's messages for its own connection around the reply that starts at
// Out.Buf[start]. It returns the number of bytes inserted before the reply.
func (s *Session) AfterReply(start int) (before int) {
	m := s.Messages
	if before = len(m.before); before > 0 {
		s.Out.Buf = slices.Insert(s.Out.Buf, start, m.before...)
		m.received = append(m.received, span{start, start + before})
		m.before = nil
	}
	box := s.Mailbox.Load()
	for i, text := range m.own {
		if box != nil && box.Pending() { // preserve the order of queued messages
			box.Post(text, 0)
		} else {
			text.AppendTo(&s.Out)
		}
		m.own[i] = nil
	}
	m.own = m.own[:0]
	return before
}

// TakeMail appends roughly up to limit bytes of messages from the mailbox to the replies. Messages
// placed among replies that may be retracted survive the retraction; see ExtractReceived. For
// split, see pubsub.Mailbox.TakePiece.
func (s *Session) TakeMail(limit int, split bool) {
	if !s.HasMail() {
		return
	}
	m, from := s.ensureMessages(), len(s.Out.Buf)
	s.Out.Buf = s.Mailbox.Load().TakePiece(s.Out.Buf, s.Out.Proto3, limit, split)
	if s.revocable() {
		m.received = append(m.received, span{from, len(s.Out.Buf)})
	}
}

// MailFirst arranges for all messages in the mailbox to be sent before the current reply.
func (s *Session) MailFirst() {
	const all = 1 << 40
	if s.HasMail() {
		m := s.ensureMessages()
		m.before = s.Mailbox.Load().Take(m.before, s.Out.Proto3, all)
	}
}

// ensureMessages returns s.Messages, allocating it if necessary. A connection can receive messages
// without having subscribed, if another connection redirects its tracking invalidations to it.
func (s *Session) ensureMessages() *Messages {
	if s.Messages == nil {
		s.Messages = new(Messages)
	}
	return s.Messages
}

// InMessage reports whether the output ends inside a message, so that no reply may follow yet.
func (s *Session) InMessage() bool {
	return s.Messages != nil && s.HasMail() && s.Mailbox.Load().Split()
}

// HasMail reports whether the mailbox holds any messages.
func (s *Session) HasMail() bool {
	box := s.Mailbox.Load()
	return box != nil && box.Pending()
}

// ExtractReceived returns the messages from other connections that are interleaved with the replies
// in Out.Buf[from:], which are about to be retracted.
func (s *Session) ExtractReceived(from int) (texts []byte) {
	if s.Messages == nil {
		return nil
	}
	for _, f := range s.Messages.received {
		if f.from >= from && f.to <= len(s.Out.Buf) {
			texts = append(texts, s.Out.Buf[f.from:f.to]...)
		}
	}
	s.Messages.received = slices.DeleteFunc(s.Messages.received, func(f span) bool { return f.from >= from })
	return texts
}

// RestoreReceived appends the result of ExtractReceived after the errors that replace the retracted
// replies.
func (s *Session) RestoreReceived(texts []byte) {
	if len(texts) == 0 {
		return
	}
	from := len(s.Out.Buf)
	s.Out.Buf = append(s.Out.Buf, texts...)
	s.Messages.received = append(s.Messages.received, span{from, len(s.Out.Buf)})
}

// InSubscribedMode reports whether the connection is limited to a few commands because it has
// subscriptions and uses RESP2, in which a client cannot distinguish replies from messages.
func (s *Session) InSubscribedMode() bool { return !s.Out.Proto3 && s.Subscribed() }

// ConfirmSubscription replies with the confirmation of a subscription change,
// which CLIENT REPLY does not suppress.
func (c *Ctx) ConfirmSubscription(text *pubsub.Message) {
	if c.ReplyOff || c.ReplySkip {
		m := c.messages()
		m.own = append(m.own, text)
		return
	}
	text.AppendTo(&c.Out)
}
