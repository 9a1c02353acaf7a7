package infocmd

import (
	"fmt"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/stats"
	"github.com/cairndb/cairn/server/node"
)

var memoryTips = []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"}

var memoryCommands = []*command.Command{{
	Name: "memory", Arity: -2, Flags: command.Unlocked, Group: "server", Since: "4.0.0", Complexity: "Depends on subcommand.",
	Summary: "Reports and manages memory usage.",
	Sub: []*command.Command{
		{Name: "memory|usage", Arity: -3, Flags: command.ReadOnly | command.Quick | command.NoTouch, Run: memoryUsage, Need: command.NeedsSize,
			Keys:  []command.KeySpec{{Flags: []string{"RO"}, BeginIndex: 2, Step: 1}},
			Group: "server", Since: "4.0.0", Complexity: "O(1)",
			Summary: "Estimates the size of a key and its value in bytes.",
			Args:    []arg.Doc{arg.Key("key", 0), arg.Integer("count").After("SAMPLES").Opt()}},
		bigKeysRow,
		memoryRow("doctor", "O(1)", memoryDoctor, "Diagnoses memory problems.", command.Unlocked, memoryTips...),
		memoryRow("stats", "O(1)", memoryStats, "Returns a breakdown of memory usage.", command.Unlocked, memoryTips...),
		memoryRow("malloc-stats", "Depends on how much memory is allocated, could be slow", memoryMallocStats,
			"Returns the Go runtime's memory statistics.", command.Unlocked, memoryTips...),
		memoryRow("purge", "Depends on how much memory is allocated, could be slow", memoryPurge,
			"Returns free memory to the operating system.", command.Unlocked|command.Slow, "request_policy:all_shards", "response_policy:all_succeeded"),
		memoryRow("help", "O(1)", memoryHelp, "Describes the subcommands.", command.Unlocked|command.Loading|command.Stale),
	},
}}

func memoryRow(name, complexity string, run func(*command.Ctx), summary string, flags command.Flags, tips ...string) *command.Command {
	return &command.Command{Name: "memory|" + name, Arity: 2, Flags: flags, Run: run, Group: "server", Since: "4.0.0",
		Complexity: complexity, Summary: summary, Tips: tips}
}

func memoryHelp(c *command.Ctx) {
	c.ReplyHelp("MEMORY",
		"BIGKEYS [COUNT <count>]", "    Return the largest keys in the database by stored size.",
		"DOCTOR", "    Return memory problems reports.",
		"MALLOC-STATS", "    Return internal statistics report from the memory allocator.",
		"PURGE", "    Attempt to purge dirty pages for reclamation by the allocator.",
		"STATS", "    Return information about the memory usage of the server.",
		"USAGE <key> [SAMPLES <count>]",
		"    Return the stored size of <key> and its value in bytes, before",
		"    compression. SAMPLES is ignored, because the size is known.")
}

// recordOverhead is the size of a key's prefix and header, which are stored in addition to its name
// and value.
const recordOverhead = 7 + 16

func memoryUsage(c *command.Ctx) {
	c.Txn.NotifyMisses(false)
	for i := 3; i < len(c.Args); i += 2 {
		if !c.ArgIs(i, "samples") || i+1 == len(c.Args) {
			c.SyntaxError()
			return
		}
		n, ok := c.IntArg(i + 1)
		if !ok {
			return
		}
		if n < 0 {
			c.SyntaxError()
			return
		}
	}
	info, ok, err := c.Txn.Stat(c.Key(2), engine.NeedSize)
	switch {
	case err != nil:
		c.Fail(err)
	case !ok:
		c.Out.Null()
	default:
		c.Out.Int(storedBytes(c.Args[2], info.Bytes))
	}
}

// storedBytes returns the size of a key and its value in the store, before compression.
func storedBytes(name []byte, valueBytes int64) int64 {
	return int64(recordOverhead+len(name)) + valueBytes
}

// totalMemory returns the machine's memory in bytes, or 0 if it is unknown.
func totalMemory() uint64 {
	b, _ := os.ReadFile("/proc/meminfo")
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) >= 2 && f[0] == "MemTotal:" {
			kib, _ := strconv.ParseUint(f[1], 10, 64)
			return kib << 10
		}
	}
	return 0
}

func ratio(a, b uint64) float64 {
	if b == 0 {
		return 0
	}
	return float64(a) / float64(b)
}

func percent(a, b int64) float64 {
	if b <= 0 {
		return 0
	}
	return float64(a) / float64(b) * 100
}

// memoryReport holds the figures that INFO memory and MEMORY STATS share.
type memoryReport struct {
	stats.MemoryUse
	peak, startup, clients, overhead, dataset int64
	datasetPercent, peakPercent               float64
	keys                                      int64
	databases                                 []int // non-empty databases
}

func reportMemory(n *node.Node, store *engine.Stats) memoryReport {
	r := memoryReport{MemoryUse: n.Stats.Memory()}
	r.peak = int64(n.Stats.PeakMemory.Load())
	r.startup = int64(n.Stats.StartupMemory)
	r.clients = n.Clients.Usage().Total
	r.overhead = min(r.startup+r.clients, int64(r.Used))
	r.dataset = int64(r.Used) - r.overhead
	r.datasetPercent = percent(r.dataset, int64(r.Used)-r.startup)
	r.peakPercent = percent(int64(r.Used), r.peak)
	for db := range n.Store.Databases() {
		if keys := n.Store.DBCounts(n.Store.DB(db)).Keys; keys > 0 {
			r.keys += keys
			r.databases = append(r.databases, db)
		}
	}
	return r
}

