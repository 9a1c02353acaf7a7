package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/server/config"
)

// The directives that can make a node evict keys or reject writes.
var (
	limitDirectives   = []string{"maxdisk", "maxmemory-policy", "import-mode"}
	spaceDirectives   = append([]string{"free-space-reserve"}, limitDirectives...)
	replicaDirectives = []string{"replication-acks", "min-replicas-to-write", "min-replicas-max-lag"}
)

func (c *SettingsChange) sets(names ...string) bool {
	return slices.ContainsFunc(c.set, func(a Assignment) bool { return slices.Contains(names, a.Name) })
}

func (c *SettingsChange) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(c.Warnings, text) {
		c.Warnings = append(c.Warnings, text)
	}
}

// warnAboutEffects warns if the change evicts keys or stops writes. Either may be intended, so
// neither prevents it.
func (c *SettingsChange) warnAboutEffects(ctx context.Context, nodes []NodeState) {
	for i, n := range c.Nodes {
		if n.State != changePlanned {
			continue
		}
		self := nodes[i].Self()
		if c.sets(replicaDirectives...) && len(self.Slots) > 0 {
			c.warnAboutReplicas(n, &nodes[i])
		}
		if !c.sets(spaceDirectives...) {
			continue
		}
		if now, err := n.client.Capacity(ctx, n.Address); err != nil {
			c.warn("keys may be evicted or writes rejected: %v", err)
		} else {
			c.warnAboutSpace(n, now, self.Primary != "")
		}
	}
}

func (c *SettingsChange) warnAboutReplicas(n *NodeChange, primary *NodeState) {
	var online int64
	for _, replica := range primary.followers() {
		if replica["state"] == "online" {
			online++
		}
	}
	if need, directive := RequiredReplicas(func(name string) string { return c.next(n, name) }); int64(need) > online {
		c.warn("%s would reject writes: it has %s, with %s %d", n.Address, human.Count(online, "connected replica", "connected replicas"), directive, need)
	}
}

// RequiredReplicas returns the number of replicas without which a primary with the given settings
// rejects writes, and the directive that demands them.
func RequiredReplicas(setting func(name string) string) (count int, directive string) {
	acks, good := Number(setting("replication-acks")), Number(setting("min-replicas-to-write"))
	if good > acks && setting("min-replicas-max-lag") != "0" {
		return int(good), "min-replicas-to-write"
	}
	return int(max(acks, 0)), "replication-acks"
}

// minPlausibleLimit is the maxdisk below which the unit has probably been omitted.
const minPlausibleLimit = 100_000

// warnAboutSpace checks a node's current data and free space against its new limits.
func (c *SettingsChange) warnAboutSpace(n *NodeChange, node Capacity, replica bool) {
	conf := config.Default()
	for _, name := range spaceDirectives {
		// The node has validated the value. If its release lacks the directive, the default applies.
		_ = conf.Set([][2]string{{name, c.next(n, name)}})
	}
	bytes, percent := conf.MaxDisk()
	node.limit, node.policy, node.reserve = bytes+node.total/100*int64(percent), conf.MaxMemoryPolicy(), conf.FreeSpaceReserve()
	if conf.ImportMode() && node.limit > 0 && node.policy != noEviction {
		node.policy = noEviction
		c.warn("import-mode suspends eviction: writes are rejected at maxdisk")
	}
	if c.sets(limitDirectives...) {
		for _, short := range node.limitShortage(node.used, 0, replica) {
			c.warn("%s", short.Text)
		}
		if bytes > 0 && bytes < minPlausibleLimit {
			c.warn("maxdisk is only %d bytes: for another unit, append mb, gb or %%", bytes)
		}
	}
	switch usable := node.free - node.reserve; {
	case node.total == 0:
	case usable < 0:
		c.warn("%s would reject writes: it has %s of free disk space, with free-space-reserve %s", n.Address, human.Bytes(node.free), human.Bytes(node.reserve))
	case node.policy != noEviction && node.limit-node.used.data > usable:
		c.warn("%s may run out of disk space and reject writes before it reaches maxdisk %s: it has %s free", n.Address, human.Bytes(node.limit), human.Bytes(node.free))
	}
}
