package metrics

import (
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cairndb/cairn/server/internal/handlers/infocmd"
)

// field maps a field of INFO or CLUSTER INFO to a Prometheus metric without labels.
type field struct {
	info  string  // INFO field name
	name  string  // metric name
	scale float64 // multiplier for the value; 0 means 1
	help  string
}

// gauges and counters use the same names and types as redis_exporter. Fields that INFO reports as 0
// only because they do not apply to Cairn are omitted, unless 0 is accurate and commonly queried.
var gauges = []field{
	{"uptime_in_seconds", "redis_uptime_in_seconds", 0, "Seconds since the node started"},
	{"process_id", "redis_process_id", 0, "Process ID"},
	{"connected_clients", "redis_connected_clients", 0, "Client connections"},
	{"blocked_clients", "redis_blocked_clients", 0, "Clients waiting in a blocking command"},
	{"tracking_clients", "redis_tracking_clients", 0, "Clients with client-side caching enabled"},
	{"maxclients", "redis_max_clients", 0, "Maximum number of client connections"},
	{"client_recent_max_input_buffer", "redis_client_recent_max_input_buffer_bytes", 0, "Largest recent client input buffer"},
	{"client_recent_max_output_buffer", "redis_client_recent_max_output_buffer_bytes", 0, "Largest recent client output buffer"},
	{"total_blocking_keys", "redis_total_blocking_keys", 0, "Keys with blocked clients"},
	{"used_memory", "redis_memory_used_bytes", 0, "Memory in use, including caches"},
	{"used_memory_rss", "redis_memory_used_rss_bytes", 0, "Resident set size"},
	{"used_memory_peak", "redis_memory_used_peak_bytes", 0, "Peak memory in use"},
	{"used_memory_startup", "redis_memory_used_startup_bytes", 0, "Memory in use at startup"},
	{"used_memory_overhead", "redis_memory_used_overhead_bytes", 0, "Memory in use for anything other than data"},
	{"used_memory_dataset", "redis_memory_used_dataset_bytes", 0, "Memory in use for data: caches and unflushed writes"},
	{"used_memory_scripts", "redis_memory_used_scripts_bytes", 0, "Size of cached script sources"},
	{"number_of_cached_scripts", "redis_number_of_cached_scripts", 0, "Cached scripts"},
	{"maxmemory", "redis_memory_max_bytes", 0, "Value of maxmemory, which has no effect in Cairn; see cairn_memory_limit_bytes"},
	{"total_system_memory", "redis_total_system_memory_bytes", 0, "Total memory of the machine"},
	{"mem_clients_normal", "redis_mem_clients_normal", 0, "Memory used by client buffers"},
	{"client_memory_limit", "cairn_client_memory_limit_bytes", 0, "Memory budget for the requests and replies of all clients"},
	{"client_memory_request_limit", "cairn_client_memory_request_limit_bytes", 0, "Maximum memory of one request"},
	{"client_memory_reserved", "cairn_client_memory_reserved_bytes", 0, "Memory that clients have reserved from the budget"},
	{"client_memory_waiting", "cairn_client_memory_waiting_clients", 0, "Clients waiting for memory"},
	{"mem_fragmentation_ratio", "redis_mem_fragmentation_ratio", 0, "Resident set size divided by memory in use"},
	{"mem_fragmentation_bytes", "redis_mem_fragmentation_bytes", 0, "Resident set size minus memory in use"},
	{"mem_aof_buffer", "redis_mem_aof_buffer_bytes", 0, "Log bytes buffered in memory and not yet written"},
	{"allocator_allocated", "redis_allocator_allocated_bytes", 0, "Size of the objects on the Go heap"},
	{"allocator_active", "redis_allocator_active_bytes", 0, "Size of the Go heap pages in use"},
	{"allocator_resident", "redis_allocator_resident_bytes", 0, "Memory that the Go runtime has not returned to the operating system"},
	{"loading", "redis_loading_dump_file", 0, "1 while the store is being replaced"},
	{"rdb_bgsave_in_progress", "redis_rdb_bgsave_in_progress", 0, "1 while a BGSAVE runs"},
	{"rdb_last_save_time", "redis_rdb_last_save_timestamp_seconds", 0, "Time of the last successful SAVE or BGSAVE, or of startup"},
	{"rdb_last_bgsave_status", "redis_rdb_last_bgsave_status", 0, "1 if the last BGSAVE succeeded"},
	{"rdb_last_bgsave_time_sec", "redis_rdb_last_bgsave_duration_sec", 0, "Duration of the last BGSAVE"},
	{"aof_enabled", "redis_aof_enabled", 0, "Always 1: the log cannot be disabled"},
	{"aof_rewrite_in_progress", "redis_aof_rewrite_in_progress", 0, "1 while a BGREWRITEAOF runs"},
	{"aof_last_bgrewrite_status", "redis_aof_last_bgrewrite_status", 0, "1 if the last BGREWRITEAOF succeeded"},
	{"aof_last_write_status", "redis_aof_last_write_status", 0, "0 while writes are rejected"},
	{"aof_current_size", "redis_aof_current_size_bytes", 0, "Size of the log"},
	{"aof_delayed_fsync", "redis_aof_delayed_fsync", 0, "Times that replies waited for an fsync with appendfsync everysec"},
	{"pubsub_channels", "redis_pubsub_channels", 0, "Channels with at least one subscriber"},
	{"pubsub_patterns", "redis_pubsub_patterns", 0, "Patterns with at least one subscriber"},
	{"pubsubshard_channels", "redis_pubsubshard_channels", 0, "Shard channels with at least one subscriber"},
	{"tracking_total_keys", "redis_tracking_total_keys", 0, "Keys tracked for client-side caching"},
	{"connected_slaves", "redis_connected_slaves", 0, "Connected replicas"},
	{"repl_backlog_size", "redis_replication_backlog_bytes", 0, "Value of repl-backlog-size"},
	{"repl_backlog_active", "redis_repl_backlog_is_active", 0, "Always 1: the log serves as the replication backlog"},
	{"repl_backlog_first_byte_offset", "redis_repl_backlog_first_byte_offset", 0, "Oldest offset from which a replica can resume"},
	{"repl_backlog_histlen", "redis_repl_backlog_history_bytes", 0, "Log bytes available for partial resynchronization"},
	{"master_repl_offset", "redis_master_repl_offset", 0, "End offset of the log"},
	{"second_repl_offset", "redis_second_repl_offset", 0, "Offset at which the previous primary's history ended; -1 if none"},
	{"slave_priority", "redis_slave_priority", 0, "Value of replica-priority"},
	{"sync_full", "redis_replica_resyncs_full", 0, "Full syncs served to replicas"},
	{"sync_partial_ok", "redis_replica_partial_resync_accepted", 0, "Partial resynchronizations accepted"},
	{"sync_partial_err", "redis_replica_partial_resync_denied", 0, "Partial resynchronizations denied"},
	{"cluster_enabled", "redis_cluster_enabled", 0, "1 in cluster mode"},
	{"cluster_state", "redis_cluster_state", 0, "1 if the cluster is up"},
	{"cluster_slots_assigned", "redis_cluster_slots_assigned", 0, "Slots that have an owner"},
	{"cluster_slots_ok", "redis_cluster_slots_ok", 0, "Slots whose owner is reachable"},
	{"cluster_slots_pfail", "redis_cluster_slots_pfail", 0, "Slots whose owner is unreachable from this node"},
	{"cluster_slots_fail", "redis_cluster_slots_fail", 0, "Slots whose owner has failed"},
	{"cluster_known_nodes", "redis_cluster_known_nodes", 0, "Known cluster nodes"},
	{"cluster_size", "redis_cluster_size", 0, "Primaries with slots"},
	{"cluster_current_epoch", "redis_cluster_current_epoch", 0, "Highest known epoch"},
	{"cluster_my_epoch", "redis_cluster_my_epoch", 0, "This node's epoch"},
	{"cluster_stats_messages_sent", "redis_cluster_messages_sent_total", 0, "Messages sent on the cluster bus"},
	{"cluster_stats_messages_received", "redis_cluster_messages_received_total", 0, "Messages received on the cluster bus"},
}

