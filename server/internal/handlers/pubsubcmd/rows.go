package pubsubcmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

// subscribeFlags are the flags of the commands that change a connection's subscriptions.
const subscribeFlags = command.Pubsub | command.NoScript | command.Loading | command.Stale | command.Unlocked | command.AllowSubscribed | command.Sentinel

// The arguments that ACL rules check as channels.
var (
	oneChannel  = command.Channels{Count: 1}
	allChannels = command.Channels{Count: -1}
	allPatterns = command.Channels{Count: -1, Patterns: true}
)

// shardChannels returns the key specification for shard channels, which are not keys but do hash to
// slots.
func shardChannels(last int) command.KeySpec {
	return command.KeySpec{Flags: []string{command.NotKey}, BeginIndex: 1, LastKey: last, Step: 1}
}

func channelRow(name string, arity int, since string, flags command.Flags, run func(*command.Ctx), summary, complexity string, args ...arg.Doc) *command.Command {
	return &command.Command{Name: name, Arity: arity, Flags: flags, Run: run, Categories: []string{"pubsub"}, Group: "pubsub",
		Since: since, Complexity: complexity, Summary: summary, Args: args}
}

var pubsubCommands = []*command.Command{
	channelRow("publish", 3, "2.0.0", command.Pubsub|command.Loading|command.Stale|command.Fast|command.Unlocked|command.Sentinel|command.MayReplicate, publish, "Publishes a message to the subscribers of a channel.",
		"O(N+M) where N is the number of subscribers and M is the number of patterns that have subscribers.",
		arg.String("channel"), arg.String("message")).WithChannels(oneChannel),
	channelRow("subscribe", -2, "2.0.0", subscribeFlags, subscribe, "Subscribes to pub/sub channels.",
		"O(N) where N is the number of channels.", arg.String("channel").Many()).WithChannels(allChannels),
	channelRow("unsubscribe", -1, "2.0.0", subscribeFlags, unsubscribe, "Unsubscribes from the given channels, or from all channels.",
		"O(N) where N is the number of channels.", arg.String("channel").Opt().Many()),
	channelRow("psubscribe", -2, "2.0.0", subscribeFlags, psubscribe, "Subscribes to all channels that match the given patterns.",
		"O(N) where N is the number of patterns.", arg.Block("pattern", arg.Pattern("pattern")).Many()).WithChannels(allPatterns),
	channelRow("punsubscribe", -1, "2.0.0", subscribeFlags, punsubscribe, "Unsubscribes from the given patterns, or from all patterns.",
		"O(N+M) where N is the number of patterns given and M is the number of patterns that have subscribers.",
		arg.Pattern("pattern").Opt().Many()),
	channelRow("spublish", 3, "7.0.0", command.Pubsub|command.Loading|command.Stale|command.Fast|command.Unlocked|command.MayReplicate, spublish, "Publishes a message to the subscribers of a shard channel.",
		"O(N) where N is the number of subscribers.", arg.String("shardchannel"), arg.String("message")).WithKeys(shardChannels(0)).WithChannels(oneChannel),
	channelRow("ssubscribe", -2, "7.0.0", subscribeFlags, ssubscribe, "Subscribes to shard channels, which are routed by the hash slot of their name.",
		"O(N) where N is the number of channels.", arg.String("shardchannel").Many()).WithKeys(shardChannels(-1)).WithChannels(allChannels),
	channelRow("sunsubscribe", -1, "7.0.0", subscribeFlags, sunsubscribe, "Unsubscribes from the given shard channels, or from all shard channels.",
		"O(N) where N is the number of channels.", arg.String("shardchannel").Opt().Many()).WithKeys(shardChannels(-1)),
	{
		Name: "pubsub", Arity: -2, Flags: command.Unlocked, Group: "pubsub", Since: "2.8.0", Complexity: "Depends on subcommand.",
		Summary: "Inspects pub/sub channels and subscribers.",
		Sub: []*command.Command{
			channelRow("pubsub|channels", -2, "2.8.0", command.Pubsub|command.Loading|command.Stale|command.Unlocked, pubsubChannels, "Lists the channels that have subscribers.",
				"O(N) where N is the number of channels that have subscribers.", arg.Pattern("pattern").Opt()),
			{Name: "pubsub|help", Arity: 2, Flags: command.Loading | command.Stale | command.Unlocked, Run: pubsubHelp, Group: "pubsub", Since: "6.2.0", Complexity: "O(1)",
				Summary: "Describes the subcommands."},
			channelRow("pubsub|numpat", 2, "2.8.0", command.Pubsub|command.Loading|command.Stale|command.Unlocked, pubsubNumPat, "Counts the patterns that have subscribers.", "O(1)"),
			channelRow("pubsub|numsub", -2, "2.8.0", command.Pubsub|command.Loading|command.Stale|command.Unlocked, pubsubNumSub, "Counts the subscribers of each given channel.",
				"O(N) where N is the number of channels given.", arg.String("channel").Opt().Many()),
			channelRow("pubsub|shardchannels", -2, "7.0.0", command.Pubsub|command.Loading|command.Stale|command.Unlocked, pubsubShardChannels,
				"Lists the shard channels that have subscribers.", "O(N) where N is the number of channels that have subscribers.", arg.Pattern("pattern").Opt()),
			channelRow("pubsub|shardnumsub", -2, "7.0.0", command.Pubsub|command.Loading|command.Stale|command.Unlocked, pubsubShardNumSub,
				"Counts the subscribers of each given shard channel.", "O(N) where N is the number of channels given.",
				arg.String("shardchannel").Opt().Many()),
		},
	},
}
