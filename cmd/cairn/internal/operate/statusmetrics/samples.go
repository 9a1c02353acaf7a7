package statusmetrics

import (
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
)

var descriptors []*prometheus.Desc

func gauge(name, help string, labels ...string) *prometheus.Desc {
	d := prometheus.NewDesc("cairn_status_"+name, help, labels, nil)
	descriptors = append(descriptors, d)
	return d
}

// The label "shard" is a shard's lowest slot, which a failover does not change.
var (
	up              = gauge("up", "1 if a node responded to the last poll")
	health          = gauge("health", "1 for the current verdict: healthy, degraded or unusable", "state")
	warnings        = gauge("warnings", "Warnings in the report")
	nodes           = gauge("nodes", "Nodes of the cluster")
	healthyNodes    = gauge("healthy_nodes", "Nodes whose health is ok")
	unservedSlots   = gauge("unserved_slots", "Slots for which requests fail")
	quorum          = gauge("quorum", "1 if a majority of the voters responds")
	voters          = gauge("voters", "Voters of the Raft group")
	reachableVoters = gauge("reachable_voters", "Voters that respond")
	shardAvailable  = gauge("shard_available", "1 if the shard serves requests", "shard")
	replicas        = gauge("shard_replicas", "Replicas of the shard", "shard")
	healthyReplicas = gauge("shard_healthy_replicas", "Replicas that are connected, synced and intact", "shard")
	survivesHost    = gauge("survives_host_loss", "1 if all slots would be served without the host", "host")
	survivesZone    = gauge("survives_zone_loss", "1 if all slots would be served without the zone", "zone")
)

// samples holds the metrics of one poll.
type samples []prometheus.Metric

func (s *samples) count(d *prometheus.Desc, n int, labels ...string) {
	for i, l := range labels {
		labels[i] = strings.ToValidUTF8(l, "\uFFFD")
	}
	*s = append(*s, prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(n), labels...))
}

func (s *samples) flag(d *prometheus.Desc, on bool, labels ...string) {
	n := 0
	if on {
		n = 1
	}
	s.count(d, n, labels...)
}

// samplesOf converts a report, which is nil if no node has responded.
func samplesOf(r *admin.Report) *samples {
	s, verdict := new(samples), admin.Unusable
	if r != nil {
		verdict = r.Health
		s.addTotals(r)
		s.addRedundancy(r)
	}
	s.flag(up, r != nil)
	for _, state := range []string{admin.Healthy, admin.Degraded, admin.Unusable} {
		s.flag(health, state == verdict, state)
	}
	return s
}

func (s *samples) addTotals(r *admin.Report) {
	healthy, unserved := 0, 0
	for _, m := range r.Members() {
		if m.Health == "ok" {
			healthy++
		}
	}
	if r.Unserved != nil {
		unserved = r.Unserved.Slots
	}
	s.count(warnings, len(r.Warnings))
	s.count(nodes, r.Nodes)
	s.count(healthyNodes, healthy)
	s.count(unservedSlots, unserved)
}

func (s *samples) addRedundancy(r *admin.Report) {
	if g := r.Group; g != nil {
		s.flag(quorum, len(g.Answering) > int(g.Voters)/2)
		s.count(voters, int(g.Voters))
		s.count(reachableVoters, len(g.Answering))
	}
	for _, v := range r.ShardVerdicts() {
		shard := strconv.Itoa(v.FirstSlot)
		s.flag(shardAvailable, v.Available, shard)
		s.count(replicas, v.Replicas, shard)
		s.count(healthyReplicas, v.HealthyReplicas, shard)
	}
	for _, h := range r.Hosts {
		s.flag(survivesHost, h.Survives, h.Name)
	}
	for _, z := range r.Zones {
		s.flag(survivesZone, z.Survives, z.Name)
	}
}