var counters = []field{
	{"client_memory_waits", "cairn_client_memory_waits_total", 0, "Times that a request waited for memory"},
	{"client_memory_rejections", "cairn_client_memory_rejections_total", 0, "Requests that failed for lack of memory"},
	{"evicted_clients", "redis_evicted_clients_total", 0, "Clients disconnected because their memory was needed"},
	{"total_connections_received", "redis_connections_received_total", 0, "Connections accepted"},
	{"rejected_connections", "redis_rejected_connections_total", 0, "Connections rejected because of maxclients or protected mode"},
	{"total_commands_processed", "redis_commands_processed_total", 0, "Commands processed"},
	{"total_net_input_bytes", "redis_net_input_bytes_total", 0, "Bytes received from clients"},
	{"total_net_output_bytes", "redis_net_output_bytes_total", 0, "Bytes sent to clients"},
	{"total_reads_processed", "redis_total_reads_processed", 0, "Reads from sockets"},
	{"total_writes_processed", "redis_total_writes_processed", 0, "Writes to sockets"},
	{"eventloop_worker_handovers", "cairn_eventloop_worker_handovers_total", 0, "Times that an event loop passed a connection to a worker"},
	{"eventloop_lock_collisions", "cairn_eventloop_lock_collisions_total", 0, "Times that an event loop found a request's slot locked"},
	{"eventloop_connection_moves", "cairn_eventloop_connection_moves_total", 0, "Connections moved between event loops"},
	{"total_error_replies", "redis_total_error_replies", 0, "Error replies"},
	{"expired_keys", "redis_expired_keys_total", 0, "Expired keys"},
	{"expired_subkeys", "redis_expired_subkeys_total", 0, "Expired hash fields and set members"},
	{"evicted_keys", "redis_evicted_keys_total", 0, "Keys evicted because of maxdisk"},
	{"keyspace_hits", "redis_keyspace_hits_total", 0, "Key lookups by reads that found the key"},
	{"keyspace_misses", "redis_keyspace_misses_total", 0, "Key lookups by reads that did not find the key"},
	{"used_cpu_sys", "redis_cpu_sys_seconds_total", 0, "System CPU time"},
	{"used_cpu_user", "redis_cpu_user_seconds_total", 0, "User CPU time"},
	{"acl_access_denied_auth", "redis_acl_access_denied_auth_total", 0, "Failed logins"},
	{"acl_access_denied_cmd", "redis_acl_access_denied_cmd_total", 0, "Requests denied by ACL command rules"},
	{"acl_access_denied_key", "redis_acl_access_denied_key_total", 0, "Requests denied by ACL key rules"},
	{"acl_access_denied_db", "redis_acl_access_denied_db_total", 0, "Requests denied by ACL database rules"},
	{"acl_access_denied_channel", "redis_acl_access_denied_channel_total", 0, "Requests denied by ACL channel rules"},
}

