package seriescmd

import (
	"slices"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

// Commands returns the rows of the family. The caller must not modify them.
func Commands() []*command.Command { return rows }

const (
	adds     = command.Write | command.DenyOOM | command.FollowsLinks
	ranges   = command.ReadOnly | command.FollowsLinks | command.StreamsReply | command.Expands
	byLabels = command.ReadOnly | command.Search
)

var (
	categories = []string{"timeseries"}
	readsKey   = []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}}
	writesKey  = []command.KeySpec{{Flags: []string{"RW", "update"}, BeginIndex: 1, Step: 1}}
	ruleKeys   = []command.KeySpec{writesKey[0], {Flags: []string{"RW", "update"}, BeginIndex: 2, Step: 1}}

	keyArg      = arg.Key("key", 0)
	encodingArg = arg.OneOf("encoding", arg.Token("compressed", "COMPRESSED"), arg.Token("uncompressed", "UNCOMPRESSED")).After("ENCODING").Opt()

	rangeArgs = []arg.Doc{
		keyArg, arg.String("from-timestamp"), arg.String("to-timestamp"), arg.Token("latest", "LATEST").Opt(),
		arg.Block("filter-by-ts", arg.Integer("timestamp").Many()).After("FILTER_BY_TS").Opt(),
		arg.Block("filter-by-value", arg.Double("min"), arg.Double("max")).After("FILTER_BY_VALUE").Opt(),
		arg.Integer("count").After("COUNT").Opt(),
		arg.Block("aggregation",
			arg.String("align").After("ALIGN").Opt(), arg.String("aggregators").After("AGGREGATION"), arg.Integer("bucket-duration"),
			arg.String("bucket-timestamp").After("BUCKETTIMESTAMP").Opt(), arg.Token("empty", "EMPTY").Opt(),
		).Opt(),
	}

	labelsArg = arg.OneOf("labels", arg.Token("withlabels", "WITHLABELS"),
		arg.Block("selected-labels", arg.String("label").Many()).After("SELECTED_LABELS")).Opt()
	filterArg  = arg.Block("filter", arg.String("expression").Many()).After("FILTER")
	mrangeArgs = slices.Concat(rangeArgs[1:], []arg.Doc{
		arg.Token("excludeempty", "EXCLUDEEMPTY").Opt(), labelsArg, filterArg,
		arg.Block("group", arg.String("label").After("GROUPBY"), arg.String("reducer").After("REDUCE")).Opt(),
	})
)

// withOptions appends the options common to all commands that create or alter a series.
func withOptions(args ...arg.Doc) []arg.Doc {
	return append(args,
		arg.Integer("retention-period").After("RETENTION").Opt(), arg.Integer("size").After("CHUNK_SIZE").Opt(),
		arg.String("policy").After("DUPLICATE_POLICY").Opt(),
		arg.Block("ignore", arg.Integer("max-time-diff"), arg.Double("max-value-diff")).After("IGNORE").Opt(),
		arg.Block("labels", arg.String("label"), arg.String("text")).After("LABELS").Opt().Many(),
	)
}

