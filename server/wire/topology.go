package wire

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

const slotCount = 16384

// Topology lists the primaries of a server or cluster.
type Topology struct {
	Cluster bool
	Shards  []Shard // ordered by their first slot; a standalone server is one shard with all slots
}

// Shard is a primary with its slots.
type Shard struct {
	Primary  string
	ID       string   // the primary's node ID, in a cluster
	Replicas []string // known in a cluster only
	Ranges   [][2]int // first and last slot, ascending
}

// Has reports whether the shard owns a slot.
func (s *Shard) Has(slot int) bool {
	_, found := slices.BinarySearchFunc(s.Ranges, slot, func(r [2]int, slot int) int {
		return cmp.Compare(min(max(slot, r[0]), r[1]), slot)
	})
	return found
}

// Covered returns an error unless every slot has an owner.
func (t *Topology) Covered() error {
	assigned := 0
	for _, s := range t.Shards {
		for _, r := range s.Ranges {
			assigned += r[1] - r[0] + 1
		}
	}
	if assigned < slotCount {
		return fmt.Errorf("the cluster is down: %d of its %d slots are not assigned to a node", slotCount-assigned, slotCount)
	}
	return nil
}

// Topology asks the node, which was dialed at addr, for the primaries. It returns an error rather
// than treat a cluster node as a standalone server because CLUSTER SLOTS is denied.
func (c *Conn) Topology(addr string) (Topology, error) {
	v, err := c.Must("CLUSTER", "SLOTS")
	switch {
	case err == nil:
		return parseSlots(v, addr)
	case !v.IsError() || IsReply(err, "NOAUTH"):
		return Topology{}, err
	case !strings.Contains(v.Text, "cluster support disabled") || strings.HasPrefix(v.Text, "NOPERM"):
		switch mode := c.mode(); mode {
		case "standalone":
		case "cluster":
			return Topology{}, fmt.Errorf("%s is a cluster node, and its shards cannot be listed (the user needs +cluster|slots): %w", addr, err)
		case "":
			return Topology{}, fmt.Errorf("cannot determine whether %s is a cluster node: %w", addr, err)
		default:
			return Topology{}, fmt.Errorf("%s runs in %s mode and has no data: use the address of the primary", addr, mode)
		}
	}
	return Topology{Shards: []Shard{{Primary: addr, Ranges: [][2]int{{0, slotCount - 1}}}}}, nil
}

// mode returns "standalone", "cluster" or "sentinel", or "" if the server does not report it. ACLs
// cannot deny HELLO; INFO is for servers before Redis 6.
func (c *Conn) mode() string {
	if v, err := c.Must("HELLO", "2"); err == nil && v.Field("mode").Text != "" {
		return v.Field("mode").Text
	}
	info, _ := c.Info("server")
	return cmp.Or(info["redis_mode"], info["server_mode"])
}

func parseSlots(v Value, dialedAddr string) (Topology, error) {
	dialedHost, _, _ := net.SplitHostPort(dialedAddr)
	nodeAddr := func(node Value) string { // an empty host means the node that was queried
		return net.JoinHostPort(cmp.Or(node.Elems[0].Text, dialedHost), node.Elems[1].Text)
	}
	for _, entry := range v.Elems {
		if len(entry.Elems) < 3 || entry.Elems[0].Int() < 0 || entry.Elems[1].Int() >= slotCount ||
			slices.ContainsFunc(entry.Elems[2:], func(node Value) bool { return len(node.Elems) < 2 }) {
			return Topology{}, errors.New("CLUSTER SLOTS: unexpected reply")
		}
	}
	slices.SortFunc(v.Elems, func(a, b Value) int { return cmp.Compare(a.Elems[0].Int(), b.Elems[0].Int()) })
	t := Topology{Cluster: true}
	for _, entry := range v.Elems {
		primary := nodeAddr(entry.Elems[2])
		i := slices.IndexFunc(t.Shards, func(s Shard) bool { return s.Primary == primary })
		if i < 0 {
			i = len(t.Shards)
			t.Shards = append(t.Shards, Shard{Primary: primary})
			if node := entry.Elems[2].Elems; len(node) > 2 {
				t.Shards[i].ID = node[2].Text
			}
			for _, node := range entry.Elems[3:] {
				t.Shards[i].Replicas = append(t.Shards[i].Replicas, nodeAddr(node))
			}
		}
		s, first, last := &t.Shards[i], int(entry.Elems[0].Int()), int(entry.Elems[1].Int())
		if n := len(s.Ranges); n > 0 && s.Ranges[n-1][1]+1 == first {
			s.Ranges[n-1][1] = last
		} else {
			s.Ranges = append(s.Ranges, [2]int{first, last})
		}
	}
	return t, nil
}

// Databases returns the node's databases that may have keys, in ascending order. If INFO is denied,
// it returns all that exist, and leaves database 0 selected.
func (c *Conn) Databases() ([]int, error) {
	var dbs []int
	info, err := c.Info("keyspace")
	if IsReply(err, "") {
		n, err := c.DatabaseCount()
		for db := range n {
			dbs = append(dbs, db)
		}
		return dbs, err
	}
	for name := range info {
		if db, err := strconv.Atoi(strings.TrimPrefix(name, "db")); err == nil {
			dbs = append(dbs, db)
		}
	}
	slices.Sort(dbs)
	return dbs, err
}

// DatabaseCount returns how many databases the node has. It probes with SELECT, which ACLs deny
// less often than CONFIG GET, and leaves database 0 selected.
func (c *Conn) DatabaseCount() (int, error) {
	const limit = 1 << 20 // some proxies accept any index
	exists, absent := 0, limit
	for absent-exists > 1 {
		db := min(2*exists+1, (exists+absent)/2)
		v, err := c.Must("SELECT", strconv.Itoa(db))
		switch {
		case err == nil:
			exists = db
		case strings.Contains(v.Text, "out of range") || strings.Contains(v.Text, "cluster mode") || strings.Contains(v.Text, "invalid DB index"):
			absent = db
		default:
			return 0, fmt.Errorf("cannot list the databases: %w", err)
		}
	}
	if absent == limit {
		return 0, fmt.Errorf("cannot list the databases: %s accepts any index for SELECT", c.RemoteAddr())
	}
	if exists == 0 {
		return 1, nil
	}
	_, err := c.Must("SELECT", "0")
	return absent, err
}
