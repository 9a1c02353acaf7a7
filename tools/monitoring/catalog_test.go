package monitoring

import (
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/durability"
)

// alerting lists the faults of package durability that need an operator if they last. The key is
// the scenario that produces the resulting state; faults with the same effect share one.
var alerting = map[string]string{
	"replica gone":        "stop-replica",
	"primary gone":        "stop kill power vanish zone blackout",
	"quorum lost":         "kill-two split recover",
	"all nodes gone":      "kill-all",
	"shard waits":         "swap-gracefully swap-stale wait",
	"no candidate":        "unequal",
	"replica hangs":       "pause lag lag-replica slow-link",
	"node isolated":       "isolate mute deafen",
	"replication broken":  "link tight-resync",
	"disk full":           "full-disk small-disk",
	"slot left open":      "reshard",
	"writes discarded":    "swap force-promote force-failover",
	"all copies corrupt":  "flip flip-all",
	"node cannot start":   "flip-log flip-any",
	"disk wiped":          "wipe",
	"primary lost data":   "wipe-data restore",
	"forgotten node runs": "forget forget-quorum",
	"removed node runs":   "remove replace",
}

// unattended lists the other faults, by the reason why they need no alert.
var unattended = map[string]string{
	"names a class of faults":                  "graceful transient destructive",
	"ends with all nodes running":              "start restart restart-all stutter",
	"reports a failure to the operator itself": "move promote failover add-replica add-shard rebalance",
	"the replica syncs again":                  "outrun-replica break-repair",
	"gossip spreads the new address":           "new-ports",
	"the node rejoins as a new voter":          "flip-raft",
	"only delays the Raft group's decisions":   "slow-raft",
	"timeouts use the monotonic clock":         "clock",
}

func TestEveryFaultIsClassified(t *testing.T) {
	missing := durability.FaultNames()
	for _, table := range []map[string]string{alerting, unattended} {
		for _, faults := range table {
			for fault := range strings.FieldsSeq(faults) {
				if i := slices.Index(missing, fault); i >= 0 {
					missing = slices.Delete(missing, i, i+1)
				} else {
					t.Errorf("%s is listed twice, or is not in the catalog", fault)
				}
			}
		}
	}
	if len(missing) > 0 {
		t.Errorf("the faults %v need a scenario in alerting, or a reason in unattended", missing)
	}
	for name := range alerting {
		if scenarios[name].alerts == "" {
			t.Errorf("there is no scenario %q that expects an alert", name)
		}
	}
}
