package admin

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
)

// describe fills in the exported fields of a validated plan.
func (c *SettingsChange) describe(nodes []NodeState) {
	values := make([]map[string]string, len(nodes))
	for i, n := range c.Nodes {
		values[i] = maps.Clone(n.values)
		maps.DeleteFunc(values[i], func(name, _ string) bool { return assigned(c.set, name) == nil })
	}
	c.Previous = compareSettings(nodes, values).Settings
	for _, a := range c.set {
		c.Set = append(c.Set, Assignment{a.Name, masked(a.Name, a.Value)})
		if slices.ContainsFunc(c.Nodes, func(n *NodeChange) bool { return slices.Contains(n.ignored, a.Name) }) {
			c.Warnings = append(c.Warnings, a.Name+" is accepted for compatibility with Redis, but has no effect")
		}
		if a.Name == "cluster-bus-secret" || a.Name == "tls-cluster" {
			c.Warnings = append(c.Warnings, "nodes that differ in "+a.Name+" cannot communicate: restart all nodes together")
		}
	}
	c.warnAboutUnboundedCache()
	c.listRestarts()
}

// CheckPersistent returns an error if a restart would undo a part of the change, unless the policy
// accepts that.
func (c *SettingsChange) CheckPersistent(policy *loss.Policy) error {
	for _, a := range c.set {
		overridden := map[string][]string{} // addresses by source
		for _, n := range c.Nodes {
			if source := n.Overridden[a.Name]; source != "" {
				overridden[source] = append(overridden[source], n.Address)
			}
		}
		for _, source := range slices.Sorted(maps.Keys(overridden)) {
			err := policy.Check(loss.Partial, "the %s of %s sets %s, which overrides the saved value at the next start: remove it there",
				source, strings.Join(overridden[source], " "), a.Name)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// warnAboutUnboundedCache warns if the change leaves a node with an eviction policy but no limit.
func (c *SettingsChange) warnAboutUnboundedCache() {
	if assigned(c.set, "maxmemory-policy") == nil && assigned(c.set, "maxdisk") == nil {
		return
	}
	if slices.ContainsFunc(c.Nodes, func(n *NodeChange) bool {
		return n.values != nil && c.next(n, "maxdisk") == "0" && !strings.EqualFold(c.next(n, "maxmemory-policy"), "noeviction")
	}) {
		c.Warnings = append(c.Warnings, "maxmemory-policy has no effect without maxdisk: no keys will be evicted")
	}
}

// groupedLines formats texts with the nodes that they concern, each on a new line.
func groupedLines(addrsByText map[string][]string, nodes int) string {
	var b strings.Builder
	for _, text := range slices.Sorted(maps.Keys(addrsByText)) {
		addrList := strings.Join(addrsByText[text], " ")
		if len(addrsByText[text]) == nodes && nodes > 1 {
			addrList = "all nodes"
		}
		fmt.Fprintf(&b, "\n  %s: %s", addrList, displayValue(text))
	}
	return b.String()
}

// Plan formats the change before it is applied.
func (c *SettingsChange) Plan() string {
	var b strings.Builder
	for _, a := range c.Set {
		var now []string
		for _, s := range c.Previous {
			for _, v := range s.Values {
				if s.Name == a.Name && len(s.Values) == 1 {
					now = append(now, displayValue(v.Value))
				} else if s.Name == a.Name {
					now = append(now, displayValue(v.Value)+" on "+nodeList(v.Nodes, len(c.Nodes)))
				}
			}
		}
		fmt.Fprintf(&b, "Set %s to %s (now %s)\n", a.Name, displayValue(a.Value), strings.Join(now, ", "))
	}
	for _, n := range c.Nodes {
		switch {
		case n.State == changeSkipped:
			fmt.Fprintf(&b, "  %s  skip: %s\n", n.Address, n.Error)
		case len(n.Restart) == len(c.Set):
			fmt.Fprintf(&b, "  %s  save in %s; takes effect after a restart\n", n.Address, displayValue(n.File))
		case len(n.Restart) > 0:
			fmt.Fprintf(&b, "  %s  apply, and save in %s; %s after a restart\n", n.Address, displayValue(n.File), strings.Join(n.Restart, ", "))
		default:
			fmt.Fprintf(&b, "  %s  apply, and save in %s\n", n.Address, displayValue(n.File))
		}
	}
	for _, warning := range c.Warnings {
		fmt.Fprintf(&b, "Warning: %s\n", warning)
	}
	return b.String()
}

// Result formats the outcome of Apply.
func (c *SettingsChange) Result() string {
	var b strings.Builder
	var applied []string
	for _, n := range c.Nodes {
		switch n.State {
		case changeApplied:
			applied = append(applied, n.Address)
		case changeUnknown:
			fmt.Fprintf(&b, "%s may or may not have been changed: %s\n", n.Address, displayValue(n.Error))
		default:
			fmt.Fprintf(&b, "%s was not changed: %s\n", n.Address, displayValue(n.Error))
		}
	}
	switch {
	case len(applied) == 0:
		return b.String()
	case len(applied) < len(c.Nodes):
		fmt.Fprintf(&b, "Saved on %s.\n", strings.Join(applied, " "))
	default:
		fmt.Fprintf(&b, "Saved on %s.\n", human.Count(len(applied), "node", "nodes"))
	}
	if len(c.NeedRestart) == 0 {
		return b.String() + "The change is in effect; no restart is needed.\n"
	}
	fmt.Fprintf(&b, "These nodes need a restart: %s\n  cairn cluster restart %s\n", strings.Join(c.NeedRestart, " "), applied[0])
	return b.String()
}
