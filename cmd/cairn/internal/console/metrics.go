package console

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/server/wire"
)

// metricsCommands are sent to every node on each poll. readingOf depends on their order.
var metricsCommands = [][]string{{"INFO", "server", "clients", "memory", "stats", "cpu", "engine"}, {"LATENCY", "HISTOGRAM"}}

// metrics describes a node's current state and recent activity.
type metrics struct {
	Version     string   `json:"version"`
	Up          int64    `json:"up"` // seconds
	Clients     int64    `json:"clients"`
	Memory      int64    `json:"memory"` // of the whole process
	Disk        int64    `json:"disk"`
	DiskFree    int64    `json:"diskFree"`
	DiskTotal   int64    `json:"diskTotal"`
	MaxDisk     int64    `json:"maxDisk"` // 0 if the data is unlimited
	MaxDiskUsed int64    `json:"maxDiskUsed"`
	Evictions   float64  `json:"evictions"` // keys per second
	Ops         float64  `json:"ops"`       // client commands per second
	In          float64  `json:"in"`        // bytes per second
	Out         float64  `json:"out"`
	CPU         float64  `json:"cpu"`  // cores
	Sync        *float64 `json:"sync"` // mean log sync time in µs; nil without syncs
	P50         *float64 `json:"p50"`  // µs; nil without commands
	P99         *float64 `json:"p99"`
}

// reading is a snapshot of a node's cumulative counters.
type reading struct {
	at       time.Time
	info     map[string]string
	commands map[string]histogram // nil if the account may not run LATENCY HISTOGRAM
}

// histogram counts commands by the upper bound of their latency, in µs.
type histogram map[int64]int64

func readingOf(now time.Time, answer *admin.NodeState) *reading {
	r := &reading{at: now, info: answer.Fields()}
	if v := answer.Extra[0]; !v.IsError() {
		maps.Copy(r.info, wire.Fields(v.Text))
	}
	if v := answer.Extra[1]; !v.IsError() {
		r.commands = map[string]histogram{}
		for i := 0; i+1 < len(v.Elems); i += 2 {
			if name := v.Elems[i].Text; !isManagementCommand(name) {
				r.commands[name] = histogramOf(v.Elems[i+1])
			}
		}
	}
	return r
}

// isManagementCommand reports whether a command is used to manage or monitor nodes, as this console
// does. Such commands do not count as load.
func isManagementCommand(name string) bool {
	for _, start := range []string{"info", "latency|", "cluster|", "cairn.", "replconf", "psync", "slowlog|", "command", "client|", "auth", "hello", "hotkeys|", "memory|"} {
		if strings.HasPrefix(name, start) {
			return true
		}
	}
	return false
}

// histogramOf parses one command's entry in LATENCY HISTOGRAM, whose counts are cumulative.
func histogramOf(v wire.Value) histogram {
	s := histogram{}
	for i := 0; i+1 < len(v.Elems); i += 2 {
		if v.Elems[i].Text != "histogram_usec" {
			continue
		}
		before, counts := int64(0), v.Elems[i+1].Elems
		for j := 0; j+1 < len(counts); j += 2 {
			n := counts[j+1].Int()
			s[counts[j].Int()] = n - before
			before = n
		}
	}
	return s
}

func (r *reading) number(field string) float64 {
	n, _ := strconv.ParseFloat(r.info[field], 64)
	return n
}

// sample is the activity between two readings. The zero value is ready for add.
type sample struct {
	metrics
	seconds  float64
	commands map[string]histogram
	others   float64 // commands per second on nodes without histograms
}

