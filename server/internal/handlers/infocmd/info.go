package infocmd

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/handlers/clustercmd"
	"github.com/cairndb/cairn/server/internal/pubsub"
	"github.com/cairndb/cairn/server/internal/stats"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

var infoCommands = []*command.Command{{
	Name: "info", Arity: -1, Flags: command.Loading | command.Stale | command.Sentinel, Run: info, Categories: []string{"dangerous"},
	Group: "server", Since: "1.0.0", Complexity: "O(1)",
	Summary: "Returns server status and counters, by section.",
	Tips:    []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"},
	History: [][2]string{{"7.0.0", "Added support for taking multiple section arguments."}},
	Args:    []arg.Doc{arg.String("section").Opt().Many()},
}}

// infoSection is one section of INFO. Section and field names follow Redis; cairn_version and the
// Engine section are specific to Cairn.
type infoSection struct {
	name, title string
	byDefault   bool
	usesStore   bool // reads infoWriter.store, which is costly to collect
	write       func(n *node.Node, w *infoWriter)
}

// infoSections lists the sections in output order.
var infoSections = []infoSection{
	{"server", "Server", true, false, infoServer},
	{"tls", "TLS", true, false, infoTLS},
	{"clients", "Clients", true, false, infoClients},
	{"memory", "Memory", true, true, infoMemory},
	{"persistence", "Persistence", true, true, infoPersistence},
	{"stats", "Stats", true, true, infoStats},
	{"replication", "Replication", true, false, infoReplication},
	{"cpu", "CPU", true, false, infoCPU},
	{"modules", "Modules", true, false, infoModules},
	{"commandstats", "Commandstats", false, false, infoCommandStats},
	{"errorstats", "Errorstats", true, false, infoErrorStats},
	{"latencystats", "Latencystats", false, false, infoLatencyStats},
	{"cluster", "Cluster", true, false, infoCluster},
	{"keyspace", "Keyspace", true, true, infoKeyspace},
	{"backup", "Backup", true, true, infoBackup},
	{"search", "Search", true, false, infoSearch},
	{"engine", "Engine", true, true, infoEngine},
}

// infoWriter collects the lines of INFO. They end in CR LF, which redis-cli relies on.
type infoWriter struct {
	b        strings.Builder
	sink     func(name string, value any) // if not nil, receives the fields instead of b
	store    *engine.Stats                // read once for all sections
	commands *command.Table               // for the sections that list commands
	txn      *engine.Txn                  // its counts include its own writes
	sentinel bool                         // see Session.UsesOnlySentinel
}

func (w *infoWriter) field(name string, value any) {
	if w.sink != nil {
		w.sink(name, value)
		return
	}
	// Names and values may come from clients: error codes, directives, the addresses of replicas.
	line := fmt.Sprintf("%s:%v", strings.ReplaceAll(name, ":", "_"), value)
	w.b.Write(append(resp.AppendSingleLine(nil, line), "\r\n"...))
}

// size writes a field and its *_human companion.
func (w *infoWriter) size(name string, n uint64) {
	w.field(name, n)
	w.field(name+"_human", human(n))
}

func (w *infoWriter) flag(name string, on bool) {
	n := 0
	if on {
		n = 1
	}
	w.field(name, n)
}

func (w *infoWriter) status(name string, failed bool) {
	if failed {
		w.field(name, "err")
	} else {
		w.field(name, "ok")
	}
}

// zero writes Redis's neutral value for fields that do not apply to Cairn.
func (w *infoWriter) zero(names ...string) {
	for _, name := range names {
		w.field(name, 0)
	}
}

func (w *infoWriter) ratio(name string, v float64)   { w.field(name, strconv.FormatFloat(v, 'f', 2, 64)) }
func (w *infoWriter) percent(name string, v float64) { w.field(name, fmt.Sprintf("%.2f%%", v)) }
func (w *infoWriter) seconds(name string, d time.Duration) {
	w.field(name, fmt.Sprintf("%.6f", d.Seconds()))
}

func info(c *command.Ctx) {
	c.Out.Verbatim("txt", infoText(c, c.Args[1:]))
}

// infoText returns the named sections of INFO, or the default sections if none is named.
func infoText(c *command.Ctx, sections [][]byte) string {
	w := infoWriter{commands: c.Table(), txn: c.Txn, sentinel: c.UsesOnlySentinel()}
	for _, s := range infoSections {
		if !s.wanted(sections) {
			continue
		}
		if s.usesStore && w.store == nil {
			stats := c.Node.Store.Stats()
			w.store = &stats
		}
		if w.b.Len() > 0 {
			w.b.WriteString("\r\n")
		}
		w.b.WriteString("# " + s.title + "\r\n")
		s.write(c.Node, &w)
	}
	return w.b.String()
}

func (s *infoSection) wanted(names [][]byte) bool {
	if len(names) == 0 {
		return s.byDefault
	}
	return slices.ContainsFunc(names, func(name []byte) bool {
		return command.EqualFold(name, s.name) || s.byDefault && command.EqualFold(name, "default") ||
			command.EqualFold(name, "all") || command.EqualFold(name, "everything")
	})
}

