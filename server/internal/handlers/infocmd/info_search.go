package infocmd

import (
	"github.com/cairndb/cairn/server/internal/searchnet"
	"github.com/cairndb/cairn/server/node"
)

// searchField is a field of INFO search.
type searchField struct {
	EngineField
	value func(s *searchnet.Stats) any
}

func searchStat[T any](name, metric string, scale float64, means, normal, alarm string, of func(s *searchnet.Stats) T) searchField {
	return searchField{
		EngineField{Name: name, Metric: metric, Scale: scale, Means: means, Normal: normal, Alarm: alarm},
		func(s *searchnet.Stats) any { return of(s) },
	}
}

var searchFields = []searchField{
	searchStat("search_number_of_indexes", "cairn_search_indexes", 0, "search indexes in all databases", "the same on all nodes", "",
		func(s *searchnet.Stats) int { return s.Indexes }),
	searchStat("search_documents", "cairn_search_documents", 0, "documents on this node, summed over the indexes", "proportional to the data", "",
		func(s *searchnet.Stats) int64 { return s.Docs }),
	searchStat("search_backlog_usec", "cairn_search_backlog_seconds", micros, "estimated time to index the queued keys", "below `search-max-backlog`", "near `search-timeout` on a replica",
		func(s *searchnet.Stats) int64 { return s.Backlog.Microseconds() }),
	searchStat("search_backlog_keys", "cairn_search_backlog_keys", 0, "keys that are queued for indexing", "0 without writes", "",
		func(s *searchnet.Stats) int64 { return s.Queued }),
	searchStat("search_backlog_log_bytes", "cairn_search_backlog_log_bytes", 0, "bytes of the log that the indexer has not read yet", "near 0", "growing for minutes: indexing is slower than the writes",
		func(s *searchnet.Stats) uint64 { return s.LogLag }),
	searchStat("search_delayed_writes", "cairn_search_delayed_writes_total", 0, "times that a write waited because the indexing backlog exceeded `search-max-backlog`", "grows during bulk loads", "",
		func(s *searchnet.Stats) uint64 { return s.DelayedWrites }),
	searchStat("search_indexes_backfilling", "cairn_search_indexes_backfilling", 0, "indexes that are still scanning existing keys; see `search_unverified_slots`", "0, except after `FT.CREATE` or `FT.ALTER`", "",
		func(s *searchnet.Stats) int { return s.Indexing }),
	searchStat("search_unverified_slots", "cairn_search_unverified_slots", 0, "slots whose existing keys an index has yet to scan, summed over the indexes", "0, or falling", "above 0 and not falling",
		func(s *searchnet.Stats) int64 { return s.UnverifiedSlots }),
	searchStat("search_indexed_documents", "cairn_search_indexed_documents_total", 0, "documents that have been indexed", "grows with writes", "",
		func(s *searchnet.Stats) uint64 { return s.Indexed }),
	searchStat("search_indexing_failures", "cairn_search_indexing_failures", 0, "failed attempts to index a key, summed over the indexes", "0", "growing: see `FT.INFO`",
		func(s *searchnet.Stats) int64 { return s.Failures }),
	searchStat("search_segments", "cairn_search_segments", 0, "segments of all indexes", "a few dozen for each index at most", "",
		func(s *searchnet.Stats) int { return s.Segments }),
	searchStat("search_flushes", "cairn_search_flushes_total", 0, "flushes of in-memory segments to disk", "grows with writes", "",
		func(s *searchnet.Stats) uint64 { return s.Flushes }),
	searchStat("search_merges", "cairn_search_merges_total", 0, "merges of segments", "grows with writes", "",
		func(s *searchnet.Stats) uint64 { return s.Merges }),
	searchStat("search_merge_debt_bytes", "cairn_search_merge_debt_bytes", 0, "size of the segments that are due to be merged", "returns to 0", "growing for hours",
		func(s *searchnet.Stats) int64 { return s.MergeDebt }),
	searchStat("search_rebuilds", "cairn_search_rebuilds_total", 0, "times that unusable index files were discarded", "0", "growing: check the server log and the disk",
		func(s *searchnet.Stats) uint64 { return s.Rebuilds }),
	searchStat("search_disk_bytes", "cairn_search_disk_bytes", 0, "disk space of the indexes", "proportional to the data", "",
		func(s *searchnet.Stats) int64 { return s.Bytes }),
	searchStat("search_used_memory_indexes", "cairn_search_memory_used_bytes", 0, "memory of the indexes and their queues", "below `search_memory_budget`", "",
		func(s *searchnet.Stats) int64 { return s.MemoryBytes }),
	searchStat("search_memory_budget", "cairn_search_memory_budget_bytes", 0, "the effective value of `search-memory`", "constant", "",
		func(s *searchnet.Stats) int64 { return s.Budget }),
	searchStat("search_cache_bytes", "cairn_search_cache_bytes", 0, "memory of the cached centroids, masks, bitmaps and stems", "up to `search_cache_limit`", "",
		func(s *searchnet.Stats) int64 { return s.CacheBytes }),
	searchStat("search_cache_limit", "cairn_search_cache_limit_bytes", 0, "the current limit of `search_cache_bytes`", "a part of `search_memory_budget`", "",
		func(s *searchnet.Stats) int64 { return s.CacheLimit }),
	searchStat("search_cache_misses", "cairn_search_cache_misses_total", 0, "times that centroids or a mask were not in memory", "grows after flushes and merges", "growing with each query: raise `search-memory`",
		func(s *searchnet.Stats) uint64 { return s.CacheMisses }),
	searchStat("search_code_cache_bytes", "cairn_search_code_cache_bytes", 0, "memory that cached vector codes have borrowed from the index and record caches", "up to the size of the codes", "",
		func(s *searchnet.Stats) int64 { return s.CodeBytes }),
	searchStat("search_code_cache_misses", "cairn_search_code_cache_misses_total", 0, "partitions of vector codes that were not in memory", "grows after restarts and merges", "growing by hundreds with each query: raise `total-memory`",
		func(s *searchnet.Stats) uint64 { return s.CodeMisses }),
	searchStat("search_queries", "cairn_search_queries_total", 0, "requests that this node has coordinated: search queries, index changes and time series label queries", "grows with queries", "",
		func(s *searchnet.Stats) uint64 { return s.Queries }),
	searchStat("search_query_timeouts", "cairn_search_query_timeouts_total", 0, "requests that timed out", "0", "growing: check the backlog and the slow log",
		func(s *searchnet.Stats) uint64 { return s.Timeouts }),
	searchStat("search_query_retries", "cairn_search_query_retries_total", 0, "times that a request was sent again for slots that no node had answered for", "grows during migrations and failovers", "",
		func(s *searchnet.Stats) uint64 { return s.Retries }),
	searchStat("search_running_queries", "cairn_search_running_queries", 0, "queries that are reading this node's indexes", "up to half of `worker-threads`", "",
		func(s *searchnet.Stats) int { return s.Running }),
	searchStat("search_cursors", "cairn_search_cursors", 0, "open cursors that this node coordinates", "few", "128: further cursors are rejected",
		func(s *searchnet.Stats) int { return s.Cursors }),
}

func infoSearch(n *node.Node, w *infoWriter) {
	stats := n.Search.Stats()
	for i := range searchFields {
		w.field(searchFields[i].Name, searchFields[i].value(&stats))
	}
}

// SearchFields describes the fields of INFO search in output order.
func SearchFields() []EngineField {
	fields := make([]EngineField, len(searchFields))
	for i := range searchFields {
		fields[i] = searchFields[i].EngineField
	}
	return fields
}