// since returns the activity since an earlier reading of the same node, which may be nil. After a
// restart, the node's counters start from zero.
func (r *reading) since(before *reading) sample {
	s := sample{commands: map[string]histogram{},
		Version: r.info["cairn_version"], Up: int64(r.number("uptime_in_seconds")), Clients: int64(r.number("connected_clients")),
		Memory: int64(r.number("used_memory_rss")), Disk: int64(r.number("engine_disk_used")),
		DiskFree: int64(r.number("engine_disk_available")), DiskTotal: int64(r.number("engine_disk_total")),
		MaxDisk: int64(r.number("maxdisk")), MaxDiskUsed: int64(r.number("maxdisk_used"))}
	if before == nil {
		return s
	}
	if r.info["run_id"] != before.info["run_id"] {
		before = &reading{at: before.at}
	}
	s.seconds = r.at.Sub(before.at).Seconds()
	increase := func(fields ...string) (by float64) {
		for _, f := range fields {
			by += max(0, r.number(f)-before.number(f))
		}
		return by / s.seconds
	}
	s.In, s.Out = increase("total_net_input_bytes"), increase("total_net_output_bytes")
	s.CPU, s.Evictions = increase("used_cpu_sys", "used_cpu_user"), increase("evicted_keys")
	if syncs := increase("log_syncs"); syncs > 0 {
		took := increase("log_sync_usec") / syncs
		s.Sync = &took
	}
	for name, now := range r.commands {
		s.commands[name] = now.since(before.commands[name])
	}
	if r.commands == nil {
		s.others = increase("total_commands_processed")
	}
	s.summarize()
	return s
}

// since returns the increase of the counts. After CONFIG RESETSTAT, they start from zero.
func (s histogram) since(before histogram) histogram {
	by := histogram{}
	for bound, n := range s {
		if n < before[bound] {
			return s
		}
		if n > before[bound] {
			by[bound] = n - before[bound]
		}
	}
	return by
}

// add merges another node's sample of the same interval.
func (s *sample) add(o sample) {
	if o.MaxDisk == 0 {
		o.MaxDiskUsed = 0 // the total compares only the nodes that have a limit
	}
	s.Clients, s.Memory, s.Disk = s.Clients+o.Clients, s.Memory+o.Memory, s.Disk+o.Disk
	s.In, s.Out, s.CPU = s.In+o.In, s.Out+o.Out, s.CPU+o.CPU
	s.MaxDisk, s.MaxDiskUsed, s.Evictions = s.MaxDisk+o.MaxDisk, s.MaxDiskUsed+o.MaxDiskUsed, s.Evictions+o.Evictions
	s.seconds = max(s.seconds, o.seconds)
	if o.Sync != nil && (s.Sync == nil || *o.Sync > *s.Sync) {
		s.Sync = o.Sync // report the slowest disk
	}
	s.others += o.others
	if s.commands == nil {
		s.commands = map[string]histogram{}
	}
	for name, counts := range o.commands {
		if s.commands[name] == nil {
			s.commands[name] = histogram{}
		}
		s.commands[name].add(counts)
	}
}

func (s histogram) add(o histogram) {
	for bound, n := range o {
		s[bound] += n
	}
}

// summarize computes the command rate and the latency percentiles from the histograms.
func (s *sample) summarize() {
	s.Ops = s.others
	all := histogram{}
	for _, counts := range s.commands {
		all.add(counts)
	}
	if n := all.count(); n > 0 && s.seconds > 0 {
		s.Ops += float64(n) / s.seconds
		s.P50, s.P99 = all.quantile(0.5), all.quantile(0.99)
	}
}

func (s histogram) count() (n int64) {
	for _, c := range s {
		n += c
	}
	return n
}

// quantile estimates a latency quantile by interpolating within a bucket. It returns nil if the
// histogram is empty.
func (s histogram) quantile(part float64) *float64 {
	want := part * float64(s.count())
	if want == 0 {
		return nil
	}
	for _, bound := range slices.Sorted(maps.Keys(s)) {
		n := float64(s[bound])
		if n > 0 && want <= n {
			t := float64(bound) / 2 * (1 + want/n) // the lower bound is about half of the upper
			return &t
		}
		want -= n
	}
	return nil
}

// commandRate is a command's rate and latency.
type commandRate struct {
	Name string   `json:"name"`
	Ops  float64  `json:"ops"`
	P50  *float64 `json:"p50"`
	P99  *float64 `json:"p99"`
}

// maxRates is the number of commands that the page lists.
const maxRates = 12

// rates returns the most frequent commands.
func (s *sample) rates() []commandRate {
	all := []commandRate{}
	for name, counts := range s.commands {
		if n := counts.count(); n > 0 && s.seconds > 0 {
			all = append(all, commandRate{name, float64(n) / s.seconds, counts.quantile(0.5), counts.quantile(0.99)})
		}
	}
	slices.SortFunc(all, func(x, y commandRate) int {
		if x.Ops != y.Ops {
			return int(y.Ops*1000) - int(x.Ops*1000)
		}
		return strings.Compare(x.Name, y.Name)
	})
	return all[:min(len(all), maxRates)]
}