// cairnFields are Cairn's own metrics, other than those from INFO engine.
var cairnFields = []field{
	{"cluster_group_voters", "cairn_group_voters", 0, "Voters in the Raft group that assigns slots and primaries"},
	{"cluster_group_epoch", "cairn_group_epoch", 0, "Latest epoch granted by the Raft group; increases with each failover and slot migration"},
	{"cluster_group_term", "cairn_group_term", 0, "Current Raft term; increases with each leader election"},
	{"cluster_lease_ms", "cairn_lease_seconds", 1e-3, "Time remaining on this primary's lease"},
	{"standby_lag_ms", "cairn_standby_lag_seconds", 1e-3, "On a standby cluster: age of the oldest write that this shard may lack"},
	{"cluster_slot_migration_exports", "cairn_slot_moves_out", 0, "Outgoing slot migrations in progress"},
	{"cluster_slot_migration_imports", "cairn_slot_moves_in", 0, "Incoming slot migrations in progress"},
	{"cluster_slot_migration_remaining_bytes", "cairn_slot_moves_remaining_bytes", 0, "Bytes that slot migrations in progress have yet to send"},
	{"cluster_slot_migration_slots_to_drop", "cairn_slot_moves_slots_to_drop", 0, "Slots that have migrated away and still use disk space"},
	{"cluster_slot_migration_groups_moved", "cairn_slot_moves_groups_total", 0, "Migration groups (batches of slots) moved to other nodes"},
	{"cluster_slot_migration_last_pause_usec", "cairn_slot_moves_last_pause_seconds", 1e-6, "How long commands were paused for the last migration group"},
	{"cluster_slot_migration_max_pause_usec", "cairn_slot_moves_max_pause_seconds", 1e-6, "Longest pause for a migration group"},
	{"tls_server_cert_expires_in_seconds", "cairn_tls_server_cert_expires_in_seconds", 0, "Time until tls-cert-file or its chain expires"},
	{"tls_client_cert_expires_in_seconds", "cairn_tls_client_cert_expires_in_seconds", 0, "Time until tls-client-cert-file or its chain expires"},
	{"tls_ca_cert_expires_in_seconds", "cairn_tls_ca_cert_expires_in_seconds", 0, "Time until the CA that issued the node's certificate expires"},
	{"tls_cert_expires_in_days", "cairn_tls_cert_expires_in_days", 0, "Days until the first of the server, client and CA certificates expires"},
	{"tls_cert_renewal_due", "cairn_tls_cert_renewal_due", 0, "1 if a certificate has less than 30 days and less than a fifth of its lifetime left"},
	{"tls_reload_failed", "cairn_tls_reload_failed", 0, "1 while the certificate files are unusable and the previous ones stay in use"},
	{"backup_held_bytes", "cairn_backup_held_bytes", 0, "Log bytes retained until they are written to backup storage"},
	{"backup_last_snapshot", "cairn_backup_last_snapshot_timestamp_seconds", 0, "Time of the latest snapshot; 0 if none"},
	{"backup_snapshot_in_progress", "cairn_backup_snapshot_in_progress", 0, "1 while a snapshot is in progress"},
}

