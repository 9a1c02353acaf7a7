package conncmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

const (
	clientFlags      = command.NoScript | command.Loading | command.Stale | command.Unlocked
	clientAdminFlags = clientFlags | command.Admin

	errClientName = "ERR Client names cannot contain spaces, newlines or special characters."
)

var clientTypes = []arg.Doc{
	arg.Token("normal", "NORMAL"), arg.Token("master", "MASTER"), arg.Token("replica", "REPLICA"), arg.Token("pubsub", "PUBSUB"),
}

// clientConditions are the filters that CLIENT LIST and CLIENT KILL share, except for ID and TYPE.
var clientConditions = []arg.Doc{
	arg.String("username").After("USER").Opt(),
	arg.String("addr").After("ADDR").Opt().ShownAs("ip:port"),
	arg.String("laddr").After("LADDR").Opt().AddedIn("6.2.0").ShownAs("ip:port"),
	arg.OneOf("skipme", arg.Token("yes", "YES"), arg.Token("no", "NO")).After("SKIPME").Opt(),
	arg.Integer("maxage").After("MAXAGE").Opt().AddedIn("7.4.0"),
	arg.String("name").After("NAME").Opt().AddedIn("9.0.0"),
	arg.Integer("idle").After("IDLE").Opt().AddedIn("9.0.0"),
	arg.String("flags").After("FLAGS").Opt().AddedIn("9.0.0"),
	arg.String("lib-name").After("LIB-NAME").Opt().AddedIn("9.0.0"),
	arg.String("lib-ver").After("LIB-VER").Opt().AddedIn("9.0.0"),
	arg.Integer("db").After("DB").Opt().AddedIn("9.0.0"),
	arg.String("capa").After("CAPA").Opt().AddedIn("9.0.0"),
	arg.String("ip").After("IP").Opt().AddedIn("9.0.0"),
	arg.OneOf("not-client-type", clientTypes...).After("NOT-TYPE").Opt().AddedIn("9.0.0"),
	arg.Integer("not-client-id").After("NOT-ID").Opt().Many().AddedIn("9.0.0"),
	arg.String("not-username").After("NOT-USER").Opt().AddedIn("9.0.0"),
	arg.String("not-addr").After("NOT-ADDR").Opt().AddedIn("9.0.0").ShownAs("ip:port"),
	arg.String("not-laddr").After("NOT-LADDR").Opt().AddedIn("9.0.0").ShownAs("ip:port"),
	arg.String("not-name").After("NOT-NAME").Opt().AddedIn("9.0.0"),
	arg.String("not-flags").After("NOT-FLAGS").Opt().AddedIn("9.0.0"),
	arg.String("not-lib-name").After("NOT-LIB-NAME").Opt().AddedIn("9.0.0"),
	arg.String("not-lib-ver").After("NOT-LIB-VER").Opt().AddedIn("9.0.0"),
	arg.Integer("not-db").After("NOT-DB").Opt().AddedIn("9.0.0"),
	arg.String("not-capa").After("NOT-CAPA").Opt().AddedIn("9.0.0"),
	arg.String("not-ip").After("NOT-IP").Opt().AddedIn("9.0.0"),
}

func onOff(name string) arg.Doc {
	return arg.OneOf(name, arg.Token("on", "ON"), arg.Token("off", "OFF"))
}

// clientCommands defines CLIENT and its subcommands.
var clientCommands = []*command.Command{{
	Name: "client", Arity: -2, Flags: command.Unlocked | command.Sentinel, Group: "connection", Since: "2.4.0", Complexity: "Depends on subcommand.",
	Summary: "Inspects and manages client connections.",
	Sub: append(trackingCommands,
		client("capa", -3, "8.0.0", clientFlags, clientCapa, "Declares the client's capabilities.", arg.String("capability").Many()),
		client("getname", 2, "2.6.9", clientFlags, clientGetName, "Returns the connection's name."),
		client("id", 2, "5.0.0", clientFlags, clientID, "Returns the connection's ID."),
		client("import-source", 3, "8.1.0", clientAdminFlags, clientImportSource,
			"Suspends expiry on the node while the connection replays another server's writes.", onOff("enabled")),
		client("info", 2, "6.2.0", clientFlags, clientInfo, "Returns information about the connection.").WithTips("nondeterministic_output"),
		client("kill", -3, "2.4.0", clientAdminFlags, clientKill, "Closes connections.",
			arg.OneOf("filter",
				arg.String("old-format").ShownAs("ip:port"),
				arg.OneOf("new-format", append([]arg.Doc{
					arg.Integer("client-id").After("ID").Opt().Many().AddedIn("2.8.12"),
					arg.OneOf("client-type", arg.Token("normal", "NORMAL"), arg.Token("master", "MASTER"), arg.Token("slave", "SLAVE"), arg.Token("replica", "REPLICA"), arg.Token("pubsub", "PUBSUB")).
						After("TYPE").Opt().AddedIn("2.8.12"),
				}, clientConditions...)...).Many(),
			)).WithComplexity("O(N) where N is the number of client connections"),
		client("list", -2, "2.4.0", clientAdminFlags, clientList, "Lists client connections.", append([]arg.Doc{
			arg.OneOf("client-type", clientTypes...).After("TYPE").Opt().AddedIn("5.0.0"),
			arg.Integer("client-id").After("ID").Opt().Many().AddedIn("6.2.0"),
		}, clientConditions...)...).WithComplexity("O(N) where N is the number of client connections").WithTips("nondeterministic_output"),
		client("no-evict", 3, "7.0.0", clientAdminFlags, clientNoEvict, "Exempts the connection from client eviction.", onOff("enabled")),
		client("no-touch", 3, "7.2.0", clientFlags, clientNoTouch, "Prevents the connection's commands from updating the last access time of keys.", onOff("enabled")),
		client("pause", -3, "2.9.50", clientAdminFlags, clientPause, "Pauses all commands, or only writes, from all clients.",
			arg.Integer("timeout"), arg.OneOf("mode", arg.Token("write", "WRITE"), arg.Token("all", "ALL")).Opt().AddedIn("6.2.0")),
		client("reply", 3, "3.2.0", clientFlags, clientReply, "Turns replies to the connection on or off.",
			arg.OneOf("action", arg.Token("on", "ON"), arg.Token("off", "OFF"), arg.Token("skip", "SKIP"))),
		client("setinfo", 4, "7.2.0", clientFlags, clientSetInfo, "Records the name or version of the client library.",
			arg.OneOf("attr", arg.String("libname").After("LIB-NAME"), arg.String("libver").After("LIB-VER"))),
		client("setname", 3, "2.6.9", clientFlags, clientSetName, "Sets the connection's name.", arg.String("connection-name")),
		client("unblock", -3, "5.0.0", clientAdminFlags, clientUnblock, "Unblocks a connection that is waiting in a blocking command.",
			arg.Integer("client-id"), arg.OneOf("unblock-type", arg.Token("timeout", "TIMEOUT"), arg.Token("error", "ERROR")).Opt()).
			WithComplexity("O(log N) where N is the number of client connections"),
		client("unpause", 2, "6.2.0", clientAdminFlags, clientUnpause, "Resumes clients after CLIENT PAUSE.").
			WithComplexity("O(N) where N is the number of paused clients"),
		client("help", 2, "5.0.0", command.Loading|command.Stale|command.Unlocked, clientHelp, "Describes the subcommands."),
	),
}}

