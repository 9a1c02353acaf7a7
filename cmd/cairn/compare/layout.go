package compare

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// layout is an immutable snapshot of which node owns each slot. A standalone server owns all.
type layout struct {
	cluster bool
	nodes   []string
	owners  [keys.Slots]uint16 // indexes into nodes
}

func (l *layout) owner(slot int) string { return l.nodes[l.owners[slot]] }

// refresh reads the side's layout, and routes all further requests by it.
func (c *client) refresh() (*layout, error) {
	l, err := c.layoutAt(c.Addr)
	if err == nil {
		c.layout.Store(l)
	}
	return l, err
}

// layoutAt returns the layout as one node sees it.
func (c *client) layoutAt(addr string) (*layout, error) {
	cn, err := c.conn(addr, 0)
	if err != nil {
		return nil, err
	}
	topology, err := cn.Topology(addr)
	if err == nil {
		err = topology.Covered()
	}
	if err != nil {
		return nil, c.failure(addr, err)
	}
	l := &layout{cluster: topology.Cluster}
	for i, shard := range topology.Shards {
		l.nodes = append(l.nodes, shard.Primary)
		for _, r := range shard.Ranges {
			for slot := r[0]; slot <= r[1]; slot++ {
				l.owners[slot] = uint16(i)
			}
		}
	}
	return l, nil
}

// slotSet is a set of hash slots.
type slotSet [keys.Slots]bool

// importers returns, by address, the nodes to which slots are being migrated. Only a slot's owner
// reports a migration, as "[slot->-id]" in its own line of CLUSTER NODES.
func (c *client) importers(l *layout) (map[string]*slotSet, error) {
	importers := map[string]*slotSet{}
	for _, owner := range l.nodes {
		v, err := c.must(owner, 0, "CLUSTER", "NODES")
		if err != nil {
			return nil, err
		}
		addrs, migrating := map[string]nodeAddress{}, map[int]string{}
		byHostname := false // whether the cluster announces its nodes to clients that way
		for line := range strings.Lines(v.Text) {
			fields := strings.Fields(line)
			if len(fields) < 2 {
				continue
			}
			a := parseNodeAddress(fields[1])
			addrs[fields[0]], byHostname = a, byHostname || a.named == owner
			for _, field := range fields[2:] {
				number, id, ok := strings.Cut(strings.Trim(field, "[]"), "->-")
				if slot, err := strconv.ParseUint(number, 10, 14); ok && err == nil {
					migrating[int(slot)] = id
				}
			}
		}
		for slot, id := range migrating {
			addr := addrs[id].numeric
			if addr == "" {
				return nil, c.failure(owner, fmt.Errorf("slot %d is migrating to an unknown node", slot))
			}
			if byHostname {
				addr = cmp.Or(addrs[id].named, addr)
			}
			addr = wire.NodeAddr(addr, owner)
			if importers[addr] == nil {
				importers[addr] = new(slotSet)
			}
			importers[addr][slot] = true
		}
	}
	return importers, nil
}

// nodeAddress is a node's client port with its IP address, and with its hostname if it has one.
type nodeAddress struct{ numeric, named string }

// parseNodeAddress parses "ip:port@bus-port[,hostname[,name=value]...]" from CLUSTER NODES.
func parseNodeAddress(field string) (a nodeAddress) {
	parts := strings.Split(field, ",")
	a.numeric, _, _ = strings.Cut(parts[0], "@")
	if colon := strings.LastIndexByte(a.numeric, ':'); colon >= 0 && len(parts) > 1 && parts[1] != "" {
		a.named = parts[1] + a.numeric[colon:]
	}
	return a
}

// keyCounts returns the number of keys in each of a node's non-empty databases.
func (c *client) keyCounts(addr string) (map[int]int64, error) {
	v, err := c.must(addr, 0, "INFO", "keyspace")
	if errors.Is(err, ErrDenied) {
		return c.probeKeyCounts(addr)
	}
	if err != nil {
		return nil, err
	}
	if !strings.Contains(v.Text, "# Keyspace") {
		return nil, c.failure(addr, errors.New("INFO does not list the databases"))
	}
	counts := map[int]int64{}
	for name, stats := range wire.Fields(v.Text) {
		var db int
		var n int64
		if _, err := fmt.Sscanf(name+":"+stats, "db%d:keys=%d", &db, &n); err == nil {
			counts[db] = n
		} else if strings.HasPrefix(name, "db") {
			return nil, c.failure(addr, fmt.Errorf("INFO: unexpected line %s", quote(name+":"+stats)))
		}
	}
	return counts, nil
}

// probeKeyCounts is like keyCounts, but works for a user who may not run INFO.
func (c *client) probeKeyCounts(addr string) (map[int]int64, error) {
	cn, err := c.conn(addr, 0)
	if err != nil {
		return nil, err
	}
	databases, err := cn.DatabaseCount()
	if err != nil {
		return nil, c.failure(addr, err)
	}
	counts := map[int]int64{}
	for db := range databases {
		v, err := c.must(addr, db, "DBSIZE")
		if err != nil {
			return nil, err
		}
		if v.Int() > 0 {
			counts[db] = v.Int()
		}
	}
	return counts, nil
}
