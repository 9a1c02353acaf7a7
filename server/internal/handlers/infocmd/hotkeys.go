package infocmd

import (
	"fmt"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/hotkeys"
)

// HOTKEYS follows Redis 8.6 in its arguments, replies and error texts.

var hotkeysCommands = []*command.Command{{
	Name: "hotkeys", Arity: -2, Flags: command.Unlocked, Group: "server", Since: "8.6.0", Complexity: "Depends on subcommand.",
	Summary: "Finds hot keys.",
	Sub: []*command.Command{
		hotkeysRow("start", -2, "O(1)", hotkeysStart, "Starts tracking the keys that use the most CPU time or network bytes.",
			arg.Doc{Name: "metrics", Type: "block", Token: "METRICS", Args: []arg.Doc{arg.Integer("count"), arg.Token("cpu", "CPU").Opt(), arg.Token("net", "NET").Opt()}},
			arg.Integer("k").After("COUNT").Opt(), arg.Integer("seconds").After("DURATION").Opt(), arg.Integer("ratio").After("SAMPLE").Opt(),
			arg.Doc{Name: "slots", Type: "block", Token: "SLOTS", Optional: true, Args: []arg.Doc{arg.Integer("count"), arg.Integer("slot").Many()}}),
		hotkeysRow("get", 2, "O(K) where K is the number of keys returned.", hotkeysGet, "Returns the hot keys found so far, the hottest first."),
		hotkeysRow("stop", 2, "O(1)", hotkeysStop, "Stops tracking hot keys and keeps the results."),
		hotkeysRow("reset", 2, "O(1)", hotkeysReset, "Clears the hot key results."),
		{Name: "hotkeys|help", Arity: 2, Flags: command.Loading | command.Stale | command.Unlocked, Run: hotkeysHelp,
			Group: "server", Since: "8.6.0", Complexity: "O(1)", Summary: "Describes the subcommands."},
	},
}}

func hotkeysRow(name string, arity int, complexity string, run func(*command.Ctx), summary string, args ...arg.Doc) *command.Command {
	return &command.Command{Name: "hotkeys|" + name, Arity: arity, Flags: command.Admin | command.NoScript | command.Unlocked, Run: run, Group: "server", Since: "8.6.0",
		Complexity: complexity, Summary: summary, Args: args}
}

func hotkeysHelp(c *command.Ctx) {
	c.ReplyHelp("HOTKEYS",
		"START METRICS <count> [CPU] [NET] [COUNT <k>] [DURATION <seconds>]",
		"      [SAMPLE <ratio>] [SLOTS <count> <slot> [<slot> ...]]",
		"    Track the <k> keys (default: 10) that use the most time (CPU) or bytes (NET),",
		"    for <seconds> or until STOP. SAMPLE measures one in <ratio> commands.",
		"GET", "    Return the results.",
		"STOP", "    Stop tracking.",
		"RESET", "    Clear the results.")
}

func hotkeysStart(c *command.Ctx) {
	if c.Node.HotKeys.Running() != nil {
		c.Out.Error(errHotKeysRunning)
		return
	}
	o := hotkeys.Options{Count: 10, Sample: 1}
	o.User, o.System = cpuTime()
	next, ok := hotMetrics(c, &o)
	if !ok || !hotOptions(c, next, &o) {
		return
	}
	if !c.Node.HotKeys.Start(o) {
		c.Out.Error(errHotKeysRunning)
		return
	}
	c.Out.OK()
}

const errHotKeysRunning = "ERR hotkey tracking session already in progress"

// hotMetrics parses METRICS count [CPU] [NET]. It skips unknown metrics, which a later release may
// support.
func hotMetrics(c *command.Ctx, o *hotkeys.Options) (next int, ok bool) {
	if len(c.Args) < 4 || !c.ArgIs(2, "metrics") {
		c.Out.Error("ERR METRICS parameter is required")
		return 0, false
	}
	count, ok := between(c, 3, 1, 2, "METRICS count must be > 0 and <= 2")
	if !ok {
		return 0, false
	}
	for next = 4; next < len(c.Args) && next < 4+count; next++ {
		for _, m := range []struct {
			word string
			on   *bool
		}{{"cpu", &o.CPU}, {"net", &o.Net}} {
			if !c.ArgIs(next, m.word) {
				continue
			}
			if *m.on {
				c.Out.Error("ERR METRICS " + map[string]string{"cpu": "CPU", "net": "NET"}[m.word] + " defined more than once!")
				return 0, false
			}
			*m.on = true
		}
	}
	switch {
	case next != 4+count:
		c.Out.Error("ERR METRICS count does not match number of metric types provided")
	case !o.CPU && !o.Net:
		c.Out.Error("ERR METRICS no valid metrics passed. Supported: CPU|NET")
	default:
		return next, true
	}
	return 0, false
}

// between parses args[i] as an integer within the given bounds. It replies with the same error text
// for every failure.
func between(c *command.Ctx, i, lo, hi int, problem string) (int, bool) {
	n, ok := types.ParseInt(c.Args[i])
	if !ok || n < int64(lo) || n > int64(hi) {
		c.Out.Error("ERR " + problem)
		return 0, false
	}
	return int(n), true
}