func client(name string, arity int, since string, flags command.Flags, run func(*command.Ctx), summary string, args ...arg.Doc) *command.Command {
	return &command.Command{Name: "client|" + name, Arity: arity, Flags: flags | command.Sentinel, Run: run, Categories: []string{"connection"},
		Group: "connection", Since: since, Complexity: "O(1)", Summary: summary, Args: args}
}

func clientHelp(c *command.Ctx) {
	c.ReplyHelp("CLIENT",
		"CACHING (YES|NO)", "    Set whether the next command's keys are tracked in OPTIN or OPTOUT mode.",
		"CAPA <capability> [<capability> ...]", "    Declare client capabilities. REDIRECT: the client follows redirects to the primary.",
		"GETREDIR", "    Return the ID of the connection that receives invalidation messages.",
		"GETNAME", "    Return the name of the current connection.",
		"ID", "    Return the ID of the current connection.",
		"IMPORT-SOURCE (ON|OFF)", "    Suspend expiry while this connection replays the writes of another server.",
		"INFO", "    Return information about the current client connection.",
		"KILL <ip:port>", "    Kill connection made from <ip:port>.",
		"KILL <option> <value> [<option> <value> [...]]", "    Kill connections. Options are:",
		"    * ADDR (<ip:port>|<unixsocket>:0)", "      Kill connections made from the specified address",
		"    * LADDR (<ip:port>|<unixsocket>:0)", "      Kill connections made to specified local address",
		"    * ID <client-id>", "      Kill the connection with this ID.",
		"    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)", "      Kill connections by type.",
		"    * USER <username>", "      Kill connections authenticated by <username>.",
		"    * SKIPME (YES|NO)", "      Skip killing current connection (default: yes).",
		"    * MAXAGE <seconds>", "      Kill the connections that are at least <seconds> old.",
		"    * IDLE <seconds>", "      Kill the connections that have been idle for at least <seconds>.",
		"    * NAME | LIB-NAME | LIB-VER | FLAGS | DB | IP <value>", "      Kill the connections that CLIENT LIST shows with that value.",
		"    * CAPA r", "      Kill the connections that have announced CLIENT CAPA redirect.",
		"    * NOT-<option> <value>", "      Negate any of these options except SKIPME, MAXAGE and IDLE.",
		"LIST [options ...]", "    Return information about client connections. Options are those of KILL:",
		"    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)", "      Return clients of specified type.",
		"    * ID <client-id> [<client-id> ...]", "      Return the clients with these IDs.",
		"UNBLOCK <clientid> [TIMEOUT|ERROR]", "    Unblock a client that is waiting in a blocking command.",
		"UNPAUSE", "    Stop the current client pause, resuming traffic.",
		"PAUSE <timeout> [WRITE|ALL]", "    Suspend all, or just write, clients for <timeout> milliseconds.",
		"REPLY (ON|OFF|SKIP)", "    Control the replies sent to the current connection.",
		"SETNAME <name>", "    Assign the name <name> to the current connection.",
		"TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]", "         [OPTIN] [OPTOUT] [NOLOOP]",
		"    Turn invalidation messages for client-side caching on or off.",
		"TRACKINGINFO", "    Return the connection's tracking settings.",
		"SETINFO (LIB-NAME|LIB-VER) <value>", "    Set the name or the version of the client library.",
		"NO-EVICT (ON|OFF)", "    Protect current client connection from eviction.",
		"NO-TOUCH (ON|OFF)", "    Will not touch LRU/LFU stats when this mode is on.")
}
