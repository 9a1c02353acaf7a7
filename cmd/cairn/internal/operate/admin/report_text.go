package admin

import (
	"fmt"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/engine/keys"
)

// displayName returns the address, or the ID if the node has no address.
func (n nodeReport) displayName() string {
	if n.Address == "" {
		return n.ID
	}
	return n.Address
}

func (s *syncReport) String() string {
	if s.Total == 0 {
		return "size not yet known"
	}
	return fmt.Sprintf("%.0f%% (%s of %s)", 100*float64(s.Read)/float64(s.Total), human.Bytes(s.Read), human.Bytes(s.Total))
}

// String renders the report as one screen.
func (r *Report) String() string {
	var b strings.Builder
	r.writeOverview(&b)
	if r.ID != "" {
		fmt.Fprintf(&b, "ID        %s\n", r.ID)
	}
	if g := r.Group; g != nil {
		leader := g.Leader
		if leader == "" {
			leader = "none"
		}
		fmt.Fprintf(&b, "Group     leader %s, term %d, epoch %d\n", leader, g.Term, g.Epoch)
		fmt.Fprintf(&b, "          %d of %s reachable: %s\n", len(g.Answering), human.Count(g.Voters, "voter", "voters"), strings.Join(g.Answering, " "))
	}
	writeDomains(&b, "Zones", r.Zones)
	writeDomains(&b, "Hosts", r.Hosts)
	if lag := r.BackupLagMS; lag != nil {
		fmt.Fprintf(&b, "Backup    all shards are backed up as of %v ago\n", ageOf(*lag))
	}
	if c := r.Certificate; c != nil {
		fmt.Fprintf(&b, "TLS       the %s (%s, the first to expire)\n", c, c.Address)
	}
	l := r.layout()
	l.standalone = r.Standalone
	for _, s := range r.Shards {
		l.shard(&b, s)
	}
	if len(r.Others) > 0 {
		b.WriteString("\nWithout slots\n")
		for _, n := range r.Others {
			l.node(&b, n)
		}
	}
	if len(r.Differences) > 0 {
		b.WriteString("\nSettings that differ\n")
		writeSettings(&b, "  ", r.Differences, r.compared)
	}
	r.writeRepairs(&b)
	writeList(&b, "Rollbacks", r.rollbackLines())
	writeList(&b, "Warnings", r.warningLines(r.Warnings))
	writeList(&b, "Notes", r.Notes)
	return b.String()
}

func (r *Report) writeOverview(b *strings.Builder) {
	nodes, count := human.Count(r.Nodes, "node", "nodes"), human.Count(r.Keys, "key", "keys")
	if r.Standalone {
		fmt.Fprintf(b, "Node      %s (standalone, as seen by %s)\n          %s, %s\n", r.Health, r.SeenBy, nodes, count)
	} else {
		fmt.Fprintf(b, "Cluster   %s (cluster_state:%s, as seen by %s)\n", r.Health, r.State, r.SeenBy)
		fmt.Fprintf(b, "          %s, %s, %d of %d slots, %s, epoch %d\n", nodes, human.Count(len(r.Shards), "shard", "shards"), r.Slots, keys.Slots, count, r.Epoch)
	}
	if r.Unserved != nil {
		fmt.Fprintf(b, "Outage    %s\n", r.Unserved.Summary)
	}
	label := "Version"
	for _, v := range r.Versions {
		where := ""
		if len(r.Versions) > 1 {
			where = " on " + nodeList(v.Nodes, r.Nodes)
		}
		fmt.Fprintf(b, "%-9s %s%s\n", label, displayValue(v.Version), where)
		label = ""
	}
	if r.Disk != nil && r.Nodes > 1 {
		fmt.Fprintf(b, "Disk      %s, in total with replicas\n", r.Disk)
	} else if r.Disk != nil {
		fmt.Fprintf(b, "Disk      %s\n", r.Disk)
	}
}