func hotOptions(c *command.Ctx, i int, o *hotkeys.Options) (ok bool) {
	for ; i < len(c.Args); i += 2 {
		more := i+1 < len(c.Args)
		switch {
		case more && c.ArgIs(i, "count"):
			o.Count, ok = between(c, i+1, 1, 64, "COUNT must be between 1 and 64")
		case more && c.ArgIs(i, "duration"):
			var seconds int
			seconds, ok = between(c, i+1, 0, 1_000_000, "DURATION must be between 0 and 1000000")
			o.Duration = time.Duration(seconds) * time.Second
		case more && c.ArgIs(i, "sample"):
			o.Sample, ok = between(c, i+1, 1, 1<<31-1, "SAMPLE ratio must be positive")
		case more && c.ArgIs(i, "slots"):
			var count int
			count, ok = hotSlots(c, i+1, o)
			i += count
		default:
			c.SyntaxError()
			return false
		}
		if !ok {
			return false
		}
	}
	return true
}

// hotSlots parses count slot [slot ...].
func hotSlots(c *command.Ctx, i int, o *hotkeys.Options) (count int, ok bool) {
	if c.Node.Cluster == nil {
		c.Out.Error("ERR SLOTS parameter cannot be used in non-cluster mode")
		return 0, false
	}
	if o.Slots != nil {
		c.Out.Error("ERR SLOTS parameter already specified")
		return 0, false
	}
	if count, ok = between(c, i, 1, slotmap.Slots, fmt.Sprintf("SLOTS count must be between 1 and %d", slotmap.Slots)); !ok {
		return 0, false
	}
	if i+count >= len(c.Args) {
		c.Out.Error("ERR not enough slot numbers provided")
		return 0, false
	}
	view := c.Node.View()
	o.Slots = new(slotmap.Set)
	for _, at := range c.Args[i+1 : i+1+count] {
		n, number := types.ParseInt(at)
		switch {
		case !number || n < 0 || n >= slotmap.Slots:
			c.Out.Error("ERR Invalid or out of range slot")
		case !view.Owns(uint16(n)):
			c.Out.Error(fmt.Sprintf("ERR slot %d not handled by this node", n))
		case o.Slots.Has(uint16(n)):
			c.Out.Error("ERR duplicate slot number")
		default:
			o.Slots.Add(uint16(n))
			continue
		}
		return 0, false
	}
	return count, true
}

func hotkeysStop(c *command.Ctx) {
	if !c.Node.HotKeys.Stop() {
		c.Out.Null()
		return
	}
	c.Out.OK()
}

func hotkeysReset(c *command.Ctx) {
	if !c.Node.HotKeys.Reset() {
		c.Out.Error("ERR hotkey tracking session in progress, stop tracking first")
		return
	}
	c.Out.OK()
}

// hotkeysGet replies with an array that holds one map, so that the replies of several nodes are
// easy to combine.
func hotkeysGet(c *command.Ctx) {
	s := c.Node.HotKeys.Last()
	if s == nil {
		c.Out.Null()
		return
	}
	fields := hotFields(c, s)
	c.Out.Array(1)
	c.Out.Map(len(fields))
	for _, f := range fields {
		c.Out.BulkString(f.name)
		switch v := f.value.(type) {
		case int64:
			c.Out.Int(v)
		case []slotmap.Range:
			writeRanges(c, v)
		case []hotkeys.Key:
			c.Out.Array(2 * len(v))
			for _, k := range v {
				c.Out.BulkString(k.Name)
				c.Out.Int(int64(k.Cost))
			}
		}
	}
}

type hotField struct {
	name  string
	value any
}

func hotFields(c *command.Ctx, s *hotkeys.Session) (fields []hotField) {
	add := func(when bool, name string, value any) {
		if when {
			fields = append(fields, hotField{name, value})
		}
	}
	active := int64(0)
	if s.Active() {
		active = 1
	}
	slots, some := []slotmap.Range{{First: 0, Last: slotmap.Slots - 1}}, s.Slots != nil
	switch {
	case some:
		slots = s.Slots.Ranges()
	case c.Node.Cluster != nil:
		slots = c.Node.View().Self().Slots
	}
	user, system := cpuTime()
	add(true, "tracking-active", active)
	add(true, "sample-ratio", int64(s.Sample))
	add(true, "selected-slots", slots)
	add(some && s.Sample > 1, "sampled-commands-selected-slots-us", s.Sampled.Micros())
	add(some, "all-commands-selected-slots-us", s.Selected.Micros())
	add(true, "all-commands-all-slots-us", s.All.Micros())
	add(some && s.Sample > 1, "net-bytes-sampled-commands-selected-slots", s.Sampled.Bytes())
	add(some, "net-bytes-all-commands-selected-slots", s.Selected.Bytes())
	add(true, "net-bytes-all-commands-all-slots", s.All.Bytes())
	add(true, "collection-start-time-unix-ms", s.Began.UnixMilli())
	add(true, "collection-duration-ms", s.Took().Milliseconds())
	add(s.CPU, "total-cpu-time-user-ms", (user - s.User).Milliseconds())
	add(s.CPU, "total-cpu-time-sys-ms", (system - s.System).Milliseconds())
	add(s.Net, "total-net-bytes", s.Sampled.Bytes()*int64(s.Sample))
	add(s.CPU, "by-cpu-time-us", s.ByCPU())
	add(s.Net, "by-net-bytes", s.ByNet())
	return fields
}

// writeRanges writes each range as an array: one element for a single slot, or else the first and
// last slot.
func writeRanges(c *command.Ctx, ranges []slotmap.Range) {
	c.Out.Array(len(ranges))
	for _, r := range ranges {
		if r.First == r.Last {
			c.Out.Array(1)
		} else {
			c.Out.Array(2)
			c.Out.Int(int64(r.First))
		}
		c.Out.Int(int64(r.Last))
	}
}
