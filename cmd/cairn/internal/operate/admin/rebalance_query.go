package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// shards returns the primaries that respond, including those without slots. Together they must own
// all slots, and no slot may be migrating.
func (c *Rebalance) shards(ctx context.Context, seeds []string) ([]*shardLoad, error) {
	client := Client{Access: c.Access, Timeout: c.Timeout}
	answers, err := client.Cluster(ctx, seeds)
	if err != nil {
		return nil, err
	}
	var shards []*shardLoad
	var silent []error
	covered := 0
	for i := range answers {
		n := &answers[i]
		if n.Err != nil {
			silent = append(silent, fmt.Errorf("%s: %w", n.Addr, n.Err))
			continue
		}
		self := n.Self()
		if self.Primary != "" || len(self.Slots) == 0 && slices.Contains(c.Spare, self.ID) {
			continue
		}
		if err := n.checkStable(); err != nil {
			return nil, err
		}
		s := &shardLoad{ID: self.ID, addr: n.Addr, shardTraits: n.traits(c.Removed)}
		s.liveReplicas, s.downReplicas = c.replicaStates(n, answers)
		for _, r := range self.Slots {
			for slot := r.First; slot <= r.Last; slot++ {
				s.slots = append(s.slots, slot)
			}
		}
		covered += len(s.slots)
		shards = append(shards, s)
	}
	if covered != keys.Slots {
		err := fmt.Errorf("only %d of %d slots are claimed by a reachable primary: repair the cluster first, or retry shortly", covered, keys.Slots)
		return nil, errors.Join(append(silent, err)...)
	}
	if err := c.markDrained(answers, shards); err != nil {
		return nil, err
	}
	for _, members := range c.Planned {
		shards = append(shards, &shardLoad{addr: members[0].addr, planned: true, members: members})
	}
	slices.SortFunc(shards, func(a, b *shardLoad) int { return strings.Compare(a.addr, b.addr) })
	return shards, nil
}

// markDrained marks the shards to drain. Later calls recognize the same shards even if a replica of
// the named primary has been promoted.
func (c *Rebalance) markDrained(answers []NodeState, shards []*shardLoad) error {
	isShard := func(id string) bool {
		return slices.ContainsFunc(shards, func(s *shardLoad) bool { return s.ID == id })
	}
	if c.members == nil {
		members := map[string]string{}
		for _, name := range c.Drain {
			n, err := findNode(answers, name)
			switch {
			case err != nil:
				return err
			case n.Primary != "":
				c.replicas = append(c.replicas, n)
				continue
			case !isShard(n.ID):
				return fmt.Errorf("--drain %s: it does not respond: start it, or specify the primary that now owns its slots", name)
			}
			members[n.ID] = n.ID
			for _, other := range allEntries(answers) {
				if other.Primary == n.ID {
					members[other.ID] = n.ID
				}
			}
		}
		c.members = members
	}
	left := 0
	for _, s := range shards {
		named := c.members[s.ID]
		if s.drain = named != "" && (named == s.ID || !isShard(named)); !s.drain {
			left++
		}
	}
	if left == 0 {
		return errors.New("--drain: cannot drain all primaries: omit one, or first add a primary to receive the slots")
	}
	return nil
}

// findNode finds a node by ID or address.
func findNode(answers []NodeState, name string) (NodeEntry, error) {
	for _, n := range allEntries(answers) {
		if n.ID == name || n.addr == name {
			return n, nil
		}
	}
	return NodeEntry{}, fmt.Errorf("--drain %s: no such node: expected the ID or host:port of a primary, as shown by CLUSTER NODES", name)
}

// allEntries returns the responding nodes' own entries, followed by their entries for all nodes.
func allEntries(answers []NodeState) (lines []NodeEntry) {
	for i := range answers {
		lines = append(lines, answers[i].Self())
	}
	for i := range answers {
		lines = append(lines, answers[i].nodes...)
	}
	return lines
}

