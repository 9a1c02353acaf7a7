package infocmd

import (
	"cmp"
	"errors"
	"math"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication"
	"github.com/cairndb/cairn/server/node"
)

// EngineField is a field of INFO engine, a section that Redis does not have.
// docs/reference/metrics.md and the corresponding metrics are generated from these fields, so every
// field has a description.
type EngineField struct {
	Name string
	// Metric is the field's name at /metrics, or empty if the field is not numeric. The metric's
	// value is the field multiplied by Scale; a Scale of 0 means 1.
	Metric string
	Scale  float64
	// Means, Normal and Alarm document the field for operators. Alarm is empty if no value of this
	// field alone requires action.
	Means, Normal, Alarm string

	of func(n *node.Node, s *engine.Stats) any
}

// Scale factors that convert to seconds.
const (
	micros = 1e-6
	millis = 1e-3
)

// infoEngine reports the state of the log and the store.
func infoEngine(n *node.Node, w *infoWriter) {
	for i := range engineFields {
		f := &engineFields[i]
		switch v := f.of(n, w.store).(type) {
		case bool:
			w.flag(f.Name, v)
		default:
			w.field(f.Name, v)
		}
	}
}

// EngineFields returns the fields of INFO engine in output order.
func EngineFields() []EngineField { return engineFields }

// stat adapts a getter of the engine's statistics for use in an EngineField.
func stat[T any](of func(s *engine.Stats) T) func(*node.Node, *engine.Stats) any {
	return func(_ *node.Node, s *engine.Stats) any { return of(s) }
}

// heldLog returns the field for the log that is held for one purpose.
func heldLog(p engine.HoldPurpose, holder string) EngineField {
	name := "log_held_" + p.String() + "_bytes"
	return EngineField{name, "cairn_" + name, 0, "log that recovery does not need, but that is held for " + holder, "up to a few segments", "",
		stat(func(s *engine.Stats) uint64 { return s.Retention.HeldBytes[p] })}
}

var engineFields = slices.Concat(storeFields, healingFields, rollbackFields, purgeFields)

