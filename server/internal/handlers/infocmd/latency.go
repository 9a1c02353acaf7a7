package infocmd

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/stats"
)

var latencyCommands = []*command.Command{{
	Name: "latency", Arity: -2, Flags: command.Unlocked, Group: "server", Since: "2.8.13", Complexity: "Depends on subcommand.",
	Summary: "Reports latency events and histograms.",
	Sub: []*command.Command{
		latencyRow("doctor", 2, latencyDoctor, "Returns an analysis of the recorded latency events."),
		latencyRow("graph", 3, latencyGraph, "Draws a graph of an event's latency samples.", arg.String("event")),
		latencyRow("histogram", -2, latencyHistogram, "Returns latency histograms of commands.", arg.String("command").Opt().Many()),
		latencyRow("history", 3, latencyHistory, "Returns an event's latency samples.", arg.String("event")),
		latencyRow("latest", 2, latencyLatest, "Returns the latest sample of each event."),
		latencyRow("reset", -2, latencyReset, "Clears the latency samples of events.", arg.String("event").Opt().Many()).
			WithTips("request_policy:all_nodes", "response_policy:all_succeeded"),
		{Name: "latency|help", Arity: 2, Flags: command.Loading | command.Stale | command.Unlocked, Run: latencyHelp,
			Group: "server", Since: "2.8.13", Complexity: "O(1)", Summary: "Describes the subcommands."},
	},
}}

func latencyRow(name string, arity int, run func(*command.Ctx), summary string, args ...arg.Doc) *command.Command {
	c := &command.Command{Name: "latency|" + name, Arity: arity, Flags: command.Admin | command.NoScript | command.Loading | command.Stale | command.Unlocked, Run: run,
		Group: "server", Since: "2.8.13", Complexity: "O(1)", Summary: summary, Args: args,
		Tips: []string{"nondeterministic_output", "request_policy:all_nodes", "response_policy:special"}}
	if name == "histogram" {
		c.Since = "7.0.0"
		c.Complexity = "O(N) where N is the number of commands with latency information being retrieved."
	}
	return c
}

func latencyLatest(c *command.Ctx) {
	events := c.Node.Latency.Snapshot()
	c.Out.Array(len(events))
	for _, name := range slices.Sorted(maps.Keys(events)) {
		e := events[name]
		last := e.Samples[len(e.Samples)-1]
		c.Out.Array(4)
		c.Out.BulkString(name)
		c.Out.Int(last.At)
		c.Out.Int(last.MS)
		c.Out.Int(e.Max)
	}
}

func latencyHistory(c *command.Ctx) {
	samples := c.Node.Latency.Snapshot()[string(c.Args[2])].Samples
	c.Out.Array(len(samples))
	for _, s := range samples {
		c.Out.Array(2)
		c.Out.Int(s.At)
		c.Out.Int(s.MS)
	}
}

func latencyReset(c *command.Ctx) {
	names := make([]string, len(c.Args)-2)
	for i := range names {
		names[i] = string(c.Args[i+2])
	}
	c.Out.Int(int64(c.Node.Latency.Reset(names...)))
}

func latencyHelp(c *command.Ctx) {
	c.ReplyHelp("LATENCY",
		"DOCTOR", "    Return a human readable latency analysis report.",
		"GRAPH <event>", "    Return an ASCII latency graph for the <event> class.",
		"HISTORY <event>", "    Return time-latency samples for the <event> class.",
		"LATEST", "    Return the latest latency samples for all events.",
		"RESET [<event> ...]", "    Reset latency data of one or more <event> classes.", "    (default: reset all data for all event classes)",
		"HISTOGRAM [COMMAND ...]", "    Return a cumulative distribution of latencies in the format of a histogram for the specified command names.",
		"    If no commands are specified then all histograms are replied.")
}

func latencyGraph(c *command.Ctx) {
	name := string(c.Args[2])
	e, ok := c.Node.Latency.Snapshot()[name]
	if !ok {
		c.Out.Error("ERR No samples available for event '" + command.Excerpt(c.Args[2]) + "'")
		return
	}
	c.Out.Verbatim("txt", drawLatency(&e, name, time.Now().Unix()))
}

const graphRows = 4 // as many as Redis draws

