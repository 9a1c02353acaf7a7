package metrics

import (
	"fmt"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/server/internal/stats"
)

// metric is a metric that has labels or does not correspond to a single INFO field.
type metric struct {
	name, help string
	kind       prometheus.ValueType
	labels     []string
	desc       *prometheus.Desc
}

// labelled lists all such metrics, in declaration order.
var labelled []*metric

func declare(kind prometheus.ValueType, name, help string, labels ...string) *metric {
	m := &metric{name, help, kind, labels, prometheus.NewDesc(name, help, labels, nil)}
	labelled = append(labelled, m)
	return m
}

func gauge(name, help string, labels ...string) *metric {
	return declare(prometheus.GaugeValue, name, help, labels...)
}

func counter(name, help string, labels ...string) *metric {
	return declare(prometheus.CounterValue, name, help, labels...)
}

var (
	up             = gauge("redis_up", "Always 1: the node is up")
	started        = gauge("redis_start_time_seconds", "Time at which the node started")
	instanceInfo   = gauge("redis_instance_info", "Always 1; the labels describe the node", "role", "redis_version", "redis_build_id", "redis_mode", "os", "maxmemory_policy", "tcp_port", "run_id", "process_id", "master_replid")
	buildInfo      = gauge("cairn_build_info", "Always 1; the label is the Cairn version", "version")
	configClients  = gauge("redis_config_maxclients", "Value of maxclients")
	configMemory   = gauge("redis_config_maxmemory", "Value of maxmemory, which has no effect in Cairn")
	writesRefused  = gauge("cairn_engine_writes_refused", "1 while writes are rejected; INFO engine reports the reason")
	engineHealth   = gauge("cairn_engine_health", "1 for the current value of engine_health, and 0 for the others", "state")
	calls          = counter("redis_commands_total", "Calls per command", "cmd")
	callSeconds    = counter("redis_commands_duration_seconds_total", "Total execution time per command", "cmd")
	callsRejected  = counter("redis_commands_rejected_calls_total", "Calls rejected before execution", "cmd")
	callsFailed    = counter("redis_commands_failed_calls_total", "Calls that ran and returned an error", "cmd")
	latencies      = declare(prometheus.UntypedValue, "redis_commands_latencies_usec", "Histogram of command latency, in microseconds", "cmd")
	percentiles    = declare(prometheus.UntypedValue, "redis_latency_percentiles_usec", "Summary of command latency since startup, in microseconds (latency-tracking-info-percentiles)", "cmd")
	errorReplies   = counter("redis_errors_total", "Error replies by error code", "err")
	dbKeys         = gauge("redis_db_keys", "Keys per database", "db")
	dbExpiring     = gauge("redis_db_keys_expiring", "Keys with a TTL per database", "db")
	dbBytes        = gauge("cairn_db_bytes", "Uncompressed size of the keys and values per database", "db")
	replicaOffset  = gauge("redis_connected_slave_offset_bytes", "Replication offset of a connected replica", "slave_ip", "slave_port", "slave_state")
	replicaLag     = gauge("redis_connected_slave_lag_seconds", "Whole seconds since a replica's last acknowledgment", "slave_ip", "slave_port", "slave_state")
	linkUp         = gauge("redis_master_link_up", "1 if the link to the primary is up", "master_host", "master_port")
	linkIO         = gauge("redis_master_last_io_seconds_ago", "Seconds since data was last received from the primary", "master_host", "master_port")
	linkSync       = gauge("redis_master_sync_in_progress", "1 during a full sync from the primary", "master_host", "master_port")
	replicaLog     = gauge("redis_slave_repl_offset", "Replication offset of this replica", "master_host", "master_port")
	replicaInfo    = gauge("redis_slave_info", "Always 1; the labels identify this replica's primary", "master_host", "master_port", "read_only")
	staleness      = gauge("cairn_replica_staleness_seconds", "Staleness of this replica: it has all writes that the primary had this long ago")
	slowlogLen     = gauge("redis_slowlog_length", "Entries in the slow log")
	slowlogLast    = gauge("redis_slowlog_last_id", "ID of the latest slow log entry")
	slowlogTook    = gauge("redis_last_slow_execution_duration_seconds", "Duration of the latest slow log entry's command")
	backupState    = gauge("cairn_backup_state", "1 for the current backup state: off, ok, behind, or hole (part of the log is missing)", "state")
	backupConflict = gauge("cairn_backup_conflict", "1 if the backup of this node's shard has conflicting histories, so that a restore must choose one")
	backupLag      = gauge("cairn_backup_lag_seconds", "Age of the latest restorable point in time; absent if there is none")
	backupInterval = gauge("cairn_backup_snapshot_interval_seconds", "Value of backup-snapshot-interval; absent unless this node archives its shard")
	snapshotFails  = gauge("cairn_backup_snapshot_failing", "1 while INFO backup reports a backup_snapshot_error")
	cleanupFails   = gauge("cairn_backup_cleanup_failing", "1 while INFO backup reports a backup_cleanup_error")
	latencyBuckets = func() (ends []uint64) { // in ns, matching LATENCY HISTOGRAM
		for end := uint64(1) << 10; end <= 1<<30; end *= 2 {
			ends = append(ends, end)
		}
		return ends
	}()
)