// warningLines returns the warnings other than the outage, which the overview shows. If a cairn
// command fixes a warning, the command follows the warning.
func (r *Report) warningLines(warnings []string) (lines []string) {
	for _, warning := range warnings {
		if r.Unserved != nil && warning == r.Unserved.Summary {
			continue
		}
		lines = append(lines, warning)
		if remedy := r.Remedy(warning); strings.HasPrefix(remedy.Command, "cairn ") {
			lines = append(lines, "  "+remedy.Advice+" "+remedy.Command)
			if remedy.Afterward != "" {
				lines = append(lines, "  "+remedy.Afterward)
			}
		}
	}
	return lines
}

// layout holds the column widths, which are shared by all shards.
type layout struct {
	address, health int
	standalone      bool // there are neither slots nor node IDs
}

func (r *Report) layout() (l layout) {
	widen := func(n nodeReport) {
		l.address, l.health = max(l.address, len(n.displayName())), max(l.health, len(healthText(n)))
	}
	for _, s := range r.Shards {
		widen(s.Primary)
		for _, n := range s.Replicas {
			widen(n)
		}
	}
	for _, n := range r.Others {
		widen(n)
	}
	return l
}

func (l layout) shard(b *strings.Builder, s shardReport) {
	count := "key count unknown"
	if s.Keys != nil {
		count = human.Count(*s.Keys, "key", "keys")
	}
	if d := s.Primary.Disk; d != nil {
		count += "; " + d.String()
	}
	b.WriteByte('\n')
	if !l.standalone {
		fmt.Fprintf(b, "Shard %s (%s, %s)\n", s.Slots, human.Count(s.Count, "slot", "slots"), count)
	}
	l.node(b, s.Primary)
	for _, n := range s.Replicas {
		l.node(b, n)
	}
	for _, o := range s.Open {
		preposition := "to"
		if o.State == importing {
			preposition = "from"
		}
		fmt.Fprintf(b, "  slot %d %s %s %s\n", o.Slot, o.State, preposition, o.NodeID)
	}
	for _, m := range s.Moves {
		fmt.Fprintf(b, "  slots %s migrating to %s: %s, %s left", m.Slots, m.To, m.State, human.Bytes(m.Remaining))
		if m.Message != "" {
			b.WriteString(" (" + m.Message + ")")
		}
		b.WriteByte('\n')
	}
}

// node prints the full ID, because redis-cli --cluster and the CLUSTER subcommands accept no
// prefix.
func (l layout) node(b *strings.Builder, n nodeReport) {
	id := n.ID + "  "
	if l.standalone {
		id = ""
	}
	line := fmt.Sprintf("  %s  %-*s  %s%-*s  %s", n.Role, l.address, n.displayName(), id, l.health, healthText(n), n.metrics())
	fmt.Fprintln(b, strings.TrimRight(line, " "))
}

// metrics formats a node's lease, full sync progress, lag and scrub. To fit the line in a terminal,
// it shows the log offset only if none of the first three is known.
func (n nodeReport) metrics() string {
	var parts, lag []string
	if n.LeaseMS != nil {
		parts = append(parts, fmt.Sprintf("lease %.1f s", float64(*n.LeaseMS)/1000))
	}
	if n.DownSeconds != nil {
		parts = append(parts, "down for "+ageOf(*n.DownSeconds*1000))
	}
	if n.Sync != nil && (n.Details == nil || n.Details.Repair == nil) {
		parts = append(parts, n.Sync.String())
	}
	if n.LagBytes != nil {
		lag = append(lag, human.Bytes(*n.LagBytes))
	}
	if n.LagSeconds != nil {
		lag = append(lag, fmt.Sprintf("%d s", *n.LagSeconds))
	}
	if len(lag) > 0 {
		parts = append(parts, "lag "+strings.Join(lag, ", "))
	}
	if n.Offset != nil && len(parts) == 0 {
		parts = append(parts, fmt.Sprintf("offset %d", *n.Offset))
	}
	if n.Details != nil {
		parts = append(parts, n.Details.activity())
	}
	return strings.Join(parts, "  ")
}

func writeList(b *strings.Builder, title string, lines []string) {
	if len(lines) == 0 {
		return
	}
	fmt.Fprintf(b, "\n%s\n", title)
	for _, line := range lines {
		fmt.Fprintln(b, "  "+line)
	}
}