// drawLatency draws the samples as columns scaled between the lowest and highest value. The newest
// sample is on the right, and each sample's age is printed below it.
func drawLatency(e *stats.LatencyEvent, name string, now int64) string {
	lo, hi := e.Samples[0].MS, e.Samples[0].MS
	for _, s := range e.Samples {
		lo, hi = min(lo, s.MS), max(hi, s.MS)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s - high %d ms, low %d ms (all time high %d ms)\n", name, hi, lo, e.Max)
	b.WriteString(strings.Repeat("-", 80) + "\n")
	labels := make([]string, len(e.Samples))
	for i, s := range e.Samples {
		labels[i] = age(now - s.At)
	}
	for row := graphRows - 1; row >= 0; row-- {
		for _, s := range e.Samples {
			b.WriteByte(graphMark(s.MS, lo, hi, row))
		}
		b.WriteByte('\n')
	}
	b.WriteByte('\n')
	for i := range slices.MaxFunc(labels, func(a, b string) int { return len(a) - len(b) }) {
		for _, l := range labels {
			if i < len(l) {
				b.WriteByte(l[i])
			} else {
				b.WriteByte(' ')
			}
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// graphMark returns the character of a column in a row: a space above the column's top, '|' below
// it, and '_', 'o' or '#' at the top, in increasing order of height.
func graphMark(ms, lo, hi int64, row int) byte {
	const steps = 3 // marks within a row
	height := 1.0
	if hi > lo {
		height = float64(ms-lo) / float64(hi-lo)
	}
	level := int(height * (graphRows*steps - 1))
	switch top := level / steps; {
	case row > top:
		return ' '
	case row < top:
		return '|'
	}
	return "_o#"[level%steps]
}

// age formats seconds as a column label of LATENCY GRAPH.
func age(seconds int64) string {
	for _, u := range []struct {
		seconds int64
		letter  string
	}{{24 * 3600, "d"}, {3600, "h"}, {60, "m"}} {
		if seconds >= u.seconds {
			return strconv.FormatInt(seconds/u.seconds, 10) + u.letter
		}
	}
	return strconv.FormatInt(seconds, 10) + "s"
}

func latencyDoctor(c *command.Ctx) {
	c.Out.Verbatim("txt", latencyReport(c.Node.Config.LatencyMonitorThreshold(), c.Node.Latency.Snapshot()))
}

// latencyAdvice holds the advice of LATENCY DOCTOR, by event name.
var latencyAdvice = map[string]string{
	"command":      "Commands that take more than constant time were slow. SLOWLOG GET lists them if slowlog-log-slower-than is low enough.",
	"fast-command": "Constant-time commands were slow. Likely causes are an overloaded machine, a slow disk or very large values.",
}

func latencyReport(threshold time.Duration, events map[string]stats.LatencyEvent) string {
	if len(events) == 0 {
		if threshold == 0 {
			return "The latency monitor is off: CONFIG SET latency-monitor-threshold <milliseconds> turns it on.\n"
		}
		return "No latency events have been recorded since the monitor was turned on or reset.\n"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Events that took %d ms or more:\n", threshold.Milliseconds())
	for _, name := range slices.Sorted(maps.Keys(events)) {
		e := events[name]
		sum := int64(0)
		for _, s := range e.Samples {
			sum += s.MS
		}
		n := int64(len(e.Samples))
		fmt.Fprintf(&b, "\n%s: spikes %d, average %d ms, worst %d ms.\n", name, n, sum/n, e.Max)
		if advice := latencyAdvice[name]; advice != "" {
			b.WriteString("  " + advice + "\n")
		}
	}
	return b.String()
}

func latencyHistogram(c *command.Ctx) {
	type row struct {
		name    string
		latency *stats.Histogram
	}
	var rows []row
	add := func(cmd *command.Command) {
		if h := cmd.Calls(c.Node).Latency.Load(); h != nil {
			rows = append(rows, row{cmd.Name, h})
		}
	}
	if len(c.Args) == 2 {
		c.Table().EachRow(add)
	}
	for _, name := range c.Args[2:] {
		container, sub, _ := strings.Cut(strings.ToLower(string(name)), "|")
		cmd := c.Table().Find([]byte(container))
		switch {
		case cmd == nil:
		case sub != "":
			if s := cmd.Subcommand([]byte(sub)); s != nil {
				add(s)
			}
		default:
			add(cmd)
			for _, s := range cmd.Sub {
				add(s)
			}
		}
	}
	c.Out.Map(len(rows))
	for _, r := range rows {
		writeHistogram(c, r.name, r.latency)
	}
}

// writeHistogram writes one command's entry in LATENCY HISTOGRAM: the cumulative counts at those
// powers of two where the count increases.
func writeHistogram(c *command.Ctx, name string, h *stats.Histogram) {
	type point struct{ micros, calls uint64 }
	buckets, calls := h.Counts()
	var points []point
	seen, next, reported := uint64(0), uint64(1)<<10, uint64(0)
	for i, n := range buckets {
		seen += n
		if stats.BucketEnd(i) < next {
			continue
		}
		if seen > reported {
			points = append(points, point{stats.BucketEnd(i) / 1000, seen})
			reported = seen
		}
		next *= 2
	}
	if seen > reported {
		points = append(points, point{stats.BucketEnd(len(buckets)-1) / 1000, seen})
	}
	w := &c.Out
	w.BulkString(name)
	w.Map(2)
	w.BulkString("calls")
	w.Int(int64(calls))
	w.BulkString("histogram_usec")
	w.Map(len(points))
	for _, p := range points {
		w.Int(int64(p.micros))
		w.Int(int64(p.calls))
	}
}