// text returns an INFO field as INFO formats it.
func (s *scrape) text(name string) string {
	if v, ok := s.info[name]; ok {
		return fmt.Sprint(v)
	}
	return ""
}

func (s *scrape) instance() {
	n := s.node
	s.add(up, 1)
	s.add(started, float64(n.Started.UnixMilli())/1000)
	values := make([]string, len(instanceInfo.labels))
	for i, name := range instanceInfo.labels {
		values[i] = s.text(name)
	}
	s.add(instanceInfo, 1, values...)
	s.add(buildInfo, 1, n.Version)
	s.add(configClients, float64(n.Config.MaxClients()))
	s.add(configMemory, float64(n.Config.MaxMemory()))
	s.add(writesRefused, boolValue(s.text("engine_writes_refused") != ""))
	for _, state := range []string{"ok", "corrupt", "unwritable"} {
		s.add(engineHealth, boolValue(s.text("engine_health") == state), state)
	}
}

func boolValue(on bool) float64 {
	if on {
		return 1
	}
	return 0
}

func (s *scrape) commands() {
	s.table.EachCalled(s.node, func(name string, c *stats.Calls) {
		s.add(calls, float64(c.Total.Load()), name)
		s.add(callSeconds, time.Duration(c.Nanos.Load()).Seconds(), name)
		s.add(callsRejected, float64(c.Rejected.Load()), name)
		s.add(callsFailed, float64(c.Failed.Load()), name)
		if h := c.Latency.Load(); h != nil {
			micros := float64(c.Nanos.Load()) / 1000
			s.all = append(s.all, histogram(h, micros, name), s.summary(h, c.Total.Load(), micros, name))
		}
	})
}

// histogram merges a command's fine-grained latency buckets into power-of-two buckets.
func histogram(h *stats.Histogram, micros float64, name string) prometheus.Metric {
	fine, total := h.Counts()
	sums := make(map[float64]uint64, len(latencyBuckets))
	i, seen := 0, uint64(0)
	for _, end := range latencyBuckets {
		for ; i < len(fine) && stats.BucketEnd(i) < end; i++ {
			seen += fine[i]
		}
		sums[float64(end)/1000] = seen
	}
	return prometheus.MustNewConstHistogram(latencies.desc, total, micros, sums, name)
}

func (s *scrape) summary(h *stats.Histogram, total uint64, micros float64, name string) prometheus.Metric {
	values := make(map[float64]float64)
	for _, p := range s.node.Config.LatencyPercentiles() {
		values[p] = float64(h.Percentile(p)) / 1000
	}
	return prometheus.MustNewConstSummary(percentiles.desc, total, micros, values, name)
}

func (s *scrape) errors() {
	codes, counts := s.node.Stats.ErrorCounts()
	for _, code := range codes {
		s.add(errorReplies, float64(counts[code]), code)
	}
}

func (s *scrape) databases() {
	n := s.node
	for db := range n.Store.Databases() {
		physical, name := n.Store.DB(db), "db"+strconv.Itoa(db)
		all, left := n.Store.DBCounts(physical), n.PendingDropCounts(physical)
		s.add(dbKeys, float64(all.Keys-left.Keys), name)
		s.add(dbExpiring, float64(all.Expires-left.Expires), name)
		s.add(dbBytes, float64(all.Bytes-left.Bytes), name)
	}
}

func (s *scrape) replication() {
	st := s.node.Replication.Status()
	for _, r := range st.Replicas {
		port := strconv.Itoa(r.Port)
		s.add(replicaOffset, float64(r.Written), r.Address, port, r.State)
		s.add(replicaLag, float64(r.Lag/time.Second), r.Address, port, r.State)
	}
	l := st.Link
	if l == nil {
		return
	}
	port := strconv.Itoa(l.Port)
	s.add(linkUp, boolValue(s.text("master_link_status") == "up"), l.Host, port)
	s.add(linkSync, boolValue(l.Syncing), l.Host, port)
	s.add(replicaLog, float64(st.Offset), l.Host, port)
	s.add(replicaInfo, 1, l.Host, port, "1")
	if io, ok := number(s.info["master_last_io_seconds_ago"]); ok {
		s.add(linkIO, io, l.Host, port)
	}
	if l.Staleness >= 0 {
		s.add(staleness, l.Staleness.Seconds())
	}
}

func (s *scrape) slow() {
	s.add(slowlogLen, float64(s.node.Slowlog.Len()))
	for _, e := range s.node.Slowlog.Newest(1) {
		s.add(slowlogLast, float64(e.ID))
		s.add(slowlogTook, e.Took.Seconds())
	}
}

func (s *scrape) backup() {
	now := s.text("backup_state")
	for _, state := range []string{backup.StateOff, backup.StateOK, backup.StateBehind, backup.StateHole} {
		s.add(backupState, boolValue(state == now), state)
	}
	if now != backup.StateOff {
		s.add(backupInterval, s.node.Config.BackupSnapshotInterval().Seconds())
	}
	s.add(snapshotFails, boolValue(s.text("backup_snapshot_error") != ""))
	s.add(cleanupFails, boolValue(s.text("backup_cleanup_error") != ""))
	s.add(backupConflict, boolValue(s.text("backup_conflict") != ""))
	if ms, ok := number(s.info["backup_lag_ms"]); ok && ms >= 0 {
		s.add(backupLag, ms/1000)
	}
}
