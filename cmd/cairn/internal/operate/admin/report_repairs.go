package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// maxRepairLines limits the history in a text report. The JSON has all of it.
const maxRepairLines = 10

// NodeRepair is a RepairRecord with the address of its node.
type NodeRepair struct {
	Address string
	RepairRecord
}

// RepairsSince returns the repairs and handovers that an earlier report lacks. It omits nodes whose
// history was unknown then.
func (r *Report) RepairsSince(before *Report) []NodeRepair {
	known := map[string][]RepairRecord{}
	for _, n := range before.allNodes() {
		if n.Details != nil && n.Details.LastScrubMS != nil {
			known[n.Address] = n.Details.History
		}
	}
	return slices.DeleteFunc(r.repairs(), func(repair NodeRepair) bool {
		history, ok := known[repair.Address]
		return !ok || slices.Contains(history, repair.RepairRecord)
	})
}

// repairs returns the repairs and handovers of all nodes, oldest first.
func (r *Report) repairs() (all []NodeRepair) {
	for _, n := range r.allNodes() {
		if n.Details != nil {
			for _, record := range n.Details.History {
				all = append(all, NodeRepair{n.Address, record})
			}
		}
	}
	slices.SortStableFunc(all, func(x, y NodeRepair) int { return cmp.Compare(x.TimeMS, y.TimeMS) })
	return all
}

func (r *Report) writeRepairs(b *strings.Builder) {
	var lines []string
	all := r.repairs()
	if omitted := len(all) - maxRepairLines; omitted > 0 {
		lines, all = append(lines, fmt.Sprintf("(--json shows %d more)", omitted)), all[omitted:]
	}
	for _, repair := range all {
		lines = append(lines, fmt.Sprintf("%s UTC  %s  %s", time.UnixMilli(repair.TimeMS).UTC().Format(time.DateTime), repair.Address, repair.RepairRecord))
	}
	writeList(b, "Repairs and handovers", lines)
}

// activity describes the running repair or scrub, or else the last scrub.
func (s *storageReport) activity() string {
	switch {
	case s.Repair != nil:
		return "repairing, " + s.Repair.String()
	case s.RepairState == repairFetching:
		return "repairing"
	case s.RepairState == repairHandingOver:
		return "failing over"
	case s.Scrub != nil:
		return "scrubbing, " + s.Scrub.String()
	case s.ScrubState != scrubIdle:
		return "scrubbing"
	case s.LastScrubMS == nil:
		return "no scrub for " + scrubAge(s.ScrubAge)
	case *s.LastScrubMS == 0:
		return "no scrub yet"
	}
	return "scrubbed " + scrubAge(s.ScrubAge) + " ago"
}

func scrubAge(seconds int64) string {
	const day = 24 * 60 * 60
	if seconds >= 2*day {
		return fmt.Sprintf("%d days", seconds/day)
	}
	return ageOf(seconds * 1000)
}
