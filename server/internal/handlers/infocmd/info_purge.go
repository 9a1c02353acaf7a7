package infocmd

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/internal/purge"
	"github.com/cairndb/cairn/server/node"
)

// purges adapts a getter of the purger's status for use in an EngineField.
func purges[T any](of func(s *purge.Status) T) func(*node.Node, *engine.Stats) any {
	return func(n *node.Node, _ *engine.Stats) any { return of(n.Purger.Status()) }
}

// purgeFields are the fields of INFO engine about the erasure of deleted data.
var purgeFields = []EngineField{
	{"purge_running", "cairn_purge_running", 0, "whether a purge has been requested or is due, and has not completed", "0 or 1", "",
		purges(func(s *purge.Status) bool { return s.Running })},
	{"purge_failures", "cairn_purge_failures", 0, "consecutive failed attempts of the running purge", "0", "above 0: `CAIRN.PURGE STATUS` has the error",
		purges(func(s *purge.Status) int { return s.Failures })},
	{"purge_last_time", "cairn_purge_last_timestamp_seconds", 0, "the Unix time at which the last completed purge began, or 0", "any", "",
		purges(func(s *purge.Status) int64 { return max(0, s.Time.Unix()) })},
	{"purge_last_offset", "cairn_purge_last_offset", 0, "the log offset before which all deletions have been erased", "any", "",
		purges(func(s *purge.Status) uint64 { return s.Offset })},
	{"purge_age_seconds", "cairn_purge_age_seconds", 0, "the time since `purge_last_time`, or since the node's first start", "up to about the interval", "well above the interval: `CAIRN.PURGE STATUS` shows why",
		purges(func(s *purge.Status) int64 { return int64(s.Age.Seconds()) })},
	{"purge_interval_seconds", "cairn_purge_interval_seconds", 0, "`purge-interval` in seconds", "constant", "",
		func(n *node.Node, _ *engine.Stats) any { return int64(n.Config.PurgeInterval().Seconds()) }},
}
