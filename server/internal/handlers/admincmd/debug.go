package admincmd

import (
	"encoding/hex"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
)

var debugCommands = []*command.Command{{
	Name: "debug", Arity: -2, Flags: command.Admin | command.NoScript | command.Loading | command.Stale | command.Slow | command.NoRedirect | command.NoTouch, Run: debugCommand, GetKeys: debugKeys,
	Group: "server", Since: "1.0.0", Complexity: "Depends on subcommand.",
	Summary: "Provides subcommands for testing. Disabled unless enable-debug-command allows it.",
}}

// debugSubcommands is indexed by lower-case name. arity includes DEBUG and the name; -N means at
// least N.
var debugSubcommands = map[string]struct {
	arity int
	run   func(*command.Ctx)
}{
	"help":              {2, debugHelp},
	"sleep":             {3, debugSleep},
	"set-active-expire": {3, debugSetActiveExpire},
	"digest-value":      {-2, debugDigestValue},
	"error":             {3, debugError},
	"protocol":          {3, debugProtocol},
}

func debugCommand(c *command.Ctx) {
	if !debugAllowed(c) {
		c.Out.Error("ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", " +
			"you can run it from a local connection, otherwise you need to set this option in the configuration file, and then restart the server.")
		return
	}
	for name, sub := range debugSubcommands {
		if n := len(c.Args); c.ArgIs(1, name) && (n == sub.arity || sub.arity < 0 && n >= -sub.arity) {
			sub.run(c)
			return
		}
	}
	c.SubcommandSyntaxError("DEBUG")
}

// debugAllowed reports whether enable-debug-command lets this connection use DEBUG.
func debugAllowed(c *command.Ctx) bool {
	switch c.Node.Config.EnableDebugCommand() {
	case "yes":
		return true
	case "local":
		return c.IsLocal()
	}
	return false
}

// debugKeys returns the keys of DIGEST-VALUE, so that dispatch locks their slots.
func debugKeys(args [][]byte) ([]int, error) {
	if len(args) < 3 || !command.EqualFold(args[1], "digest-value") {
		return nil, nil
	}
	idx := make([]int, 0, len(args)-2)
	for i := 2; i < len(args); i++ {
		idx = append(idx, i)
	}
	return idx, nil
}

func debugHelp(c *command.Ctx) {
	c.ReplyHelp("DEBUG",
		"DIGEST-VALUE <key> [<key> ...]", "    Output a hex signature of the values of all the specified keys.",
		"ERROR <string>", "    Return a Redis protocol error with <string> as message. Useful for clients", "    unit tests to simulate Redis errors.",
		"PROTOCOL <type>", "    Reply with a test value of the specified type. <type> can be: string,",
		"    integer, double, bignum, null, array, set, map, attrib, push, verbatim,", "    true, false.",
		"SET-ACTIVE-EXPIRE <0|1>", "    Setting it to 0 disables expiring keys in background when they are not",
		"    accessed (otherwise the Redis behavior). Setting it to 1 reenables back the", "    default.",
		"SLEEP <seconds>", "    Block the connection for <seconds>. Decimals allowed.")
}

// maxSleep is the maximum duration of DEBUG SLEEP.
const maxSleep = time.Hour

func debugSleep(c *command.Ctx) {
	// As in Redis, a value counts as 0 if it is not a number or overflows an int64 of microseconds.
	seconds, _ := strconv.ParseFloat(string(c.Args[2]), 64)
	if seconds > 0 && seconds < math.MaxInt64/1e6 {
		timer := time.NewTimer(time.Duration(min(seconds, maxSleep.Seconds()) * float64(time.Second)))
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-c.Node.Context().Done():
			c.Out.Error("ERR the server is shutting down")
			return
		}
	}
	c.Out.OK()
}

func debugSetActiveExpire(c *command.Ctx) {
	n, _ := strconv.Atoi(string(c.Args[2]))
	c.Node.Store.SetActiveExpire(n != 0)
	c.Out.OK()
}

// debugError keeps the length of its argument: Redis does not trim line breaks from this error.
func debugError(c *command.Ctx) {
	c.Out.Error(strings.NewReplacer("\r", " ", "\n", " ").Replace(string(c.Args[2])))
}

func debugDigestValue(c *command.Ctx) {
	c.Txn.NotifyMisses(false)
	var sums []types.Digest
	for i := 2; i < len(c.Args); i++ {
		d, err := types.DigestValue(c.Txn, c.Key(i))
		if err != nil {
			c.Fail(err)
			return
		}
		sums = append(sums, d)
	}
	c.Out.Array(len(sums))
	for _, d := range sums {
		c.Out.Simple(hex.EncodeToString(d[:]))
	}
}

func debugProtocol(c *command.Ctx) {
	w := &c.Out
	switch {
	case c.ArgIs(2, "string"):
		w.BulkString("Hello World")
	case c.ArgIs(2, "integer"):
		w.Int(12345)
	case c.ArgIs(2, "double"):
		w.Double(3.141)
	case c.ArgIs(2, "null"):
		w.Null()
	case c.ArgIs(2, "array"):
		w.Array(3)
		for i := range int64(3) {
			w.Int(i)
		}
	case c.ArgIs(2, "set"):
		w.Set(3)
		for i := range int64(3) {
			w.Int(i)
		}
	case c.ArgIs(2, "map"):
		w.Map(3)
		for i := range int64(3) {
			w.Int(i)
			w.Bool(i == 1)
		}
	case c.ArgIs(2, "attrib"):
		if w.Proto3 {
			w.Attribute(1)
			w.BulkString("key-popularity")
			w.Array(2)
			w.BulkString("key:123")
			w.Int(90)
		}
		w.BulkString("Some real reply following the attribute")
	case c.ArgIs(2, "push"):
		w.Push(2)
		w.BulkString("server-cpu-usage")
		w.Int(42)
	case c.ArgIs(2, "verbatim"):
		w.Verbatim("txt", "This is a verbatim\nstring")
	case c.ArgIs(2, "true"):
		w.Bool(true)
	case c.ArgIs(2, "false"):
		w.Bool(false)
	case c.ArgIs(2, "bignum"):
		w.BigNumber("1234567999999999999999999999999999999")
	default:
		c.Out.Error("ERR Wrong protocol type name. Please use one of the following: string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|true|false")
	}
}