func infoStats(n *node.Node, w *infoWriter) {
	s := n.Stats
	in, out := s.Sum(stats.NetInput), s.Sum(stats.NetOutput)
	w.field("total_connections_received", s.Connections.Load())
	w.field("total_commands_processed", s.TotalCalls())
	w.field("instantaneous_ops_per_sec", int64(s.Ops.PerSecond()))
	w.field("total_net_input_bytes", in)
	w.field("total_net_output_bytes", out)
	w.zero("total_net_repl_input_bytes", "total_net_repl_output_bytes")
	w.ratio("instantaneous_input_kbps", s.Input.PerSecond()/1024)
	w.ratio("instantaneous_output_kbps", s.Output.PerSecond()/1024)
	w.ratio("instantaneous_input_repl_kbps", 0)
	w.ratio("instantaneous_output_repl_kbps", 0)
	w.field("rejected_connections", s.RejectedConnections.Load())
	infoSyncs(n, w)
	w.field("expired_keys", w.store.ExpiredKeys)
	w.field("expired_subkeys", w.store.ExpiredFields)
	w.field("expired_fields", w.store.ExpiredFields) // Valkey's name
	sources, active := n.Import.State()
	w.field("import_clients", sources)
	w.flag("import_mode_active", active)
	w.ratio("expired_stale_perc", 0)
	w.zero("expired_time_cap_reached_count", "expire_cycle_cpu_milliseconds")
	w.field("evicted_keys", w.store.Limit.EvictedKeys)
	w.field("evicted_clients", s.EvictedClients.Load())
	w.field("total_eviction_exceeded_time", w.store.Limit.OverTime.Milliseconds())
	w.field("current_eviction_exceeded_time", w.store.Limit.OverNow.Milliseconds())
	w.field("keyspace_hits", s.Sum(stats.Hits))
	w.field("keyspace_misses", s.Sum(stats.Misses))
	w.field("pubsub_channels", n.Hub.Len(pubsub.Channel))
	w.field("pubsub_patterns", n.Hub.Len(pubsub.Pattern))
	w.field("pubsubshard_channels", n.Hub.Len(pubsub.Shard))
	w.zero("latest_fork_usec", "total_forks")
	w.field("migrate_cached_sockets", n.Migrations.Targets.Len())
	w.zero("slave_expires_tracked_keys", "active_defrag_hits", "active_defrag_misses", "active_defrag_key_hits", "active_defrag_key_misses",
		"total_active_defrag_time", "current_active_defrag_time")
	tracked := n.Tracking.Counts()
	w.field("tracking_total_keys", tracked.Keys)
	w.field("tracking_total_items", tracked.Copies)
	w.field("tracking_total_prefixes", tracked.Prefixes)
	w.zero("unexpected_error_replies")
	w.field("total_error_replies", s.ErrorReplies.Load())
	w.zero("dump_payload_sanitizations")
	w.field("total_reads_processed", s.Sum(stats.Reads))
	w.field("total_writes_processed", s.Sum(stats.Writes))
	w.zero("io_threaded_reads_processed", "io_threaded_writes_processed", "reply_buffer_shrinks", "reply_buffer_expands")
	w.field("acl_access_denied_auth", s.Denied[acl.DeniedAuth].Load())
	w.field("acl_access_denied_cmd", s.Denied[acl.DeniedCommand].Load())
	w.field("acl_access_denied_key", s.Denied[acl.DeniedKey].Load())
	w.field("acl_access_denied_channel", s.Denied[acl.DeniedChannel].Load())
	w.field("acl_access_denied_db", s.Denied[acl.DeniedDatabase].Load())
	w.field("slowed_logins", s.SlowLogins.Load())
	w.field("eventloop_worker_handovers", s.Sum(stats.Handovers))
	w.field("eventloop_lock_collisions", s.Sum(stats.Collisions))
	w.field("eventloop_connection_moves", s.Sum(stats.Moves))
}

func infoCommandStats(n *node.Node, w *infoWriter) {
	w.commands.EachCalled(n, func(name string, s *stats.Calls) {
		calls, micros := s.Total.Load(), float64(s.Nanos.Load())/1000
		w.field("cmdstat_"+name, fmt.Sprintf("calls=%d,usec=%d,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d",
			calls, int64(micros), micros/float64(max(calls, 1)), s.Rejected.Load(), s.Failed.Load()))
	})
}

func infoErrorStats(n *node.Node, w *infoWriter) {
	codes, counts := n.Stats.ErrorCounts()
	for _, code := range codes {
		w.field("errorstat_"+code, fmt.Sprintf("count=%d", counts[code]))
	}
}

func infoLatencyStats(n *node.Node, w *infoWriter) {
	if !n.Config.LatencyTracking() {
		return
	}
	percentiles := n.Config.LatencyPercentiles()
	w.commands.EachRow(func(c *command.Command) {
		h := c.Calls(n).Latency.Load()
		if h == nil {
			return
		}
		values := make([]string, len(percentiles))
		for i, p := range percentiles {
			values[i] = fmt.Sprintf("p%s=%.3f", strconv.FormatFloat(p, 'f', -1, 64), float64(h.Percentile(p))/1000)
		}
		w.field("latency_percentiles_usec_"+c.Name, strings.Join(values, ","))
	})
}

func infoCluster(n *node.Node, w *infoWriter) {
	w.flag("cluster_enabled", n.Cluster != nil)
	if n.Cluster != nil {
		clustercmd.GroupInfo(n, w.field)
		clustercmd.MigrationInfo(n, w.field)
		clustercmd.StandbyInfo(n, w.field)
	}
}

func infoKeyspace(n *node.Node, w *infoWriter) {
	for db := range n.Store.Databases() {
		physical := n.Store.DB(db)
		counts, left := w.txn.DBCounts(physical), n.PendingDropCounts(physical)
		if counts.Keys == left.Keys {
			continue
		}
		withFields := w.txn.KeysWithExpiringFields(physical) // Redis and Valkey have different names
		w.field("db"+strconv.Itoa(db), fmt.Sprintf("keys=%d,expires=%d,avg_ttl=%d,subexpiry=%d,keys_with_volatile_items=%d",
			counts.Keys-left.Keys, counts.Expires-left.Expires, n.Store.AverageTTL(physical), withFields, withFields))
	}
}
