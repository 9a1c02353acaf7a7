package server

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/pubsub"
	"github.com/cairndb/cairn/server/internal/pubsub/relay"
)

// Unsolicited messages for a connection wait in its mailbox (server/internal/pubsub) until the
// connection's owner appends them to the rendered replies. Messages published by the connection's
// own commands are deferred along with its replies and released by finalize.

// NotifyMail implements clients.Waker.
func (c *conn) NotifyMail() { c.driver.notifyMail(c) }

// Revocable implements clients.Waker.
func (c *conn) Revocable() bool { return c.group.joined || c.unstable.joined }

// takeMail appends mailbox messages to the replies, unless the client is behind in reading its
// replies. A large message is sent in pieces, and requests wait until it is complete. Such a
// message is started only if split is set.
func (c *conn) takeMail(split bool) {
	if c.CloseAfterReply || c.Mailbox.Load() == nil {
		return
	}
	if burst := c.burst(); c.pending() < burst {
		c.TakeMail(burst, split)
	}
}

// finishMessages completes a request of a connection that publishes or subscribes. The request's
// reply starts at Out.Buf[start].
func (c *conn) finishMessages(start int) {
	if c.Waits() { // messages that arrived while it was blocked
		c.MailFirst()
	}
	before := c.AfterReply(start)
	for _, p := range []*revocable{&c.group, &c.unstable} {
		if p.joined && p.start == start {
			p.start += before
		}
	}
	if !c.Revocable() {
		c.Messages.Release()
	}
	c.takeMail(false)
}

// finalizeAndSync finalizes c's replies. If the result is not nil, they must not be sent until it
// is closed: a proxy may send the client's next request to another node, which must neither
// overtake this connection's messages and keyspace notifications nor miscount its subscriptions.
func (s *Server) finalizeAndSync(c *conn) <-chan struct{} {
	wrote, r := c.unstable.joined, s.node.Relay
	if c.finalize(); !c.Proxied.Load() || r == nil {
		return nil
	}
	scope := c.Messages.TakeUnsynced()
	if wrote && r.HasProxied() && s.conf.NotifyKeyspaceEvents() != "" {
		scope |= relay.Events
	}
	if scope == 0 {
		return nil
	}
	return r.Sync(scope)
}

// awaitSync waits for a result of finalizeAndSync.
func (s *Server) awaitSync(synced <-chan struct{}) {
	if synced != nil {
		select {
		case <-synced:
		case <-s.node.Context().Done():
		}
	}
}

// publishOrphans hands the node the messages of a connection that closes before its writes are
// final, to be published once they are.
func (s *Server) publishOrphans(c *conn) {
	if notices := c.Messages.OrphanedNotices(); len(notices) > 0 || s.node.Events.Waiting() && c.store != nil {
		s.node.PublishWhenFinal(c.store, c.barrier, notices...)
		c.Messages.Rollback(command.MessageMark{})
	}
}

// channels routes a shard channel command, and announces subscriptions to the cluster before they
// take effect locally.
func (x *executor) channels(c *conn, cmd *command.Command, args [][]byte) verdict {
	if len(cmd.Keys) > 0 {
		n := x.footprint(c, cmd, args)
		if v := x.admitOrRedirect(c, cmd, &n, checkOwner|checkDecided); v != proceed {
			return v
		}
	}
	return x.announce(c, cmd, args)
}

// announce delays a subscription until all reachable nodes know about it, so that the client
// receives every message published after the reply.
func (x *executor) announce(c *conn, cmd *command.Command, args [][]byte) verdict {
	if x.node.Relay == nil || !cmd.Subscribes() {
		return proceed
	}
	wait := x.node.Relay.Subscribe(cmd.ChannelKind(), args[1:])
	// A proxy's confirmations wait in finalizeAndSync instead, once per pipeline.
	if wait == nil || c.Proxied.Load() && cmd.ChannelKind() != pubsub.Shard {
		return proceed
	}
	return c.delayUntil(wait)
}

// outputLimit returns the output buffer limit that applies to c.
func (s *Server) outputLimit(c *conn) config.OutputLimit {
	switch {
	case !c.everAuthenticated:
		// An unauthenticated client's requests are not read while replies are pending, so
		// disconnect the client instead of leaving it blocked in a write.
		return config.OutputLimit{Soft: 1, SoftFor: unauthenticatedTimeout}
	case c.Subscribed() || c.Monitoring:
		return s.conf.ClientOutputLimit(config.ClassPubSub)
	}
	return s.conf.ClientOutputLimit(config.ClassNormal)
}

// outputSize returns the number of unsent bytes for c, including its mailbox.
func (c *conn) outputSize() int64 {
	n := int64(c.pending())
	if c.Mailbox.Load() != nil {
		n += c.Mailbox.Load().Size()
	}
	return n
}

// limitMailboxes keeps the mailbox size limit in sync with client-output-buffer-limit.
func (s *Server) limitMailboxes() {
	set := func() error {
		s.node.Hub.Limit.Store(s.conf.ClientOutputLimit(config.ClassPubSub).Hard)
		return nil
	}
	_ = set()
	s.conf.OnChange([]string{"client-output-buffer-limit"}, set)
}