var storeFields = []EngineField{
	{"engine_failed", "cairn_engine_failed", 0, "whether the store has failed permanently and accepts no more writes", "0", "1: the disk is failing. Replace the node",
		stat(func(s *engine.Stats) bool { return s.Failed })},
	{"engine_writes_refused", "", 0, "the reason why writes are rejected (`cairn_engine_writes_refused` is then 1)", "empty", "any text",
		stat(func(s *engine.Stats) string { return s.ReadOnlyReason })},
	{"engine_health", "", 0, "`ok`; `corrupt` while a file that was found to be corrupt is in use; or `unwritable` while the disk is full, failing or hung", "`ok`", "any other value: `cairn cluster status` shows the remedy",
		engineHealth},
	{"engine_corrupt_files", "", 0, "up to 8 of the corrupt files that are in use", "empty", "any text",
		stat(func(s *engine.Stats) string { return s.CorruptFiles })},
	{"engine_data_format", "cairn_engine_data_format", 0, "the store's data format; it rises when data that needs a newer format is first written", "1 to 5", "",
		func(n *node.Node, _ *engine.Stats) any { return n.Store.Format() }},
	{"engine_directory_format", "cairn_engine_directory_format", 0, "the data format that a release needs to open the directory: `engine_data_format`, but at least 4 with log deltas", "1 to 5", "",
		func(n *node.Node, _ *engine.Stats) any { return n.Store.DirectoryFormat() }},
	{"engine_max_data_format", "cairn_engine_max_data_format", 0, "the newest data format that this release reads", "the same on all nodes", "",
		stat(func(*engine.Stats) int { return engine.MaxFormat })},
	{"engine_commits", "cairn_engine_commits_total", 0, "commits; each is one log record for a batch of requests that arrived together", "grows with writes", "",
		stat(func(s *engine.Stats) uint64 { return s.Commits })},
	{"engine_commit_mutex_msec", "cairn_engine_commit_mutex_seconds_total", millis, "total time under the mutex that orders commits", "a small share of the elapsed time", "near the elapsed time: the log limits writes, and more cores will not help",
		stat(func(s *engine.Stats) int64 { return s.CommitTime.Milliseconds() })},
	{"engine_memory_budget", "cairn_engine_memory_budget_bytes", 0, "memory budget of the store", "grows with `index_cache_bytes`", "",
		stat(func(s *engine.Stats) int64 { return s.MemoryBudget })},
	{"engine_memory_limit", "cairn_memory_limit_bytes", 0, "memory limit of the whole process", "grows with `index_cache_bytes`", "above the memory available to the node",
		stat(func(s *engine.Stats) int64 {
			return min(debug.SetMemoryLimit(-1), math.MaxInt64-s.OutsideHeap) + s.OutsideHeap
		})},
	{"engine_disk_used", "cairn_disk_used_bytes", 0, "disk space used by the store, the log and the search indexes", "proportional to the data", "",
		stat(func(s *engine.Stats) uint64 { return s.DiskUsage() })},
	{"engine_disk_available", "cairn_disk_available_bytes", 0, "free disk space", "above 20 % of `engine_disk_total`", "below twice `engine_disk_reserve` plus a tenth of `engine_disk_used`",
		stat(func(s *engine.Stats) uint64 { return s.DiskAvailable })},
	{"engine_disk_total", "cairn_disk_total_bytes", 0, "total disk capacity", "constant", "",
		stat(func(s *engine.Stats) uint64 { return s.DiskTotal })},
	{"engine_disk_reserve", "cairn_disk_reserve_bytes", 0, "`free-space-reserve`: writes are rejected if free disk space falls below it", "constant", "",
		stat(func(s *engine.Stats) uint64 { return s.DiskReserve })},
	{"maxdisk", "cairn_maxdisk_bytes", 0, "`maxdisk` in bytes, or 0 if there is no limit", "constant", "",
		stat(func(s *engine.Stats) int64 { return s.Limit.Limit })},
	{"maxdisk_used", "cairn_maxdisk_used_bytes", 0, "size of the data that counts against `maxdisk`: the keys before compression, and the search indexes", "about 95 % of `maxdisk` in a full cache", "close to `maxdisk` with `noeviction`",
		stat(func(s *engine.Stats) int64 { return s.Limit.Used })},
	{"maxdisk_rejecting", "cairn_maxdisk_rejecting", 0, "whether writes that add data are rejected with `OOM`", "0", "1: delete keys, raise `maxdisk` or change `maxmemory-policy`",
		stat(func(s *engine.Stats) bool { return s.Limit.Full })},
	{"eviction_sketch_bytes", "cairn_eviction_sketch_bytes", 0, "memory in which an LRU or LFU policy records accesses", "constant", "",
		stat(func(s *engine.Stats) int64 { return s.Limit.SketchBytes })},
	{"engine_corruptions", "cairn_engine_corruptions_total", 0, "store files that were found to be corrupt", "0", "above 0: see `engine_health`, and check the disk",
		stat(func(s *engine.Stats) uint64 { return s.Corruptions })},
	{"engine_corrupt_records", "cairn_engine_corrupt_records_total", 0, "unreadable records that expiry or reclamation skipped", "0", "above 0: see `engine_corruptions`",
		stat(func(s *engine.Stats) uint64 { return s.CorruptRecords })},
	{"engine_background_errors", "cairn_engine_background_errors_total", 0, "flushes and compactions that failed and were retried", "0", "growing: store files cannot be written",
		stat(func(s *engine.Stats) uint64 { return s.BackgroundErrors })},
	{"engine_reclaimed_values", "cairn_engine_reclaimed_values_total", 0, "deleted large values whose sub-keys have been reclaimed", "grows with deletions on a primary", "",
		stat(func(s *engine.Stats) uint64 { return s.ReclaimedIDs })},
	{"engine_reclaim_slots_pending", "cairn_engine_reclaim_slots_pending", 0, "slots with deleted large values whose sub-keys await reclamation", "0 once deletions stop; always 0 on a replica", "growing for hours",
		stat(func(s *engine.Stats) int { return s.ReclaimQueue })},

	{"recovery_clean", "cairn_recovery_clean", 0, "whether the store had been closed cleanly before the last startup", "1; 0 for a new node", "0 without a known crash",
		stat(func(s *engine.Stats) bool { return s.Recovery.Clean })},
	{"recovery_log_from", "", 0, "log offset at which the last recovery started replaying", "", "",
		stat(func(s *engine.Stats) uint64 { return s.Recovery.From })},
	{"recovery_log_to", "", 0, "log offset at which the last recovery finished replaying", "equals `recovery_log_from` after a clean shutdown", "",
		stat(func(s *engine.Stats) uint64 { return s.Recovery.To })},
	{"recovery_records", "cairn_recovery_records", 0, "log records replayed by the last recovery", "0 after a clean shutdown", "",
		stat(func(s *engine.Stats) any { return s.Recovery.Records })},
	{"recovery_msec", "cairn_recovery_seconds", millis, "duration of the last recovery", "below a second after a clean shutdown", "",
		stat(func(s *engine.Stats) int64 { return s.Recovery.Took.Milliseconds() })},

	{"log_start_offset", "", 0, "oldest offset retained in the log", "grows", "",
		stat(func(s *engine.Stats) any { return s.Log.Start })},
	{"log_end_offset", "cairn_log_end_offset_bytes_total", 0, "end offset of the log: the total bytes ever written to it", "grows with writes", "",
		stat(func(s *engine.Stats) any { return s.Log.End })},
	{"log_written_offset", "", 0, "offset up to which the log has been written to the operating system", "close to `log_end_offset`", "",
		stat(func(s *engine.Stats) any { return s.Log.Written })},
	{"log_synced_offset", "", 0, "offset up to which the log has been synced to disk", "at most half a second behind `log_end_offset`", "",
		stat(func(s *engine.Stats) any { return s.Log.Synced })},
	{"log_segments", "cairn_log_segments", 0, "number of log segment files", "a few, or thousands with `log-retention`", "",
		stat(func(s *engine.Stats) int { return s.Log.Segments })},
	{"log_disk_bytes", "cairn_log_disk_bytes", 0, "disk space used by the log", "`log_retained_bytes` plus twice `memtable-size` × `memtable-count`", "far above normal for hours: the `log_held_*` fields show the cause",
		stat(func(s *engine.Stats) any { return s.Log.DiskBytes })},
	{"log_retained_bytes", "cairn_log_retained_bytes", 0, "the part of `log_disk_bytes` that only `log-retention` keeps; it is released if space runs short", "up to a tenth of the disk", "",
		stat(func(s *engine.Stats) uint64 { return s.Retention.Bytes })},
	heldLog(engine.ForReplica, "replicas that lag, sync or have just disconnected"),
	heldLog(engine.ForRepair, "replicas that repair their stores"),
	heldLog(engine.ForMigration, "slot migrations"),
	heldLog(engine.ForBackup, "the backup"),
	heldLog(engine.ForSearch, "the search indexes"),
	heldLog(engine.ForCheckpoint, "snapshots that are being prepared"),
	heldLog(engine.ForChanges, "connected consumers of the change feed"),
	{"log_holds_revoked", "cairn_log_holds_revoked_total", 0, "times that held log was released because the disk was nearly full", "0", "growing: syncs and migrations start again, or the backup has gaps. Free disk space",
		stat(func(s *engine.Stats) uint64 { return s.Retention.RevokedHolds })},
	{"log_retention_seconds", "cairn_log_retention_seconds", 0, "`log-retention`, or 0 if it does not apply to this node", "constant", "",
		stat(func(s *engine.Stats) int64 { return int64(s.Retention.Period.Seconds()) })},
	{"log_age_seconds", "cairn_log_age_seconds", 0, "age of the oldest log segment: how long a replica can have been away and still resume", "at least `log_retention_seconds`, if the disk has space", "",
		stat(func(s *engine.Stats) int64 { return int64(s.Retention.Age.Seconds()) })},
	{"log_replay_bytes", "cairn_log_replay_bytes", 0, "log that the node would replay after a crash; writes stall at 8 × `memtable-size` × `memtable-count`", "up to half of that limit", "",
		stat(func(s *engine.Stats) uint64 { return s.Retention.ReplayBytes })},
	{"log_records", "cairn_log_records_total", 0, "records written to the log since startup", "grows with writes", "",
		stat(func(s *engine.Stats) any { return s.Log.Records })},
	{"log_writes", "cairn_log_writes_total", 0, "writes to the log file; one write can hold many records", "fewer than `log_records`", "",
		stat(func(s *engine.Stats) any { return s.Log.Writes })},
	{"log_syncs", "cairn_log_syncs_total", 0, "log syncs", "at most two per second with `everysec`", "",
		stat(func(s *engine.Stats) any { return s.Log.Syncs })},
	{"log_sync_usec", "cairn_log_sync_seconds_total", micros, "total time spent syncing the log", "below 20 ms per sync", "",
		stat(func(s *engine.Stats) int64 { return s.Log.SyncTime.Microseconds() })},
	{"log_last_sync_usec", "cairn_log_last_sync_seconds", micros, "duration of the last log sync", "below 20,000", "above 500,000: replies wait for the disk",
		stat(func(s *engine.Stats) int64 { return s.Log.LastSync.Microseconds() })},
	{"log_max_sync_usec", "cairn_log_max_sync_seconds", micros, "duration of the slowest log sync", "below 20,000", "above 500,000",
		stat(func(s *engine.Stats) int64 { return s.Log.MaxSync.Microseconds() })},
	{"log_stalled", "cairn_log_stalled", 0, "whether log writes are stalled because the disk is full", "0", "1: the disk is full. Free some space",
		stat(func(s *engine.Stats) bool { return s.Log.Stalled })},
	{"log_failed", "cairn_log_failed", 0, "whether a log write or sync has failed permanently", "0", "1: the disk is failing. Replace the node",
		stat(func(s *engine.Stats) bool { return s.Log.Failed })},

	{"replication_slot_syncs", "cairn_replication_slot_syncs_total", 0, "as a primary: syncs of individual slots to replicas whose log had diverged", "0, or some after a failover", "",
		func(n *node.Node, _ *engine.Stats) any { return n.Replication.Status().SlotSyncs }},
	{"replication_slot_repairs", "cairn_replication_slot_repairs_total", 0, "as a replica: syncs of individual slots from the primary because the logs had diverged", "0, or some after a failover", "",
		func(n *node.Node, _ *engine.Stats) any { return n.Replication.Status().SlotRepairs }},
	{"replication_log_rewinds", "cairn_replication_log_rewinds_total", 0, "as a replica: times the log was truncated to the last offset shared with the primary", "0, or one after a failover", "",
		func(n *node.Node, _ *engine.Stats) any { return n.Replication.Status().Rewinds }},
	{"replication_link_error", "", 0, "as a replica: why the link to the primary is down", "empty", "",
		func(n *node.Node, _ *engine.Stats) any {
			if err := linkError(n); err != nil {
				return strings.Join(strings.Fields(err.Error()), " ")
			}
			return ""
		}},
	{"replication_primary_lost_data", "cairn_replication_primary_lost_data", 0, "as a replica: whether it does not sync because it has data that its primary has lost", "0", "1: `cairn cluster status` shows the remedy",
		func(n *node.Node, _ *engine.Stats) any {
			return errors.Is(linkError(n), replication.ErrPrimaryLostData)
		}},
	{"replication_promotions", "cairn_replication_promotions_total", 0, "times this node was promoted to primary since startup", "0 or 1, plus one for each failover to this node", "growing for no known reason",
		func(n *node.Node, _ *engine.Stats) any { return n.Replication.Promotions.Load() }},

	{"record_cache_hits", "cairn_record_cache_hits_total", 0, "record cache hits", "most lookups, if the working set fits", "",
		stat(func(s *engine.Stats) uint64 { return s.RecordCacheHits })},
	{"record_cache_misses", "cairn_record_cache_misses_total", 0, "record cache misses, which are looked up in the store's files", "grows if the data is larger than memory", "rising without new load: increase `record-cache-size`",
		stat(func(s *engine.Stats) uint64 { return s.RecordCacheMisses })},
	{"record_cache_records", "cairn_record_cache_records", 0, "records in the record cache", "", "",
		stat(func(s *engine.Stats) uint64 { return s.RecordCacheRecords })},
	{"record_cache_max_bytes", "cairn_record_cache_max_bytes", 0, "capacity of the record cache, for records and elements", "constant", "",
		stat(func(s *engine.Stats) uint64 { return s.RecordCacheMax })},
	{"record_cache_element_bytes", "cairn_record_cache_element_bytes", 0, "record cache memory used by elements of large collections and by the expiry index", "", "",
		stat(func(s *engine.Stats) int64 { return s.ElementCacheBytes })},
	{"record_cache_unsaved_bytes", "cairn_record_cache_unsaved_bytes", 0, "data that is in the log and in memory but not yet in the store's files", "below a third of `record_cache_max_bytes`", "above half of `record_cache_max_bytes` for minutes; writes stall at two thirds",
		stat(func(s *engine.Stats) int64 { return s.UnsavedBytes })},
	{"record_cache_drains", "cairn_record_cache_drains_total", 0, "times unsaved data was drained from the record cache to the store", "", "",
		stat(func(s *engine.Stats) uint64 { return s.Drains })},
	{"record_cache_drain_msec", "cairn_record_cache_drain_seconds_total", millis, "total time spent draining the record cache", "", "",
		stat(func(s *engine.Stats) int64 { return s.DrainTime.Milliseconds() })},
	{"block_cache_hits", "cairn_block_cache_hits_total", 0, "block cache hits", "", "",
		stat(func(s *engine.Stats) int64 { return s.BlockCacheHits })},
	{"block_cache_misses", "cairn_block_cache_misses_total", 0, "blocks that reads without the table reader have read from the disk or the page cache", "grows if the data is larger than memory", "rising without new load: a larger `block-cache-size` helps range reads",
		stat(func(s *engine.Stats) int64 { return s.BlockCacheMisses })},
	{"block_cache_bytes", "cairn_block_cache_bytes", 0, "memory used by the block cache", "up to `block_cache_max_bytes`", "",
		stat(func(s *engine.Stats) int64 { return s.BlockCacheBytes })},
	{"block_cache_max_bytes", "cairn_block_cache_max_bytes", 0, "capacity of the block cache", "constant", "",
		stat(func(s *engine.Stats) int64 { return s.BlockCacheMax })},
	{"index_cache_bytes", "cairn_index_cache_bytes", 0, "memory used by Bloom filters and block indexes", "about 1.5 bytes per key or element", "",
		stat(func(s *engine.Stats) int64 { return s.IndexBytes })},
	{"index_cache_max_bytes", "cairn_index_cache_max_bytes", 0, "memory limit for Bloom filters and block indexes", "constant", "",
		stat(func(s *engine.Stats) int64 { return s.IndexMax })},
	{"index_cache_missing_bytes", "cairn_index_cache_missing_bytes", 0, "estimated size of the Bloom filters and block indexes that are not in memory", "0, except for a few seconds after startup", "above 0: looking up a key that does not exist costs a disk read. Check the server log for an unreadable file; otherwise raise `total-memory`",
		stat(func(s *engine.Stats) int64 { return s.IndexMissing })},
	{"store_direct_io_bytes", "cairn_store_direct_io_bytes", 0, "size of the files that point reads access with direct I/O, if the file system supports it", "the part of the store that exceeds the page cache", "",
		stat(func(s *engine.Stats) int64 { return s.DirectBytes })},
	{"store_disk_reads", "", 0, "how the event loops issue batches of reads; see `disk-reads`", "`uring` or `aio` on Linux", "`threads`: cold reads take about twice the CPU time",
		func(n *node.Node, _ *engine.Stats) any { return cmp.Or(n.DiskReads, "sync") }},
	{"table_reader_enabled", "cairn_table_reader_enabled", 0, "whether point reads access the store's files directly; see `table-reader`", "1", "",
		stat(func(s *engine.Stats) bool { return s.TableReader.Enabled })},
	{"table_reader_io_errors", "cairn_table_reader_io_errors_total", 0, "times the table reader failed to open or read a file, and fell back to Pebble", "0", "above 0: the server log names the file and the error",
		stat(func(s *engine.Stats) uint64 { return s.TableReader.IOErrors })},
	{"table_reader_checksum_errors", "cairn_table_reader_checksum_errors_total", 0, "times the table reader read a corrupt block", "0", "above 0: see `engine_corruptions`",
		stat(func(s *engine.Stats) uint64 { return s.TableReader.ChecksumErrors })},
	{"table_reader_format_errors", "cairn_table_reader_format_errors_total", 0, "times the table reader failed to decode intact data, and fell back to Pebble", "0", "above 0: report it as a bug, and include the server log",
		stat(func(s *engine.Stats) uint64 { return s.TableReader.FormatErrors })},
	{"table_reader_descriptor_errors", "cairn_table_reader_descriptor_errors_total", 0, "times the table reader found all its file descriptors in use, and fell back to Pebble", "0", "growing: raise `store-open-files` and `ulimit -n`",
		stat(func(s *engine.Stats) uint64 { return s.TableReader.DescriptorErrors })},
	{"store_block_reads", "cairn_store_block_reads_total", 0, "reads of blocks that lookups and ranges of elements have made from the disk or the page cache", "about one per `store_reads` of an existing key", "",
		stat(func(s *engine.Stats) uint64 { return s.BlockReads })},
	{"store_reads", "cairn_store_reads_total", 0, "reads that the record cache could not serve", "", "",
		stat(func(s *engine.Stats) uint64 { return s.StoreReads })},
	{"store_reads_slow", "cairn_store_reads_slow_total", 0, "store reads that took longer than a read from memory", "a small fraction of `store_reads`", "most of `store_reads`: the disk is busy",
		stat(func(s *engine.Stats) uint64 { return s.StoreReadsSlow })},

	{"store_bytes", "cairn_store_bytes", 0, "compressed size of the store's files", "proportional to the data", "",
		stat(func(s *engine.Stats) uint64 { return s.StoreBytes })},
	{"name_index", "", 0, "state of the index that serves scans for a prefix: `none`, `building` or `ready`", "`none` until such a scan needs it", "`none` despite such scans: the server log has the cause",
		stat(func(s *engine.Stats) string { return s.NameIndex })},
	{"name_index_bytes", "cairn_name_index_bytes", 0, "size of that index's files", "10 to 40 bytes per key", "",
		stat(func(s *engine.Stats) uint64 { return s.NameIndexBytes })},
	{"store_memtables", "cairn_store_memtables", 0, "memtables that have not been flushed yet", "1 to 3", "close to `memtable-count`: writes will stall",
		stat(func(s *engine.Stats) int64 { return s.MemTables })},
	{"store_memtable_bytes", "cairn_store_memtable_bytes", 0, "memory used by memtables", "", "",
		stat(func(s *engine.Stats) uint64 { return s.MemTableBytes })},
	{"store_l0_sublevels", "cairn_store_l0_sublevels", 0, "L0 sublevels, each of which a read has to check", "below 18", "20 or more: compactions are behind; writes stall at 36",
		stat(func(s *engine.Stats) int32 { return s.L0Sublevels })},
	level(0), level(1), level(2), level(3), level(4), level(5), level(6),
	{"store_flushes", "cairn_store_flushes_total", 0, "memtable flushes", "", "",
		stat(func(s *engine.Stats) int64 { return s.Flushes })},
	{"store_flushed_bytes", "cairn_store_flushed_bytes_total", 0, "bytes written by memtable flushes", "", "",
		stat(func(s *engine.Stats) uint64 { return s.BytesFlushed })},
	{"store_compactions", "cairn_store_compactions_total", 0, "compactions", "", "",
		stat(func(s *engine.Stats) int64 { return s.Compactions })},
	{"store_compactions_running", "cairn_store_compactions_running", 0, "compactions in progress", "up to `compaction-threads`", "",
		stat(func(s *engine.Stats) int64 { return s.CompactionsNow })},
	{"store_compacted_bytes", "cairn_store_compacted_bytes_total", 0, "bytes written by compactions", "about ten times `store_flushed_bytes`", "",
		stat(func(s *engine.Stats) uint64 { return s.BytesCompacted })},
	{"store_compaction_debt_bytes", "cairn_store_compaction_debt_bytes", 0, "Pebble's estimate of the bytes that compactions still have to write", "steady, at up to a third of `store_bytes`", "growing for hours",
		stat(func(s *engine.Stats) uint64 { return s.CompactionDebt })},
	{"store_stalled", "cairn_store_stalled", 0, "whether the store is stalling writes", "0", "1 for minutes: the write rate exceeds the disk's throughput",
		stat(func(s *engine.Stats) bool { return s.Stalled })},
	{"store_stalls", "cairn_store_stalls_total", 0, "write stalls", "rarely grows", "",
		stat(func(s *engine.Stats) uint64 { return s.Stalls })},
	{"store_stall_msec", "cairn_store_stall_seconds_total", millis, "total duration of write stalls", "rarely grows", "growing for minutes",
		stat(func(s *engine.Stats) int64 { return s.StallTime.Milliseconds() })},
}

// linkError returns the error that ended a replica's last connection, unless its link is up.
func linkError(n *node.Node) error {
	if l := n.Replication.Status().Link; l != nil && !l.Up {
		return l.Err
	}
	return nil
}

// level returns the field for one LSM level.
func level(i int) EngineField {
	means := "files and bytes in LSM level " + strconv.Itoa(i)
	if i == 0 {
		means += ", which receives new files; higher levels hold older data"
	}
	return EngineField{Name: "store_level" + strconv.Itoa(i), Means: means,
		of: stat(func(s *engine.Stats) string {
			return "files=" + strconv.FormatInt(s.LevelFiles[i], 10) + ",bytes=" + strconv.FormatInt(s.LevelBytes[i], 10)
		})}
}

// infoLog writes the append-only file fields of the Persistence section. In Cairn they describe the
// log.
func infoLog(w *infoWriter) {
	w.field("aof_current_size", w.store.Log.End-w.store.Log.Start)
	w.zero("aof_base_size", "aof_pending_rewrite")
	w.field("aof_buffer_length", w.store.Log.Buffered)
	w.zero("aof_pending_bio_fsync")
	w.field("aof_delayed_fsync", w.store.Log.Delayed)
}
