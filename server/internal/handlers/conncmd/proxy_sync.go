package conncmd

import (
	"context"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/pubsub/relay"
)

// proxySync replies after all messages that have been published so far. The reply never separates
// the messages of one publication, because the proxy skips all of them after seeing their stamp.
func proxySync(c *command.Ctx) {
	if !c.Proxied.Load() || !c.Subscribed() {
		c.Out.OK()
		return
	}
	n := c.Node
	c.Await(func(ctx context.Context) { n.SyncRelay(ctx, relay.Subscriptions) }, func(c *command.Ctx) {
		n.Hub.BetweenPublications(c.MailFirst)
		c.Out.OK()
	})
}
