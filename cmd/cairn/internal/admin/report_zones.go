package admin

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/human"
	"github.com/cairndb/cairn/engine/keys"
)

// zoneReport states whether all slots would be served, without an operator's help, if a zone were
// lost now. Nodes that do not respond count as lost already.
type zoneReport struct {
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
	return cmp.Or(answer.fields["host_label"], answer.Self().ip, queried)
}

// outside reports whether the node responds and is known to be in another zone. answer may be nil.
func (answer *NodeState) outside(zone string) bool {
	return answer != nil && answer.Zone() != "" && answer.Zone() != zone
}

// checkZones assesses the loss of each zone. It adds no warning, because a cluster in one or two
// zones may be intended. The report's shards and Raft group must already be filled in.
func (a *assessment) checkZones() {
	if a.Group == nil {
		return
	}
	var names []string
	for _, n := range a.byID {
		names = append(names, n.Zone())
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if name != "" {
			a.Zones = append(a.Zones, a.assessZone(name))
		}
	}
	if len(a.Zones) > 0 && names[0] == "" {
		a.Notes = append(a.Notes, "some nodes have no availability-zone: they count as lost together with any zone")
	}
}

func (a *assessment) assessZone(name string) zoneReport {
	z, remaining := zoneReport{Name: name}, int64(0)
	for _, n := range a.byID {
		switch votes := n.votes(a.base); {
		case n.Zone() == name:
			z.Nodes++
			if votes {
				z.Voters++
			}
		case votes && n.outside(name):
			remaining++
		}
	}
	if remaining <= a.Group.Voters/2 {
		z.Reasons = append(z.Reasons, fmt.Sprintf("no quorum with %d of %d voters", remaining, a.Group.Voters))
	}
	var stranded []string
	for i := range a.Shards {
		if s := &a.Shards[i]; !a.shardSurvives(s, name) {
			stranded = append(stranded, s.Slots)
		}
	}
	if len(stranded) > 0 {
		z.Reasons = append(z.Reasons, "too few usable replicas in other zones for slots "+BriefSlots(strings.Join(stranded, " ")))
	}
	if a.Slots < keys.Slots {
		z.Reasons = append(z.Reasons, "not all slots are assigned")
	}
	z.Survives = len(z.Reasons) == 0
	return z
}

// shardSurvives reports whether a shard has, outside a zone, a node that is or can become its
// primary, and as many replicas as that node needs to accept writes.
func (a *assessment) shardSurvives(s *shardReport, zone string) bool {
	var left []*NodeState
	if n := a.byID[s.Primary.ID]; n.outside(zone) {
		left = append(left, n)
	}
	for _, r := range s.Replicas {
		if n := a.byID[r.ID]; n.outside(zone) && n.fields["master_link_status"] == "up" {
			left = append(left, n)
		}
	}
	return slices.ContainsFunc(left, func(n *NodeState) bool {
		self, needed := n.Self(), max(n.sharedNumber("replication-acks"), n.sharedNumber("min-replicas-to-write"))
		promotable := !self.is("nofailover") && n.fields["cluster_promotion_blocked"] == ""
		return (self.Primary == "" || promotable) && int64(len(left)) > needed
	})
}

func (r *Report) writeZones(b *strings.Builder) {
	label := "Zones"
	for _, z := range r.Zones {
		verdict := "the cluster survives its loss"
		if !z.Survives {
			verdict = "the cluster does not survive its loss"
		}
		fmt.Fprintf(b, "%-9s %s (%s, %s): %s\n", label, z.Name, human.Count(z.Nodes, "node", "nodes"), human.Count(z.Voters, "voter", "voters"), verdict)
		for _, reason := range z.Reasons {
			fmt.Fprintf(b, "            %s\n", reason)
		}
		label = ""
	}
}
