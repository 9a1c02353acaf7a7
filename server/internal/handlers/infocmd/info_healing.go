package infocmd

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/internal/heal"
	"github.com/cairndb/cairn/server/node"
)

// engineHealth returns engine_health. The store does not know disk-stall-timeout.
func engineHealth(n *node.Node, s *engine.Stats) any {
	if s.Health == "ok" && n.Healer.Hung() {
		return "unwritable"
	}
	return s.Health
}

// healing adapts a getter of the healer's status for use in an EngineField.
func healing[T any](of func(s *heal.Status) T) func(*node.Node, *engine.Stats) any {
	return func(n *node.Node, _ *engine.Stats) any { return of(n.Healer.Status()) }
}

// healingFields are the fields of INFO engine about scrubs and repairs.
var healingFields = []EngineField{
	{"engine_damaged_slots", "", 0, "the slots in which corruption may have made keys unreadable", "empty", "any text",
		healing(func(s *heal.Status) string { return s.Damaged.String() })},
	{"engine_disk_stall_seconds", "cairn_engine_disk_stall_seconds", 0, "the age of the oldest unfinished disk operation", "0", "near `disk-stall-timeout`: the disk hangs",
		func(n *node.Node, _ *engine.Stats) any { return int64(n.Store.DiskStall().Seconds()) }},
	{"engine_repair_state", "", 0, "the response to a disk fault: `none`, `waiting`, `handing-over`, `fetching` or `manual`", "`none`", "`manual`: `cairn cluster status` shows the remedy",
		healing(func(s *heal.Status) string { return string(s.Recovery.State) })},
	{"engine_repair_running", "cairn_engine_repair_running", 0, "whether the node is handing over or fetching a new copy", "0", "",
		healing(func(s *heal.Status) bool { return s.Recovery.Running() })},
	{"engine_repair_blocked", "cairn_engine_repair_blocked", 0, "whether the node has a disk fault on which it cannot act", "0", "1 for minutes: `cairn cluster status` shows why",
		healing(func(s *heal.Status) bool { return s.Recovery.Blocked() })},
	{"engine_repairs", "cairn_engine_repairs_total", 0, "repairs that replaced the store with a new copy", "0", "above 0: check the disk",
		healing(func(s *heal.Status) int64 { return s.Repairs })},
	{"engine_repair_failures", "cairn_engine_repair_failures_total", 0, "repairs that failed and kept the old store", "0", "growing: `cairn cluster status` shows why",
		healing(func(s *heal.Status) int64 { return s.FailedRepairs })},
	{"engine_handovers", "cairn_engine_handovers_total", 0, "times this node handed over to a replica because of a disk fault", "0", "above 0: check the disk",
		healing(func(s *heal.Status) int64 { return s.Handovers })},
	{"scrub_state", "", 0, "the phase of the scrub: `idle`, `files` or `comparing`", "any", "",
		healing(func(s *heal.Status) string { return string(s.Phase) })},
	{"scrub_age_seconds", "cairn_scrub_age_seconds", 0, "the time since the last completed scrub, or since the node's first start", "up to about the interval", "twice the interval: raise `scrub-max-bandwidth`",
		healing(func(s *heal.Status) int64 { return int64(s.Age.Seconds()) })},
	{"scrub_interval_seconds", "cairn_scrub_interval_seconds", 0, "`scrub-interval` in seconds", "constant", "",
		func(n *node.Node, _ *engine.Stats) any { return int64(n.Config.ScrubInterval().Seconds()) }},
	{"scrub_read_bytes", "cairn_scrub_read_bytes_total", 0, "bytes that scrubs have verified or compared", "grows during a scrub", "",
		healing(func(s *heal.Status) int64 { return s.ScrubbedBytes })},
	{"scrub_different_slots", "cairn_scrub_different_slots", 0, "slots in which this node differs from its primary or from a replica", "0", "above 0: `cairn cluster status` shows the remedy",
		healing(func(s *heal.Status) int { return s.Different.Len() })},
	{"scrub_uncompared_slots", "cairn_scrub_uncompared_slots", 0, "slots that the last scrub could not compare with every replica", "0", "",
		healing(func(s *heal.Status) int { return s.Uncompared })},
}