func memoryStats(c *command.Ctx) {
	stats := c.Node.Store.Stats()
	r := reportMemory(c.Node, &stats)
	w := &c.Out
	number := func(name string, v int64) { w.BulkString(name); w.Int(v) }
	double := func(name string, v float64) { w.BulkString(name); w.Double(v) }
	w.Map(27 + len(r.databases))
	number("peak.allocated", r.peak)
	number("total.allocated", int64(r.Used))
	number("startup.allocated", r.startup)
	number("replication.backlog", 0)
	number("clients.slaves", 0)
	number("clients.normal", r.clients)
	number("cluster.links", 0)
	number("aof.buffer", int64(stats.Log.Buffered))
	number("lua.caches", 0)
	number("functions.caches", 0)
	for _, db := range r.databases {
		w.BulkString("db." + strconv.Itoa(db))
		w.Map(3)
		number("overhead.hashtable.main", 0)
		number("overhead.hashtable.expires", 0)
		number("overhead.hashtable.slot-to-keys", 0)
	}
	number("overhead.total", r.overhead)
	number("keys.count", r.keys)
	number("keys.bytes-per-key", (int64(r.Used)-r.startup)/max(r.keys, 1))
	number("dataset.bytes", r.dataset)
	double("dataset.percentage", r.datasetPercent)
	double("peak.percentage", r.peakPercent)
	number("allocator.allocated", int64(r.Allocated))
	number("allocator.active", int64(r.Active))
	number("allocator.resident", int64(r.Resident))
	double("allocator-fragmentation.ratio", ratio(r.Active, r.Allocated))
	number("allocator-fragmentation.bytes", int64(r.Active)-int64(r.Allocated))
	double("allocator-rss.ratio", ratio(r.Resident, r.Active))
	number("allocator-rss.bytes", int64(r.Resident)-int64(r.Active))
	double("rss-overhead.ratio", ratio(r.RSS, r.Resident))
	number("rss-overhead.bytes", int64(r.RSS)-int64(r.Resident))
	double("fragmentation", ratio(r.RSS, r.Used))
	number("fragmentation.bytes", int64(r.RSS)-int64(r.Used))
}

func memoryPurge(c *command.Ctx) {
	debug.FreeOSMemory()
	c.Out.OK()
}

func memoryMallocStats(c *command.Ctx) {
	var samples []metrics.Sample
	for _, d := range metrics.All() {
		if strings.HasPrefix(d.Name, "/memory/classes/") || strings.HasPrefix(d.Name, "/gc/heap/") && d.Kind == metrics.KindUint64 {
			samples = append(samples, metrics.Sample{Name: d.Name})
		}
	}
	metrics.Read(samples)
	var b strings.Builder
	for _, s := range samples {
		fmt.Fprintf(&b, "%s %d\n", s.Name, s.Value.Uint64())
	}
	c.Out.Verbatim("txt", b.String())
}

// Thresholds at which MEMORY DOCTOR reports a problem.
const (
	doctorSmall          = 5 << 20 // below this, ratios are meaningless
	doctorPeakRatio      = 1.5
	doctorFragmentation  = 1.4
	doctorFragmentBytes  = 10 << 20
	doctorBytesPerClient = 200 << 10
)

func memoryDoctor(c *command.Ctx) {
	stats := c.Node.Store.Stats()
	c.Out.Verbatim("txt", diagnoseMemory(c.Node, reportMemory(c.Node, &stats)))
}

func diagnoseMemory(n *node.Node, r memoryReport) string {
	if r.Used < doctorSmall {
		return "The server uses too little memory for a meaningful diagnosis.\n"
	}
	var found []string
	if float64(r.peak) > doctorPeakRatio*float64(r.Used) {
		found = append(found, fmt.Sprintf("Peak: usage peaked at %s, %.1f times the current usage. Freed memory is returned to the operating system "+
			"automatically; MEMORY PURGE returns it immediately.", human(uint64(r.peak)), ratio(uint64(r.peak), r.Used)))
	}
	if ratio(r.RSS, r.Used) > doctorFragmentation && int64(r.RSS)-int64(r.Used) > doctorFragmentBytes {
		found = append(found, fmt.Sprintf("Resident set: RSS is %s, %.1f times the memory in use. The garbage collector keeps some "+
			"headroom, which memory-limit bounds.", human(r.RSS), ratio(r.RSS, r.Used)))
	}
	if clients := int64(n.Clients.Len()); clients > 0 && r.clients/clients > doctorBytesPerClient {
		found = append(found, fmt.Sprintf("Clients: a connection's buffers hold %s on average. Look for large pipelines, or for clients that do not read "+
			"their replies: CLIENT LIST shows them.", human(uint64(r.clients/clients))))
	}
	if len(found) == 0 {
		return "No memory problem was found.\n"
	}
	return "Memory problems found:\n\n * " + strings.Join(found, "\n\n * ") + "\n"
}

// human formats a size for INFO's *_human fields.
func human(n uint64) string {
	if n < 1024 {
		return fmt.Sprintf("%dB", n)
	}
	v, unit := float64(n), 0
	for v >= 1024 && unit < 5 {
		v /= 1024
		unit++
	}
	return fmt.Sprintf("%.2f%c", v, " KMGTP"[unit])
}
