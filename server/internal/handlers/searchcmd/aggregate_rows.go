package searchcmd

import (
	"slices"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

var (
	timeoutArg = arg.Integer("timeout").After("TIMEOUT").Opt()
	yieldArg   = arg.String("name").After("YIELD_SCORE_AS").Opt()
	windowArg  = arg.Integer("window").After("WINDOW").Opt()
	cursorTips = []string{"request_policy:special"}
)

var pipelineArgs = []arg.Doc{
	counted("load", "LOAD", arg.Block("projection", arg.String("identifier"), arg.String("name").After("AS").Opt())),
	flag("loadall", "LOAD *"),
	arg.Block("apply", arg.String("expression").After("APPLY"), arg.String("name").After("AS")).Opt().Many(),
	arg.String("condition").After("FILTER").Opt().Each(),
	arg.Block("groupby", arg.Integer("count").After("GROUPBY"), arg.String("property").Opt().Many(),
		arg.Block("reduce", arg.String("function").After("REDUCE"), arg.Integer("count"), arg.String("argument").Opt().Many(),
			arg.String("name").After("AS").Opt()).Opt().Many()).Opt().Many(),
	arg.Block("sortby", arg.Integer("count").After("SORTBY"),
		arg.Block("order", arg.String("property"), arg.OneOf("direction", arg.Token("asc", "ASC"), arg.Token("desc", "DESC")).Opt()).Many(),
		arg.Integer("max").After("MAX").Opt()).Opt(),
	arg.Block("limit", arg.Integer("offset").After("LIMIT"), arg.Integer("count")).Opt(),
}

var aggregateRows = []*command.Command{
	{
		Name: "ft.aggregate", Arity: -3, Flags: readFlags, Run: aggregateCommand,
		Group: "search", Since: "1.1.0", Complexity: "O(N log N) for N matches",
		Categories: categories,
		Summary:    "Transforms, groups and sorts the documents that match a query.",
		Args: slices.Concat([]arg.Doc{
			indexArg, arg.String("query"), flag("verbatim", "VERBATIM"), arg.String("scorer").After("SCORER").Opt(),
			flag("addscores", "ADDSCORES"), timeoutArg,
		}, pipelineArgs, []arg.Doc{
			arg.Block("cursor", arg.Token("withcursor", "WITHCURSOR"), arg.Integer("rows").After("COUNT").Opt(),
				arg.Integer("milliseconds").After("MAXIDLE").Opt()).Opt(),
			paramsArg, dialectArg,
		}),
	},
	{
		Name: "ft.cursor", Arity: -2, Group: "search", Since: "1.1.0", Complexity: "Depends on subcommand.",
		Summary: "Reads and deletes the cursors of FT.AGGREGATE.",
		Sub: []*command.Command{
			{
				Name: "ft.cursor|read", Arity: -4, Flags: readFlags, Run: cursorRead, Tips: cursorTips,
				Group: "search", Since: "1.1.0", Complexity: "O(N) for N rows", Categories: categories,
				Summary: "Returns the next rows of a cursor.",
				Args:    []arg.Doc{indexArg, arg.Integer("cursor"), arg.Integer("rows").After("COUNT").Opt()},
			},
			{
				Name: "ft.cursor|del", Arity: 4, Flags: readFlags, Run: cursorDelete, Tips: cursorTips,
				Group: "search", Since: "1.1.0", Complexity: "O(1)", Categories: categories,
				Summary: "Deletes a cursor.",
				Args:    []arg.Doc{indexArg, arg.Integer("cursor")},
			},
			{
				Name: "ft.cursor|help", Arity: 2, Flags: command.Loading | command.Stale | command.Unlocked, Run: cursorHelp,
				Group: "search", Since: "1.1.0", Complexity: "O(1)", Categories: categories,
				Summary: "Lists the subcommands.",
			},
		},
	},
	{
		Name: "ft.hybrid", Arity: -7, Flags: readFlags, Run: hybrid,
		Group: "search", Since: "8.4.0", Complexity: "The sum of the complexities of the text query and the vector query",
		Categories: categories,
		Summary:    "Runs a text query and a vector query, and fuses their rankings.",
		Args: slices.Concat([]arg.Doc{
			indexArg,
			arg.Block("search", arg.String("query").After("SEARCH"), arg.String("scorer").After("SCORER").Opt(), yieldArg),
			arg.Block("vsim", arg.String("field").After("VSIM"), arg.String("vector"),
				arg.OneOf("method",
					arg.Block("knn", arg.Integer("count").After("KNN"), arg.Integer("k").After("K"), arg.Integer("ef").After("EF_RUNTIME").Opt()),
					arg.Block("range", arg.Integer("count").After("RANGE"), arg.Double("radius").After("RADIUS"),
						arg.Double("epsilon").After("EPSILON").Opt())).Opt(),
				arg.String("filter").After("FILTER").Opt(), yieldArg),
			arg.OneOf("combine",
				arg.Block("rrf", arg.Integer("count").After("RRF"), arg.Double("constant").After("CONSTANT").Opt(), windowArg, yieldArg),
				arg.Block("linear", arg.Integer("count").After("LINEAR"), arg.Double("alpha").After("ALPHA").Opt(),
					arg.Double("beta").After("BETA").Opt(), windowArg, yieldArg)).After("COMBINE").Opt(),
		}, pipelineArgs, []arg.Doc{flag("nosort", "NOSORT"), paramsArg, timeoutArg}),
	},
}