// fieldMetric is a field with its Prometheus descriptor.
type fieldMetric struct {
	field
	desc *prometheus.Desc
	kind prometheus.ValueType
}

// fieldMetrics lists all unlabeled metrics that correspond to INFO fields.
var fieldMetrics = func() (all []fieldMetric) {
	add := func(f field, kind prometheus.ValueType) {
		if f.scale == 0 {
			f.scale = 1
		}
		all = append(all, fieldMetric{f, prometheus.NewDesc(f.name, f.help, nil, nil), kind})
	}
	for _, f := range gauges {
		add(f, prometheus.GaugeValue)
	}
	for _, f := range counters {
		add(f, prometheus.CounterValue)
	}
	for _, f := range cairnFields {
		add(f, kindByName(f.name))
	}
	for _, f := range slices.Concat(infocmd.EngineFields(), infocmd.SearchFields()) {
		if f.Metric != "" {
			add(field{f.Name, f.Metric, f.Scale, strings.ReplaceAll(f.Means, "`", "")}, kindByName(f.Metric))
		}
	}
	return all
}()

// kindByName derives a Cairn metric's type from its name: counters, and only counters, end in
// _total.
func kindByName(name string) prometheus.ValueType {
	if strings.HasSuffix(name, "_total") {
		return prometheus.CounterValue
	}
	return prometheus.GaugeValue
}

// number converts a field's value to a number. ok is false if it is not numeric.
func number(value any) (v float64, ok bool) {
	switch r := reflect.ValueOf(value); {
	case r.CanInt():
		return float64(r.Int()), true
	case r.CanUint():
		return float64(r.Uint()), true
	case r.Kind() == reflect.String:
		switch r.String() {
		case "ok":
			return 1, true
		case "err", "fail":
			return 0, true
		}
		v, err := strconv.ParseFloat(r.String(), 64)
		return v, err == nil
	}
	return 0, false
}

// EngineFields describes the fields of INFO engine and their metrics, for the documentation.
func EngineFields() []infocmd.EngineField { return infocmd.EngineFields() }

// Metric describes a metric for the documentation.
type Metric struct {
	Name, Help string
	Labels     []string
	Field      string // the corresponding field of INFO or CLUSTER INFO, if any
}

// All returns the metrics that do not come from INFO engine, in declaration order.
func All() (all []Metric) {
	for _, m := range labelled {
		all = append(all, Metric{Name: m.name, Help: m.help, Labels: m.labels})
	}
	for _, fields := range [][]field{gauges, counters, cairnFields} {
		for _, f := range fields {
			all = append(all, Metric{Name: f.name, Help: f.help, Field: f.info})
		}
	}
	return all
}

// SearchFields describes the fields of INFO search and their metrics, for the documentation.
func SearchFields() []infocmd.EngineField { return infocmd.SearchFields() }
