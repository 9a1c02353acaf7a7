package admincmd

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

const adminFlags = command.Admin | command.NoScript | command.Unlocked

// adminCommands are the server commands that are not defined in a separate file.
var adminCommands = []*command.Command{
	{Name: "save", Arity: 1, Flags: adminFlags | command.NoAsyncLoading | command.NoMulti | command.Slow, Run: save,
		Group: "server", Since: "1.0.0", Complexity: "O(N) where N is the amount of data that has not been flushed yet",
		Summary: "Syncs the log, flushes buffered writes to the store's files and waits for completion. Writes no RDB file."},
	{Name: "bgsave", Arity: -1, Flags: adminFlags | command.NoAsyncLoading, Run: bgsave,
		Group: "server", Since: "1.0.0", Complexity: "O(1)", Summary: "Flushes all data to disk in the background.",
		History: [][2]string{{"3.2.2", "Added the `SCHEDULE` option."}},
		Args:    []arg.Doc{arg.Token("schedule", "SCHEDULE").Opt().AddedIn("3.2.2")}},
	{Name: "bgrewriteaof", Arity: 1, Flags: adminFlags | command.NoAsyncLoading, Run: bgrewriteaof,
		Group: "server", Since: "1.0.0", Complexity: "O(1)",
		Summary: "Flushes all data to disk in the background, so that the log can be truncated."},
	{Name: "lastsave", Arity: 1, Flags: command.Loading | command.Stale | command.Fast | command.Unlocked, Run: lastsave, Categories: []string{"admin", "dangerous"},
		Group: "server", Since: "1.0.0", Complexity: "O(1)", Tips: []string{"nondeterministic_output"},
		Summary: "Returns the Unix time of the last successful SAVE or BGSAVE."},
	{Name: "time", Arity: 1, Flags: command.Loading | command.Stale | command.Fast | command.Unlocked, Run: clock,
		Group: "server", Since: "2.6.0", Complexity: "O(1)", Tips: []string{"nondeterministic_output"},
		Summary: "Returns the server's Unix time as seconds and microseconds."},
	{Name: "shutdown", Arity: -1, Flags: adminFlags | command.Loading | command.Stale | command.NoMulti | command.AllowBusy | command.Sentinel, Run: shutdown,
		Group: "server", Since: "1.0.0",
		Complexity: "O(N) where N is the amount of data that has not been flushed yet; O(1) with NOSAVE",
		Summary:    "Shuts down the server.",
		History:    [][2]string{{"7.0.0", "Added the `NOW`, `FORCE` and `ABORT` modifiers."}},
		Args: []arg.Doc{
			arg.OneOf("save-selector", arg.Token("nosave", "NOSAVE"), arg.Token("save", "SAVE")).Opt(),
			arg.Token("now", "NOW").Opt().AddedIn("7.0.0"), arg.Token("force", "FORCE").Opt().AddedIn("7.0.0"), arg.Token("abort", "ABORT").Opt().AddedIn("7.0.0"),
		}},
	{Name: "monitor", Arity: 1, Flags: adminFlags | command.Loading | command.Stale, Run: monitor,
		Group: "server", Since: "1.0.0", Summary: "Sends the connection a live feed of every command that the server runs."},
	{Name: "lolwut", Arity: -1, Flags: command.ReadOnly | command.Fast | command.Unlocked, Run: lolwut,
		Group: "server", Since: "5.0.0", Summary: "Draws a cairn and shows the server version.",
		Args: []arg.Doc{arg.Integer("version").After("VERSION").Opt()}},
}

func save(c *command.Ctx) {
	err := c.Node.Saves.Run(&c.Node.Saves.Save, c.Node.Store.Flush)
	switch {
	case errors.Is(err, node.ErrSaving):
		c.Out.Error("ERR Background save already in progress")
	case err != nil:
		c.Fail(err)
	default:
		c.Out.OK()
	}
}

func bgsave(c *command.Ctx) {
	if len(c.Args) > 2 || len(c.Args) == 2 && !c.ArgIs(1, "schedule") {
		c.SyntaxError()
		return
	}
	if c.Node.Saves.Start(&c.Node.Saves.Save, c.Node.Store.Flush) != nil {
		c.Out.Error("ERR Background save already in progress")
		return
	}
	c.Out.Simple("Background saving started")
}