// checkStable returns an error if the primary's slots should not be moved now.
func (answer *NodeState) checkStable() error {
	switch self := answer.Self(); {
	case answer.fields["cluster_state"] != "ok":
		return fmt.Errorf("%s: cluster_state is %s", answer.Addr, answer.fields["cluster_state"])
	case len(self.Open) > 0:
		return fmt.Errorf("%s: slot %d is %s by SETSLOT: finish that migration first (redis-cli --cluster fix)", answer.Addr, self.Open[0].Slot, self.Open[0].State)
	case len(answer.moves) > 0:
		return fmt.Errorf("%s: slots are migrating: wait, or run CLUSTER CANCELSLOTMIGRATIONS", answer.Addr)
	}
	return nil
}

// slotMetrics maps the values of --by to the metrics of CLUSTER SLOT-STATS.
var slotMetrics = map[string]string{"keys": "key-count", "bytes": "stored-bytes", ByLoad: "cpu-usec"}

// ByLoad balances command execution time, measured in µs.
const ByLoad = "load"

// loads returns the load of each slot: its size, or its command time during the period c.Over.
func (c *Rebalance) loads(ctx context.Context, shards []*shardLoad) (*[keys.Slots]int64, error) {
	load := new([keys.Slots]int64)
	if c.By == "slots" {
		for i := range load {
			load[i] = 1
		}
		if err := c.readAll(ctx, shards, nil); err != nil && !IsForbidden(err) {
			return nil, err
		}
		return load, nil
	}
	if err := c.readAll(ctx, shards, load); err != nil || c.By != ByLoad {
		return load, err
	}
	if wake.Sleep(ctx, c.Over) != nil {
		return nil, errors.New("interrupted")
	}
	later := new([keys.Slots]int64)
	err := c.readAll(ctx, shards, later)
	return Deltas(load, later), err
}

// Deltas returns the increase of each counter. For a counter that was reset, it returns the count
// since the reset.
func Deltas(before, after *[keys.Slots]int64) *[keys.Slots]int64 {
	by := new([keys.Slots]int64)
	for slot := range by {
		by[slot] = after[slot]
		if before[slot] <= after[slot] {
			by[slot] -= before[slot]
		}
	}
	return by
}

// readAll reads the metric for all slots from their primaries, unless load is nil. It also updates
// c.sizes.
func (c *Rebalance) readAll(ctx context.Context, shards []*shardLoad, load *[keys.Slots]int64) error {
	for _, s := range shards {
		if s.planned {
			continue
		}
		err := c.session(ctx, s.addr, func(conn *wire.Conn) error {
			stats, err := conn.Must("CLUSTER", "SLOT-STATS", "SLOTSRANGE", "0", strconv.Itoa(keys.Slots-1))
			if err != nil {
				return err
			}
			_ = readLoads(&c.sizes, stats, slotMetrics["bytes"]) // optional; see slotMove.footprint
			if load == nil {
				return nil
			}
			return readLoads(load, stats, slotMetrics[c.By])
		})
		if err != nil {
			return fmt.Errorf("%s: %w", s.addr, err)
		}
	}
	return nil
}

// readLoads extracts a metric from a reply to CLUSTER SLOT-STATS.
func readLoads(load *[keys.Slots]int64, stats wire.Value, metric string) error {
	for _, entry := range stats.Elems {
		if len(entry.Elems) != 2 {
			return fmt.Errorf("unexpected reply to CLUSTER SLOT-STATS: %v", entry)
		}
		slot, values := entry.Elems[0].Int(), entry.Elems[1].Elems
		i := slices.IndexFunc(values, func(v wire.Value) bool { return v.Text == metric })
		if slot < 0 || slot >= keys.Slots || i < 0 || i+1 >= len(values) {
			return fmt.Errorf("CLUSTER SLOT-STATS does not report the %s of slot %d", metric, slot)
		}
		load[slot] = max(0, values[i+1].Int())
	}
	return nil
}

// IsForbidden reports whether a command has failed because of the ACL or rename-command, so that a
// retry cannot succeed.
func IsForbidden(err error) bool {
	return isAuthError(err.Error()) || strings.Contains(err.Error(), "ERR unknown")
}

// session calls fn with a short-lived authenticated connection.
func (c *Rebalance) session(ctx context.Context, addr string, fn func(*wire.Conn) error) error {
	return (&Client{Access: c.Access, Timeout: c.Timeout}).Session(ctx, addr, fn)
}