var rows = []*command.Command{
	{
		Name: "ts.create", Arity: -2, Flags: command.Write | command.DenyOOM | command.Quick, Run: create,
		Group: "timeseries", Since: "1.0.0", Complexity: "O(1)",
		Categories: categories, Keys: writesKey,
		Summary: "Creates an empty time series.",
		Args:    withOptions(keyArg, encodingArg),
	},
	{
		Name: "ts.alter", Arity: -2, Flags: command.Write | command.DenyOOM, Run: alter,
		Group: "timeseries", Since: "1.0.0", Complexity: "O(N) for N labels, and O(C) for the C chunks that a new retention deletes",
		Categories: categories, Keys: writesKey,
		Summary: "Changes the options or labels of a time series.",
		Args:    withOptions(keyArg),
	},
	{
		Name: "ts.add", Arity: -4, Flags: adds, Run: add, Long: addLong, Implied: policyKeys,
		Group: "timeseries", Since: "1.0.0", Complexity: "O(R) for R compaction rules",
		Categories: categories, Keys: writesKey,
		Summary: "Adds a sample to a time series, creating it if it is missing.",
		Args:    withOptions(keyArg, arg.String("timestamp"), arg.Double("value"), encodingArg, arg.String("override").After("ON_DUPLICATE").Opt()),
	},
	{
		Name: "ts.madd", Arity: -4, Flags: adds, Run: madd, Long: maddLong,
		Group: "timeseries", Since: "1.0.0", Complexity: "O(N R) for N samples and R compaction rules",
		Categories: categories, Keys: []command.KeySpec{{Flags: []string{"RW", "update"}, BeginIndex: 1, LastKey: -1, Step: 3}},
		Summary: "Adds samples to existing time series.",
		Args:    []arg.Doc{arg.Block("sample", keyArg, arg.String("timestamp"), arg.Double("value")).Many()},
	},
	{
		Name: "ts.incrby", Arity: -3, Flags: adds, Run: increment(1, "ts.incrby"), Long: incrementLong, Implied: policyKeys,
		Group: "timeseries", Since: "1.0.0", Complexity: "O(R) for R compaction rules",
		Categories: categories, Keys: writesKey,
		Summary: "Adds a sample whose value is the newest value plus a number.",
		Args:    withOptions(keyArg, arg.Double("addend"), arg.String("timestamp").After("TIMESTAMP").Opt(), encodingArg),
	},
	{
		Name: "ts.decrby", Arity: -3, Flags: adds, Run: increment(-1, "ts.decrby"), Long: incrementLong, Implied: policyKeys,
		Group: "timeseries", Since: "1.0.0", Complexity: "O(R) for R compaction rules",
		Categories: categories, Keys: writesKey,
		Summary: "Adds a sample whose value is the newest value minus a number.",
		Args:    withOptions(keyArg, arg.Double("subtrahend"), arg.String("timestamp").After("TIMESTAMP").Opt(), encodingArg),
	},
	{
		Name: "ts.del", Arity: 4, Flags: command.Write | command.FollowsLinks, Run: del,
		Group: "timeseries", Since: "1.6.0", Complexity: "O(C) for C chunks in the range",
		Categories: categories, Keys: []command.KeySpec{{Flags: []string{"RW", "delete"}, BeginIndex: 1, Step: 1}},
		Summary: "Deletes the samples in a range of time.",
		Args:    []arg.Doc{keyArg, arg.String("from-timestamp"), arg.String("to-timestamp")},
	},
	{
		// Not Quick: a later command of the same transaction may process the new destination.
		Name: "ts.createrule", Arity: -6, Flags: command.Write | command.FollowsLinks, Run: createRule,
		Group: "timeseries", Since: "1.0.0", Complexity: "O(R) for R compaction rules",
		Categories: categories, Keys: ruleKeys,
		Summary: "Creates a rule that aggregates one time series into another.",
		Args: []arg.Doc{
			arg.Key("source", 0), arg.Key("destination", 1), arg.String("aggregator").After("AGGREGATION"),
			arg.Integer("bucket-duration"), arg.Integer("align-timestamp").Opt(),
		},
	},
	{
		Name: "ts.deleterule", Arity: 3, Flags: command.Write | command.Fast | command.FollowsLinks, Run: deleteRule,
		Group: "timeseries", Since: "1.0.0", Complexity: "O(R) for R compaction rules",
		Categories: categories, Keys: ruleKeys,
		Summary: "Deletes a compaction rule.",
		Args:    []arg.Doc{arg.Key("source", 0), arg.Key("destination", 1)},
	},
	{
		Name: "ts.get", Arity: -2, Flags: command.ReadOnly | command.Fast | command.FollowsLinks, Run: get, Costly: isCostly,
		Group: "timeseries", Since: "1.0.0", Complexity: "O(1); with LATEST, O(C) for C chunks in the open bucket",
		Categories: categories, Keys: readsKey,
		Summary: "Returns the newest sample of a time series.",
		Args:    []arg.Doc{keyArg, arg.Token("latest", "LATEST").Opt()},
	},
	{
		Name: "ts.info", Arity: -2, Flags: command.ReadOnly | command.Fast | command.FollowsLinks | command.StreamsReply, Run: info, Long: infoLong,
		Group: "timeseries", Since: "1.0.0", Complexity: "O(1); with DEBUG, O(C) for C chunks",
		Categories: categories, Keys: readsKey,
		Summary: "Returns the options, labels, rules and size of a time series.",
		Args:    []arg.Doc{keyArg, arg.Token("debug", "DEBUG").Opt()},
	},
	{
		Name: "ts.range", Arity: -4, Flags: ranges, Run: query(false), Costly: isCostly,
		Group: "timeseries", Since: "1.0.0", Complexity: "O(log N + M) for N samples in the series and M in the range",
		Categories: categories, Keys: readsKey,
		Summary: "Returns or aggregates the samples in a range of time, oldest first.",
		Args:    rangeArgs,
	},
	{
		Name: "ts.revrange", Arity: -4, Flags: ranges, Run: query(true), Costly: isCostly,
		Group: "timeseries", Since: "1.4.0", Complexity: "O(log N + M) for N samples in the series and M in the range",
		Categories: categories, Keys: readsKey,
		Summary: "Returns or aggregates the samples in a range of time, newest first.",
		Args:    rangeArgs,
	},
	{
		Name: "ts.queryindex", Arity: -2, Flags: byLabels, Run: queryIndex,
		Group: "timeseries", Since: "1.0.0", Complexity: "O(S) for S series with the listed label values",
		Categories: categories,
		Summary:    "Returns the keys of the time series whose labels match filters.",
		Args:       []arg.Doc{arg.String("expression").Many()},
	},
	{
		Name: "ts.mget", Arity: -3, Flags: byLabels, Run: mget,
		Group: "timeseries", Since: "1.0.0", Complexity: "O(S) for S series with the listed label values",
		Categories: categories,
		Summary:    "Returns the newest sample of each time series whose labels match filters.",
		Args:       []arg.Doc{arg.Token("latest", "LATEST").Opt(), labelsArg, filterArg},
	},
	{
		Name: "ts.mrange", Arity: -4, Flags: byLabels, Run: mrange(false),
		Group: "timeseries", Since: "1.0.0", Complexity: "O(S + M) for S series with the listed label values and M samples in the range",
		Categories: categories,
		Summary:    "Returns or aggregates the samples in a time range for each series whose labels match filters, oldest first.",
		Args:       mrangeArgs,
	},
	{
		Name: "ts.mrevrange", Arity: -4, Flags: byLabels, Run: mrange(true),
		Group: "timeseries", Since: "1.4.0", Complexity: "O(S + M) for S series with the listed label values and M samples in the range",
		Categories: categories,
		Summary:    "Returns or aggregates the samples in a time range for each series whose labels match filters, newest first.",
		Args:       mrangeArgs,
	},
	{
		Name: "cairn.tslink", Arity: 3, Flags: command.Write | command.DenyOOM | command.Quick, Run: restoreLinks,
		ImportsLinks: func([][]byte) bool { return true },
		Group:        "timeseries", Since: "1.0.0", Complexity: "O(R) for R compaction rules",
		Categories: categories, Keys: writesKey,
		Summary: "Internal: restores the compaction rules of a time series that is loaded in parts.",
		Args:    []arg.Doc{keyArg, arg.String("links")},
	},
}
