package infocmd

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/internal/rollback"
	"github.com/cairndb/cairn/server/node"
)

// rollbacks adapts a getter of the rollback status for use in an EngineField.
func rollbacks[T any](of func(s *rollback.Status) T) func(*node.Node, *engine.Stats) any {
	return func(n *node.Node, _ *engine.Stats) any { return of(n.Rollbacks.Status()) }
}

// rollbackFields are the fields of INFO engine about discarded writes.
var rollbackFields = []EngineField{
	{"rollbacks", "cairn_rollbacks", 0, "times this node discarded writes that its primary lacked; each counts until its files expire or are deleted", "0", "above 0: `cairn cluster status` shows how to load the saved keys",
		rollbacks(func(s *rollback.Status) int { return s.Rollbacks })},
	{"rollback_discarded_keys", "cairn_rollback_discarded_keys", 0, "keys whose writes these rollbacks discarded", "0", "",
		rollbacks(func(s *rollback.Status) int64 { return s.Discarded })},
	{"rollback_saved_keys", "cairn_rollback_saved_keys", 0, "discarded keys whose value or deletion was saved", "equal to `rollback_discarded_keys`", "lower: the server log has the reason",
		rollbacks(func(s *rollback.Status) int64 { return s.Saved })},
	{"rollback_deleted_keys", "cairn_rollback_deleted_keys", 0, "discarded keys that this node had deleted", "0", "",
		rollbacks(func(s *rollback.Status) int64 { return s.Deleted })},
	{"rollback_store_wide_changes", "cairn_rollback_store_wide_changes", 0, "discarded changes such as `FLUSHALL`, counted once per kind and rollback", "0", "above 0: they were not saved",
		rollbacks(func(s *rollback.Status) int { return len(s.StoreWide) })},
	{"rollback_incomplete", "cairn_rollback_incomplete", 0, "rollbacks that may have discarded more keys than were counted", "0", "above 0: the server log has the reason",
		rollbacks(func(s *rollback.Status) int { return s.Incomplete })},
	{"rollback_bytes", "cairn_rollback_bytes", 0, "size of the saved keys and of cut log segments with lost writes", "0", "",
		rollbacks(func(s *rollback.Status) int64 { return s.Bytes })},
	{"rollback_dir", "", 0, "the directory of the rollback files", "empty", "",
		rollbacks(func(s *rollback.Status) string { return s.Dir })},
	{"rollback_last_file", "", 0, "the newest file with saved values", "empty", "",
		rollbacks(func(s *rollback.Status) string { return s.LastFile })},
}
