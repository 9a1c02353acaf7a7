package admin

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/engine/keys"
)

// domainReport states whether all slots would be served, without an operator's help, if a failure
// domain (a zone or a host) were lost now. Nodes that do not respond count as lost already.
type domainReport struct {
	Name     string   `json:"name"`
	Nodes    int      `json:"nodes"`
	Voters   int      `json:"voters"`
	Survives bool     `json:"survives_loss"`
	Reasons  []string `json:"reasons,omitempty"` // why the cluster would not survive
}

// Zone returns the node's availability-zone, or "".
func (answer *NodeState) Zone() string { return answer.fields["availability_zone"] }

// Host identifies the machine that the node runs on: by its cluster-host-label or, without one, by
// the address that it announces or at which it was queried.
func (answer *NodeState) Host() string {
	queried, _, _ := net.SplitHostPort(answer.Addr)
	return cmp.Or(answer.hostLabel(), answer.Self().ip, queried)
}

func (answer *NodeState) hostLabel() string { return answer.fields["host_label"] }

// checkDomains assesses the loss of each zone and host. It adds no warning, because a cluster in
// one or two of them may be intended. The report's shards and Raft group must already be filled in.
func (a *assessment) checkDomains() {
	if a.Group == nil {
		return
	}
	zoned, labeled := 0, 0
	for _, n := range a.byID {
		if n.Zone() != "" {
			zoned++
		}
		if n.hostLabel() != "" {
			labeled++
		}
	}
	a.Zones = a.assessDomains("in other zones", (*NodeState).Zone)
	if hosts := a.assessDomains("on other hosts", (*NodeState).Host); len(hosts) > 1 || labeled > 0 {
		a.Hosts = hosts
	}
	if zoned > 0 && zoned < len(a.byID) {
		a.Notes = append(a.Notes, "some nodes have no availability-zone: they count as lost together with any zone")
	}
	if len(a.Hosts) > 0 && labeled < len(a.byID) {
		a.Notes = append(a.Notes, "some nodes have no cluster-host-label: each of their IP addresses counts as a separate host")
	}
}

// domainMember describes a node that responds. The zero value is lost together with any domain.
type domainMember struct {
	domain         string
	votes, linked  bool
	mayBePrimary   bool  // it is a primary, or can be promoted
	replicasNeeded int64 // to accept writes as a primary
}

func (m domainMember) outside(domain string) bool { return m.domain != "" && m.domain != domain }

// assessDomains reports on each non-empty result of domainOf, in order. elsewhere is the phrase for
// the other domains.
func (a *assessment) assessDomains(elsewhere string, domainOf func(*NodeState) string) (reports []domainReport) {
	members, names := map[string]domainMember{}, map[string]bool{}
	for id, n := range a.byID {
		self := n.Self()
		members[id] = domainMember{
			domain:         domainOf(n),
			votes:          n.Votes(a.base),
			linked:         n.fields["master_link_status"] == "up",
			mayBePrimary:   self.Primary == "" || !self.is("nofailover") && n.fields["cluster_promotion_blocked"] == "",
			replicasNeeded: max(n.sharedNumber("replication-acks"), n.sharedNumber("min-replicas-to-write")),
		}
		names[members[id].domain] = true
	}
	delete(names, "")
	for _, name := range slices.Sorted(maps.Keys(names)) {
		reports = append(reports, a.assessDomain(name, elsewhere, members))
	}
	return reports
}

func (a *assessment) assessDomain(name, elsewhere string, members map[string]domainMember) domainReport {
	d, remaining := domainReport{Name: name}, int64(0)
	for _, m := range members {
		switch {
		case m.domain == name:
			d.Nodes++
			if m.votes {
				d.Voters++
			}
		case m.votes && m.outside(name):
			remaining++
		}
	}
	if remaining <= a.Group.Voters/2 {
		d.Reasons = append(d.Reasons, fmt.Sprintf("no quorum with %d of %d voters", remaining, a.Group.Voters))
	}
	var stranded []string
	for i := range a.Shards {
		if s := &a.Shards[i]; !s.survives(name, members) {
			stranded = append(stranded, s.Slots)
		}
	}
	if len(stranded) > 0 {
		d.Reasons = append(d.Reasons, "too few usable replicas "+elsewhere+" for slots "+BriefSlots(strings.Join(stranded, " ")))
	}
	if a.Slots < keys.Slots {
		d.Reasons = append(d.Reasons, "not all slots are assigned")
	}
	d.Survives = len(d.Reasons) == 0
	return d
}

// survives reports whether a shard has, outside a domain, a node that is or can become its primary,
// and as many replicas as that node needs to accept writes.
func (s *shardReport) survives(domain string, members map[string]domainMember) bool {
	var left []domainMember
	if m := members[s.Primary.ID]; m.outside(domain) {
		left = append(left, m)
	}
	for _, r := range s.Replicas {
		if m := members[r.ID]; m.outside(domain) && m.linked {
			left = append(left, m)
		}
	}
	return slices.ContainsFunc(left, func(m domainMember) bool { return m.mayBePrimary && int64(len(left)) > m.replicasNeeded })
}

// maxListedDomains is the number of zones or hosts above which the text lists only the critical
// ones.
const maxListedDomains = 9

func writeDomains(b *strings.Builder, label string, domains []domainReport) {
	critical := slices.DeleteFunc(slices.Clone(domains), func(d domainReport) bool { return d.Survives })
	if len(domains) > maxListedDomains && len(critical) < len(domains) {
		fmt.Fprintf(b, "%-9s %d of %d: the cluster survives the loss of any one\n", label, len(domains)-len(critical), len(domains))
		label, domains = "", critical
	}
	for _, d := range domains {
		verdict := "the cluster survives its loss"
		if !d.Survives {
			verdict = "the cluster does not survive its loss"
		}
		fmt.Fprintf(b, "%-9s %s (%s, %s): %s\n", label, d.Name, human.Count(d.Nodes, "node", "nodes"), human.Count(d.Voters, "voter", "voters"), verdict)
		for _, reason := range d.Reasons {
			fmt.Fprintf(b, "            %s\n", reason)
		}
		label = ""
	}
}
