package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// clusterWide lists the directives on which durability, leases or retention depend. They have one
// value per cluster, which each member holds as an entry of its state. The entry with the highest
// version wins, so nodes converge in whatever order they exchange their entries.
var clusterWide = []string{
	"appendfsync", "backup-keep", "backup-max-held", "cluster-node-timeout", "cluster-replica-validity-factor",
	"min-replicas-max-lag", "min-replicas-to-write", "replication-acks", "replication-acks-timeout",
	"rollback-max-age", "rollback-max-size",
}

// initialVersion marks the value that a node had when its cluster was formed or upgraded. Members
// whose initial values differ keep them until an operator sets one: the safest value could stop a
// shard that has no replica.
const initialVersion = 1

// ClusterWide reports whether a directive has one value per cluster.
func ClusterWide(name string) bool {
	d := find(name)
	return d != nil && d.clusterWide()
}

// ClusterWideNames returns the directives that have one value per cluster.
func ClusterWideNames() []string { return slices.Clone(clusterWide) }

func (d *Directive) clusterWide() bool { return slices.Contains(clusterWide, d.Name) }

var managedDirectives = textOf("cluster-managed-directives")

// managed reports whether the sources give only the initial value of a directive, because a tool
// chooses the moment for each change.
func (c *Config) managed(d *Directive) bool {
	return slices.Contains(strings.Fields(managedDirectives.of(c)), d.Name)
}

// parseClusterWide parses a list of the main names of cluster-wide directives.
func parseClusterWide(args []string, _ value) (value, error) {
	names := strings.Fields(strings.ToLower(strings.Join(args, " ")))
	for _, name := range names {
		if !slices.Contains(clusterWide, name) {
			return value{}, fmt.Errorf("%q is not one of %s", name, strings.Join(clusterWide, ", "))
		}
	}
	return value{text: strings.Join(names, " ")}, nil
}

// supersedes reports whether e replaces o. Ties are broken the same way on all nodes.
func (e entry) supersedes(o entry) bool {
	return e.version > o.version || e.version == o.version && e.version != initialVersion && e.value > o.value
}

// JoinCluster sets the cluster that the node belongs to, or none if id is empty. The entries of
// another cluster are discarded, but their values stay in effect until others replace them.
func (c *Config) JoinCluster(id string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.joinCluster(id)
}

// ResumeCluster takes the cluster that the node belongs to at startup, or "". Only a member that was
// upgraded has no StateFile: any other node has created one before it joined, and so awaits the
// cluster's values unless it has saved them.
func (c *Config) ResumeCluster(id string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch member := id != ""; {
	case !member && !c.state.exists:
		return c.writeState()
	case member && c.state.exists:
		return c.joinCluster(id)
	}
	return nil
}

func (c *Config) joinCluster(id string) error {
	if c.state.cluster == id {
		return nil
	}
	c.state.cluster = id
	clear(c.state.entries)
	c.share()
	return c.saveState()
}

// AwaitsClusterValues reports whether the node has joined the cluster, possibly before a restart,
// and has received none of its values.
func (c *Config) AwaitsClusterValues(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.cluster == id && len(c.state.entries) == 0
}

// HasClusterValues reports whether the node has the cluster's value of each cluster-wide directive.
func (c *Config) HasClusterValues() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.state.entries) == len(clusterWide)
}

// InitClusterValues makes the node's own values the cluster's, wherever it knows no others.
func (c *Config) InitClusterValues() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range clusterWide {
		d := byName[name]
		if _, ok := c.state.entries[d]; !ok && c.state.cluster != "" {
			c.state.entries[d] = c.state.initial(d, c.value(d).saved())
		}
	}
	c.share()
	return c.saveState()
}

// initial returns an entry with an initial value. That is not a command, so an edit of the sources
// since startup still counts at the next start.
func (s *state) initial(d *Directive, value string) entry {
	given, isGiven := s.given[d]
	return entry{initialVersion, value, given, isGiven}
}

// proposals returns the entries that make the current values of the changed directives the
// cluster's.
func (c *Config) proposals(changes []change) map[*Directive]entry {
	entries := map[*Directive]entry{}
	for _, ch := range changes {
		if c.state.cluster == "" || !ch.d.clusterWide() {
			continue
		}
		e, value := c.state.entries[ch.d], c.value(ch.d).saved()
		if e.version <= initialVersion || e.value != value { // tools repeat a change on every node
			e = entry{version: c.state.nextVersion(), value: value}
		}
		entries[ch.d] = e
	}
	return entries
}

// sharedState is an immutable copy of the entries that are in effect.
type sharedState struct {
	cluster, text string
	entries       map[*Directive]entry
}

// share shows a change of the entries to other nodes.
func (c *Config) share() {
	c.shared.Store(&sharedState{c.state.cluster, c.state.format(false), maps.Clone(c.state.entries)})
}

// ClusterValues returns the node's entries, in the format that MergeClusterValues reads. The text
// is equal on nodes that agree. It does not block.
func (c *Config) ClusterValues() string { return c.shared.Load().text }

// AppliedClusterValues reports whether each entry in another node's text, or one that it does not
// supersede, is in effect. It does not block.
func (c *Config) AppliedClusterValues(text string) bool {
	own := c.shared.Load()
	if text == own.text {
		return true
	}
	cluster, theirs, err := parseState(text)
	for d, e := range theirs {
		if d.clusterWide() && (cluster != own.cluster || e.supersedes(own.entries[d])) {
			return false
		}
	}
	return err == nil
}

// SavedClusterValues is like AppliedClusterValues, but the entries must also survive a restart. It
// repeats a save that has failed.
func (c *Config) SavedClusterValues(text string) bool {
	return c.AppliedClusterValues(text) && c.SaveState() == nil
}

// MergeClusterValues applies and saves the entries of another node that supersede this node's. It
// returns the values that have changed, and reports whether any entry has. The values take effect
// even if they cannot be saved or a watcher fails, because the cluster has decided on them.
func (c *Config) MergeClusterValues(text string) (changed []Change, merged bool, err error) {
	cluster, theirs, err := parseState(text)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil || cluster == "" || cluster != c.state.cluster {
		return nil, false, err
	}
	var changes []change
	newer := map[*Directive]entry{}
	for _, name := range clusterWide {
		d := byName[name]
		if !theirs[d].supersedes(c.state.entries[d]) {
			continue
		}
		v, invalid := d.parseSaved(theirs[d].value)
		if invalid != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", name, invalid))
			continue
		}
		newer[d] = theirs[d]
		if !v.same(c.value(d)) {
			changes = append(changes, change{name, d, v})
			changed = append(changed, Change{name, c.value(d).text, v.text})
		}
	}
	if len(newer) == 0 {
		return nil, false, err
	}
	c.swap(changes)
	for _, w := range c.watchersOf(changes) {
		err = errors.Join(err, w.fn())
	}
	return changed, true, errors.Join(err, c.adopt(newer))
}

// format returns the lines of StateFile. local adds what the node's own sources gave.
func (s *state) format(local bool) string {
	var b strings.Builder
	if s.cluster != "" {
		fmt.Fprintln(&b, "cluster", s.cluster)
	}
	for _, d := range all {
		if e, ok := s.entries[d]; ok && local && e.isGiven {
			fmt.Fprintln(&b, d.Name, e.version, quote(e.value), quote(e.given))
		} else if ok {
			fmt.Fprintln(&b, d.Name, e.version, quote(e.value))
		}
	}
	return b.String()
}
