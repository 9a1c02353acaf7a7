package admin

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/keys"
)

// ReplaceAfter is how long a node must have been down before a report suggests replacing it. A
// reboot or a rescheduled container takes less time.
const ReplaceAfter = 30 * time.Minute

// Unserved describes the slots for which requests fail.
type Unserved struct {
	Slots int `json:"slots"`
	// Share is the fraction of all slots, from 0 to 1. Keys are hashed to slots, so it also
	// estimates the fraction of the data.
	Share float64 `json:"share"`
	// Keys is the number of keys in these slots, if a node of each affected shard responds.
	Keys *int64 `json:"keys,omitempty"`
	// Summary states which share of the data is unavailable and what happens next. It is also the
	// report's first warning.
	Summary string `json:"summary"`
}

// checkUnserved reports an outage as the first warning. The report's shards and Raft group must
// already be filled in.
func (a *assessment) checkUnserved() {
	slots, count, counted := keys.Slots-a.Slots, int64(0), true
	var stranded []string // failed primaries without a replica to promote
	for i := range a.Shards {
		s := &a.Shards[i]
		if a.serves(s.Primary) {
			continue
		}
		slots += s.Count
		n, known := a.keysOfShard(s)
		count, counted = count+n, counted && known
		if s.Primary.Error != "" && (s.liveReplica() == "" || a.base.standalone) {
			stranded = append(stranded, s.Primary.displayName())
		}
	}
	cause, down := slots, a.State != "ok"
	if down {
		slots, counted = keys.Slots, false
	}
	if slots == 0 {
		return
	}
	u := &Unserved{Slots: slots, Share: float64(slots) / keys.Slots}
	if counted {
		u.Keys = &count
	}
	u.Summary = fmt.Sprintf("%s of the data is unavailable (%d of %d slots)", percent(slots), slots, keys.Slots)
	switch {
	case down && cause > 0 && cause < keys.Slots && a.hasQuorum():
		u.Summary = fmt.Sprintf("All data is unavailable, because %s of the slots have no working primary", strings.ToLower(percent(cause)))
	case slots == keys.Slots:
		u.Summary = "All data is unavailable"
	}
	u.Summary += ": " + a.describeRecovery(stranded)
	a.Unserved = u
	a.Warnings = slices.Insert(a.Warnings, 0, u.Summary)
	a.remedies[u.Summary] = Remedy{Urgent: true}
}

// serves reports whether a primary accepts requests, as far as this client can determine.
func (r *Report) serves(primary nodeReport) bool {
	if primary.Error != "" {
		return primary.Health == "unreachable" && isAuthError(primary.Error)
	}
	return primary.LeaseMS == nil || *primary.LeaseMS > 0
}

// keysOfShard returns the key count of the first member that reports one.
func (a *assessment) keysOfShard(s *shardReport) (count int64, known bool) {
	for _, n := range append([]nodeReport{s.Primary}, s.Replicas...) {
		if answer := a.byID[n.ID]; answer != nil && answer.keys >= 0 && n.Sync == nil {
			return answer.keys, true
		}
	}
	return 0, false
}

// hasQuorum reports whether a majority of the voters respond. A node that rejects this user's login
// counts as responding.
func (a *assessment) hasQuorum() bool {
	if a.Group == nil {
		return true
	}
	up := int64(len(a.Group.Answering))
	for i := range a.answers {
		if a.answers[i].authFailed() {
			up++
		}
	}
	return up > a.Group.Voters/2
}

// describeRecovery describes how an outage can end.
func (a *assessment) describeRecovery(stranded []string) string {
	switch {
	case a.base.fields["cluster_excluded"] == "superseded":
		return "these nodes are superseded; connect to a node of the recovered cluster"
	case !a.hasQuorum():
		return "service resumes when a majority of the voters is running again"
	case len(stranded) > 0 && a.base.standalone:
		return "service resumes when " + stranded[0] + " is restarted"
	case slices.ContainsFunc(a.Shards, func(s shardReport) bool { return !a.serves(s.Primary) && s.replicasUnwritable() }):
		return "service resumes when the primary recovers, or a replica's disk accepts writes again"
	case slices.ContainsFunc(a.Shards, func(s shardReport) bool { return s.Waiting != nil }):
		return "service resumes when a member with the latest writes returns, or when you accept their loss"
	case len(stranded) == 1:
		return "no replica can take over, so service resumes when " + stranded[0] + " is restarted"
	case len(stranded) > 1:
		return fmt.Sprintf("no replica can take over, so service resumes when %s and %d more are restarted", stranded[0], len(stranded)-1)
	case a.Slots < keys.Slots:
		return "service resumes when all slots are assigned to nodes"
	case slices.ContainsFunc(a.Shards, func(s shardReport) bool { return s.Primary.Error != "" && !a.serves(s.Primary) }):
		return "a replica is promoted automatically, normally within about one cluster-node-timeout"
	}
	return "service resumes automatically when the Raft group renews the primaries' leases"
}

// percent formats a share of the slots, without rounding a partial share to 0% or 100%.
func percent(slots int) string {
	p := math.Round(100 * float64(slots) / keys.Slots)
	if p < 1 {
		return "Less than 1%"
	}
	return fmt.Sprintf("%.0f%%", min(p, 99))
}

// downSeconds returns for how long the other nodes have had no response from a node, or nil if that
// is unknown. It takes the longest time, because an observer that restarts counts from zero.
func (a *assessment) downSeconds(id string) (longest *int64) {
	for _, observer := range a.byID {
		now := observer.number("server_time_usec") / 1000
		for _, n := range observer.nodes {
			if seconds := (now - n.pingSent) / 1000; n.ID == id && n.pingSent > 0 && seconds >= 0 && (longest == nil || seconds > *longest) {
				longest = &seconds
			}
		}
	}
	return longest
}

// isReplacementDue reports whether the node has been down for at least ReplaceAfter. A node that
// only this client cannot reach does not count.
func (n nodeReport) isReplacementDue() bool {
	return n.Health != "unreachable" && n.DownSeconds != nil && *n.DownSeconds >= int64(ReplaceAfter.Seconds())
}
