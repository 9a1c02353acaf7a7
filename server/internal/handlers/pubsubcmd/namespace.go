package pubsubcmd

import (
	"bytes"
	"slices"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/glob"
	"github.com/cairndb/cairn/server/internal/pubsub"
)

// A proxy translates the subscriptions of a namespace. The node confines PUBLISH and PUBSUB,
// because scripts and transactions run them too.

// forgesNotification reports whether a confined client's message would look like the node's own.
func forgesNotification(c *command.Ctx, channel []byte) bool {
	if _, confined := c.Namespace(); !confined {
		return false
	}
	kind, _ := command.NotificationKind(channel)
	return kind != ""
}

// channelOnNode adds a confined client's prefix to the key in a channel's name.
func channelOnNode(c *command.Ctx, channel []byte) []byte {
	if prefix, confined := c.Namespace(); confined {
		if _, keyAt := command.NotificationKind(channel); keyAt > 0 {
			return slices.Concat(channel[:keyAt], prefix, channel[keyAt:])
		}
	}
	return channel
}

// visibleChannels is like active. For a confined client, it omits the channels that name keys
// outside the namespace, and removes the prefix from the others.
func visibleChannels(c *command.Ctx, kind pubsub.Kind, pattern []byte) (names []string, ok bool) {
	prefix, confined := c.Namespace()
	mayMatchNotifications := len(pattern) == 0 || bytes.ContainsAny(pattern[:1], `_*?[\`)
	if !confined || !mayMatchNotifications {
		return active(c, kind, pattern)
	}
	all, ok := active(c, kind, nil) // the pattern applies to the names that the client sees
	for _, name := range all {
		channel := []byte(name)
		if _, keyAt := command.NotificationKind(channel); keyAt > 0 {
			if !bytes.HasPrefix(channel[keyAt:], prefix) {
				continue
			}
			channel = slices.Delete(channel, keyAt, keyAt+len(prefix))
		}
		if pattern == nil || glob.Match(pattern, channel, false) {
			names = append(names, string(channel))
		}
	}
	slices.Sort(names)
	return names, ok
}
