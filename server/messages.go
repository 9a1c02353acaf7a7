package server

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
)

// What comes for a connection without being asked for lies in its mailbox (server/pubsub) until the
// connection's owner puts it behind the replies that are rendered. What the connection's own
// commands publish is held back with its replies, and told in final.

// Mailed implements node.Waker.
func (c *conn) Mailed() { c.home.mailed(c) }

// Revocable implements node.Waker.
func (c *conn) Revocable() bool { return c.group.joined || c.unstable.joined }

// takeMail puts what has come behind the replies, unless the client lags behind with those.
func (c *conn) takeMail() {
	if !c.CloseAfterReply && c.pending() < outputBurst {
		c.TakeMail(outputBurst)
	}
}

// told ends a request of a connection that publishes or listens; its reply begins at
// Out.Buf[start].
func (c *conn) told(start int) {
	if c.Waits() { // what has come while it waited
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
	c.takeMail()
}

// orphaned sees to what a connection has published that ends before its writes are final.
func (s *Server) orphaned(c *conn) {
	if notices := c.Messages.Orphans(); len(notices) > 0 || s.node.Events.Waiting() && c.store != nil {
		s.node.TellLater(c.store, c.barrier, notices...)
		c.Messages.Forget(command.Told{})
	}
}

// channels routes a command on shard channels, and has the cluster know of channels before anybody
// listens to them here.
func (x *executor) channels(c *conn, cmd *command.Command, args [][]byte) verdict {
	if len(cmd.Keys) > 0 {
		n := x.need(c, cmd, args)
		if v := x.cleared(c, cmd, &n, askOwner|askDecided); v != proceed {
			return v
		}
	}
	return x.announced(c, cmd, args)
}

// announced has a subscription wait until every node knows of it that can be reached, so that its
// client hears all that is published after the reply.
func (x *executor) announced(c *conn, cmd *command.Command, args [][]byte) verdict {
	if x.node.Relay == nil || !cmd.Subscribes() {
		return proceed
	}
	if c.wait = x.node.Relay.Listen(cmd.ChannelKind(), args[1:]); c.wait != nil {
		return delayed
	}
	return proceed
}

// outputLimit is what may wait for the connection's client.
func (s *Server) outputLimit(c *conn) config.OutputLimit {
	switch {
	case !c.everAuthenticated:
		// Its requests are not read while replies are pending, so disconnect it instead of leaving
		// it blocked in a write.
		return config.OutputLimit{Soft: 1, SoftFor: unauthenticatedTimeout}
	case c.Listens() || c.Monitoring:
		return s.conf.ClientOutputLimit(config.ClassPubSub)
	}
	return s.conf.ClientOutputLimit(config.ClassNormal)
}

// waitingFor is how many bytes wait for the connection's client.
func (c *conn) waitingFor() int64 {
	n := int64(c.pending())
	if c.Mailbox.Load() != nil {
		n += c.Mailbox.Load().Size()
	}
	return n
}

// limitMailboxes keeps the mailboxes' limit as it is configured.
func (s *Server) limitMailboxes() {
	set := func() error {
		s.node.Hub.Limit.Store(s.conf.ClientOutputLimit(config.ClassPubSub).Hard)
		return nil
	}
	_ = set()
	s.conf.OnChange([]string{"client-output-buffer-limit"}, set)
}
