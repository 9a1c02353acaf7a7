package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/config"
)

// sharedSetting is a directive that should have one value on all nodes.
type sharedSetting struct {
	directive string
	// risk describes the consequence of a difference, and is empty where the name is enough.
	risk string
	// benign marks a difference that may be intended. It is a note, not a warning.
	benign bool
}

var sharedSettings = []sharedSetting{
	{directive: "cluster-databases"},
	{directive: "cluster-allow-cross-slot"},
	{directive: "replication-acks", risk: "a failover or slot migration changes whether acknowledged writes can be lost"},
	{directive: "cluster-node-timeout", risk: "the nodes detect failures and fail over at different speeds"},
	{directive: "cluster-require-full-coverage", risk: "nodes disagree on whether the cluster is down"},
	{directive: "min-replicas-to-write", risk: "a failover changes when writes are rejected"},
	{directive: "redis-version", risk: "a failover or slot migration changes how commands behave"},
	{directive: "backup-keep", risk: "the node that prunes the backup decides how much is kept"},
	{directive: "backup-max-held"},
	{directive: "cluster-replica-validity-factor"},
	{directive: "min-replicas-max-lag"},
	{directive: "replication-acks-timeout"},
	{directive: "rollback-max-age"},
	{directive: "rollback-max-size"},
	{directive: "appendfsync", risk: "a failover changes whether a power failure loses acknowledged writes"},
	{directive: "cluster-allow-reads-when-down", benign: true},
	{directive: "cluster-preferred-endpoint-type", benign: true},
	{directive: "notify-keyspace-events", benign: true},
	{directive: "tls-replication", benign: true},
}

// settings returns the values of the shared directives. A node omits three of them at their
// defaults.
func (answer *NodeState) settings() map[string]string {
	values := map[string]string{
		"cluster-databases":        cmp.Or(answer.fields["cluster_databases"], "1"),
		"cluster-allow-cross-slot": cmp.Or(answer.fields["cluster_allow_cross_slot"], "no"),
		"redis-version":            config.DefaultRedisVersion,
	}
	for pair := range strings.SplitSeq(answer.fields["cluster_settings"], ",") {
		if name, value, ok := strings.Cut(pair, "="); ok {
			values[name] = cmp.Or(value, `""`)
		}
	}
	return values
}

// sharedNumber returns a numeric shared directive, or 0 if the node does not report it.
func (answer *NodeState) sharedNumber(directive string) int64 {
	return max(0, Number(answer.settings()[directive]))
}

// addSettings records the differences among all directives, which only CONFIG GET reveals.
func (r *Report) addSettings(s *Settings, answers []NodeState) {
	r.Differences, r.compared = s.Differences(), len(s.Nodes)
	for _, f := range s.Failed {
		if slices.ContainsFunc(answers, func(n NodeState) bool { return n.Addr == f.Address && n.Err == nil }) {
			r.Notes = append(r.Notes, fmt.Sprintf("not all settings were compared: CONFIG GET failed on %s: %s", f.Address, f.Error))
			return
		}
	}
}

// checkSettings reports the directives in which nodes differ.
func (a *assessment) checkSettings() {
	nodes := map[string]map[string][]string{} // addresses by directive and value
	for _, n := range a.byID {
		for name, value := range n.settings() {
			if nodes[name] == nil {
				nodes[name] = map[string][]string{}
			}
			nodes[name][value] = append(nodes[name][value], n.Addr)
		}
	}
	// 1.0.0-rc.1 has another default for appendfsync, and does not report backup-keep.
	upgrading := false
	for _, n := range a.byID {
		upgrading = upgrading || n.settings()["backup-keep"] == ""
	}
	for _, s := range sharedSettings {
		if len(nodes[s.directive]) < 2 {
			continue
		}
		var groups []string
		for value, addrs := range nodes[s.directive] {
			slices.Sort(addrs)
			groups = append(groups, value+" on "+strings.Join(addrs, " "))
		}
		slices.Sort(groups)
		text := fmt.Sprintf("%s differs: %s", s.directive, strings.Join(groups, ", "))
		if s.benign || s.directive == "appendfsync" && upgrading {
			a.Notes = append(a.Notes, text)
			continue
		}
		if s.risk != "" {
			text += "; " + s.risk
		}
		a.warn("%s", text)
		a.suggest("Set the same value on all nodes:", "cairn cluster config set %s %s VALUE", a.SeenBy, s.directive)
	}
}