func bgrewriteaof(c *command.Ctx) {
	if c.Node.Saves.Start(&c.Node.Saves.Rewrite, c.Node.Store.Flush) != nil {
		c.Out.Error("ERR Background append only file rewriting already in progress")
		return
	}
	c.Out.Simple("Background append only file rewriting started")
}

func lastsave(c *command.Ctx) { c.Out.Int(c.Node.Saves.Save.Last.Load()) }

func clock(c *command.Ctx) {
	now := time.UnixMicro(c.UnixMicro())
	c.Out.Array(2)
	c.Out.BulkInt(now.Unix())
	c.Out.BulkInt(int64(now.Nanosecond()) / 1000)
}

// shutdown replies only if the node keeps running; otherwise the client sees the connection close.
// No modifier loses acknowledged writes: NOSAVE only skips the clean close of the store, and the
// next start replays the log instead. FORCE overrides only SAFE. A failed save never prevents the
// shutdown, because the log holds all writes.
func shutdown(c *command.Ctx) {
	var how node.Stop
	var save, abort, force, safe bool
	for i := 1; i < len(c.Args); i++ {
		switch {
		case c.ArgIs(i, "nosave"):
			how.NoSave = true
		case c.ArgIs(i, "save"):
			save = true
		case c.ArgIs(i, "now"):
			how.Now = true
		case c.ArgIs(i, "force"):
			force = true
		case c.ArgIs(i, "safe"):
			safe = true
		case c.ArgIs(i, "abort"):
			abort = true
		default:
			c.SyntaxError()
			return
		}
	}
	switch {
	case abort && (how != node.Stop{} || save || force || safe), how.NoSave && save:
		c.SyntaxError()
	case abort:
		abortShutdown(c)
	case safe && !force && ownsSlots(c.Node.View()):
		c.Out.Error("ERR this node is a primary with slots: run CLUSTER FAILOVER on one of its replicas first, or add FORCE")
	default:
		awaitShutdown(c, c.Node.Shutdown(how))
	}
}

func abortShutdown(c *command.Ctx) {
	if refused := c.Node.AbortShutdown(); refused != "" {
		c.Out.Error(refused)
		return
	}
	c.Out.OK()
}

// awaitShutdown blocks the client until the node stops and closes the connection, or the shutdown
// is aborted.
func awaitShutdown(c *command.Ctx, aborted <-chan struct{}) {
	c.Await(func(ctx context.Context) {
		select {
		case <-aborted:
		case <-ctx.Done():
		}
	}, func(c *command.Ctx) {
		select {
		case <-aborted:
			c.Out.Error("ERR Errors trying to SHUTDOWN. Check logs.")
		default: // the node is canceling running commands
			c.CloseAfterReply = true
		}
	})
}

func ownsSlots(v *cluster.View) bool {
	return v.Enabled() && v.Self().Primary == "" && len(v.Self().Slots) > 0
}

func lolwut(c *command.Ctx) {
	if len(c.Args) > 2 && c.ArgIs(1, "version") {
		if _, ok := types.ParseInt(c.Args[2]); !ok {
			c.Out.Error(resp.ErrNotInt)
			return
		}
	}
	c.Out.Verbatim("txt", fmt.Sprintf("%s\nCairn ver. %s (Redis ver. %s)\n", cairn(rand.IntN), c.Node.Version, c.Node.Config.RedisVersion()))
}

// cairn draws a pile of stones, each slightly narrower than the one below it and slightly off
// center.
func cairn(random func(int) int) string {
	const base = 25
	var stones []string
	left, width := 4, base
	for width > 3 {
		stones = append(stones, strings.Repeat(" ", left)+"("+strings.Repeat("_", width)+")")
		next := width - 2 - random(5)
		left += 1 + random(max(width-next-1, 1))
		width = next
	}
	var b strings.Builder
	for i := len(stones) - 1; i >= 0; i-- {
		b.WriteString(stones[i])
		b.WriteByte('\n')
	}
	return b.String()
}

func monitor(c *command.Ctx) {
	switch {
	case c.Nested():
		c.Out.Error("ERR MONITOR isn't allowed for DENY BLOCKING client")
	case !c.Monitoring: // Redis does not reply to a second MONITOR
		c.StartMonitoring()
		c.Out.OK()
	}
}
