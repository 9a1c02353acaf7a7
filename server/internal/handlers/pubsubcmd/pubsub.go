package pubsubcmd

import (
	"slices"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/pubsub"
	"github.com/cairndb/cairn/server/internal/pubsub/relay"
)

func publish(c *command.Ctx)  { publishTo(c, pubsub.Channel) }
func spublish(c *command.Ctx) { publishTo(c, pubsub.Shard) }

func publishTo(c *command.Ctx, kind pubsub.Kind) {
	channel, payload := c.Args[1], c.Args[2]
	if forgesNotification(c, channel) {
		c.Out.Error("NOPERM A user with a namespace can't publish to the channels of keyspace notifications")
		return
	}
	if c.ExceedsDeferLimit(len(channel) + len(payload)) {
		c.Out.Error("ERR a script or transaction can't publish more than 64 MiB")
		return
	}
	c.Out.Int(int64(c.Publish(kind, channel, payload)))
}

func subscribe(c *command.Ctx)    { subscribeAll(c, pubsub.Channel) }
func psubscribe(c *command.Ctx)   { subscribeAll(c, pubsub.Pattern) }
func unsubscribe(c *command.Ctx)  { unsubscribeAll(c, pubsub.Channel) }
func punsubscribe(c *command.Ctx) { unsubscribeAll(c, pubsub.Pattern) }
func sunsubscribe(c *command.Ctx) { unsubscribeAll(c, pubsub.Shard) }

func ssubscribe(c *command.Ctx) {
	if c.Nested() {
		c.Out.Error("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client")
		return
	}
	if c.Node.Relay != nil {
		// Record the slot owners from a view at least as new as the one that routed the request.
		c.Node.FollowShards()
	}
	subscribeAll(c, pubsub.Shard)
}

// subscribeAll subscribes to all arguments.
func subscribeAll(c *command.Ctx, kind pubsub.Kind) {
	box := c.SubscriberMailbox()
	for _, name := range c.Args[1:] {
		c.Node.Hub.Subscribe(box, kind, name)
		c.ConfirmSubscription(pubsub.Subscribed(kind, name, subscriptionCount(box, kind)))
	}
	syncCounts(c, kind)
}

// syncCounts makes the confirmation wait until the change is counted on all nodes.
func syncCounts(c *command.Ctx, kind pubsub.Kind) {
	if c.CoversCluster(kind) {
		c.SyncPeers(relay.Subscriptions)
	}
}

// unsubscribeAll unsubscribes from all arguments, or from everything if there are none. Messages
// that have already arrived are delivered first.
func unsubscribeAll(c *command.Ctx, kind pubsub.Kind) {
	box, names := c.Mailbox.Load(), c.Args[1:]
	if len(names) == 0 && box != nil {
		for _, name := range c.Node.Hub.Names(box, kind) {
			names = append(names, []byte(name))
		}
	}
	if len(names) == 0 {
		c.ConfirmSubscription(pubsub.Unsubscribed(kind, nil, subscriptionCount(box, kind)))
		return
	}
	for _, name := range names {
		if box != nil && c.Node.Hub.Unsubscribe(box, kind, name) {
			c.MailFirst() // the client expects no messages after unsubscribing
			syncCounts(c, kind)
		}
		c.ConfirmSubscription(pubsub.Unsubscribed(kind, name, subscriptionCount(box, kind)))
	}
}

// subscriptionCount returns the count that a confirmation reports. Shard channels are counted
// separately.
func subscriptionCount(box *pubsub.Mailbox, kind pubsub.Kind) int {
	switch {
	case box == nil:
		return 0
	case kind == pubsub.Shard:
		return box.Count(pubsub.Shard)
	}
	return box.Count(pubsub.Channel) + box.Count(pubsub.Pattern)
}

func pubsubChannels(c *command.Ctx)      { activeChannels(c, pubsub.Channel) }
func pubsubShardChannels(c *command.Ctx) { activeChannels(c, pubsub.Shard) }

func activeChannels(c *command.Ctx, kind pubsub.Kind) {
	if len(c.Args) > 3 {
		c.SubcommandSyntaxError("PUBSUB")
		return
	}
	var pattern []byte
	if len(c.Args) == 3 {
		pattern = c.Args[2]
	}
	names, ok := visibleChannels(c, kind, pattern)
	if !ok {
		c.Out.Error("ERR the cluster's channel names are too many or too long to list; ask each node")
		return
	}
	c.Out.Array(len(names))
	for _, name := range names {
		c.Out.BulkString(name)
	}
}

// active returns the sorted names that have subscribers. For ok, see relay.Relay.Active.
func active(c *command.Ctx, kind pubsub.Kind, pattern []byte) (names []string, ok bool) {
	names = c.Node.Hub.Active(kind, pattern)
	if !c.CoversCluster(kind) {
		return names, true
	}
	remote, ok := c.Node.Relay.Active(kind, pattern)
	names = append(names, remote...)
	slices.Sort(names)
	return slices.Compact(names), ok
}

func pubsubNumSub(c *command.Ctx)      { subscribers(c, pubsub.Channel) }
func pubsubShardNumSub(c *command.Ctx) { subscribers(c, pubsub.Shard) }

func subscribers(c *command.Ctx, kind pubsub.Kind) {
	c.Out.Array(2 * (len(c.Args) - 2))
	for _, name := range c.Args[2:] {
		c.Out.Bulk(name)
		name = channelOnNode(c, name)
		n := c.Node.Hub.Subscribers(kind, name)
		if c.CoversCluster(kind) {
			n += c.Node.Relay.Subscribers(name)
		}
		c.Out.Int(int64(n))
	}
}

func pubsubNumPat(c *command.Ctx) {
	n := c.Node.Hub.Len(pubsub.Pattern)
	if c.CoversCluster(pubsub.Pattern) {
		names, _ := active(c, pubsub.Pattern, nil) // patterns are always known
		n = len(names)
	}
	c.Out.Int(int64(n))
}

func pubsubHelp(c *command.Ctx) {
	c.ReplyHelp("PUBSUB",
		"CHANNELS [<pattern>]", "    Return the channels that have subscribers and match <pattern> (default: '*').",
		"NUMPAT", "    Return the number of patterns that have subscribers.",
		"NUMSUB [<channel> ...]", "    Return the number of subscribers of each channel, excluding pattern subscribers.",
		"SHARDCHANNELS [<pattern>]", "    Return the shard channels that have subscribers and match <pattern> (default: '*').",
		"SHARDNUMSUB [<shardchannel> ...]", "    Return the number of subscribers of each shard channel.")
}
