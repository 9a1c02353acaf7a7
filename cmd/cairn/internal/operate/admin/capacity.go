package admin

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
)

// This file predicts whether a node evicts keys or rejects writes after a change of its data or its
// limits. The predictions are estimates: they assume that all keys of a node compress equally well,
// and that keys with a TTL have the average size.

// footprint is the size of a set of keys, in bytes.
type footprint struct {
	data     int64 // as maxdisk counts it
	volatile int64 // the part of data that has a TTL
	disk     int64
}

func (f footprint) plus(g footprint) footprint {
	return footprint{f.data + g.data, f.volatile + g.volatile, f.disk + g.disk}
}

func (f footprint) times(x float64) footprint {
	return footprint{int64(float64(f.data) * x), int64(float64(f.volatile) * x), int64(float64(f.disk) * x)}
}

// Capacity is the size of a node's data, and its limits.
type Capacity struct {
	addr   string
	used   footprint
	limit  int64 // maxdisk; 0 if there is none
	policy string
	// The size of the volume (0 if it is unknown), its free space, and free-space-reserve.
	total, free, reserve int64
	corrupt              bool
	advice               string // if it is corrupt
}

// Capacity queries a node's capacity.
func (a *Client) Capacity(ctx context.Context, addr string) (Capacity, error) {
	info, err := a.Call(ctx, addr, "INFO", "engine", "memory", "keyspace")
	if err != nil {
		return Capacity{}, fmt.Errorf("failed to read the capacity of %s: %w", addr, err)
	}
	return parseCapacity(addr, info.Text), nil
}

func parseCapacity(addr, info string) Capacity {
	n := NodeState{fields: map[string]string{}}
	n.add(info)
	size := func(field string) int64 { return max(0, n.number(field)) }
	c := Capacity{
		addr: addr, limit: size("maxdisk"), policy: cmp.Or(n.fields["maxmemory_policy"], noEviction), corrupt: n.ReportsCorruption(),
		total: size("engine_disk_total"), free: size("engine_disk_available"), reserve: size("engine_disk_reserve"), advice: n.CorruptionAdvice(),
	}
	retained := size("log_retained_bytes") // released on demand
	c.free += retained
	if d := n.Disk(); d != nil {
		c.used.disk = d.Data + max(d.Log-retained, 0) // recent writes are only in the log
	}
	c.used.data = size("maxdisk_used")
	c.used.disk = min(c.used.disk, c.used.data) // the rest is garbage
	var keys, expires int64
	for line := range strings.Lines(info) {
		var db, k, e int64
		if _, err := fmt.Sscanf(line, "db%d:keys=%d,expires=%d", &db, &k, &e); err == nil {
			keys, expires = keys+k, expires+e
		}
	}
	c.used.volatile = c.used.times(float64(expires) / float64(max(keys, 1))).data
	return c
}

const noEviction = "noeviction"

// evictable returns the bytes of f that the node's policy may evict.
func (c Capacity) evictable(f footprint) int64 {
	switch {
	case c.limit == 0 || c.policy == noEviction:
		return 0
	case strings.HasPrefix(c.policy, "volatile-"):
		return f.volatile
	}
	return f.data
}

// atLimit returns the bytes that the node evicts as a primary that holds f, and whether it then
// rejects writes. Eviction starts at 95% of the limit.
func (c Capacity) atLimit(f footprint) (evicted int64, full bool) {
	evicted = min(max(f.data-(c.limit-c.limit/20), 0), c.evictable(f))
	return evicted, c.limit > 0 && f.data-evicted > c.limit
}

// Shortage describes the consequence of a lack of capacity.
type Shortage struct {
	Text string
	// Severe means that writes would stop, or that keys would be evicted that are not part of a
	// cache now.
	Severe bool
}

// limitShortage checks maxdisk for a node that is to hold f. protected is the part of the node's
// evictable data that cannot be evicted where it is now.
func (c Capacity) limitShortage(f footprint, protected int64, replica bool) []Shortage {
	evicted, full := c.atLimit(f)
	var effects []string
	if evicted > 0 {
		effects = append(effects, fmt.Sprintf("evict about %s of keys (%.0f%%)", human.Bytes(evicted), 100*float64(evicted)/float64(f.data)))
	}
	if full {
		effects = append(effects, "reject writes")
	}
	if len(effects) == 0 {
		return nil
	}
	text := fmt.Sprintf("%s would %s", c.addr, strings.Join(effects, " and "))
	if replica {
		text += " once it is promoted"
	}
	text += fmt.Sprintf(": about %s of data, with maxdisk %s and maxmemory-policy %s", human.Bytes(f.data), human.Bytes(c.limit), c.policy)
	return []Shortage{{text, full || protected > 0}}
}

// diskShortage checks the free space of a node that is to write the given number of bytes. The log
// and compactions can temporarily need as much again.
func (c Capacity) diskShortage(bytes int64) []Shortage {
	usable := c.free - c.reserve
	if c.total == 0 || 2*bytes <= usable {
		return nil
	}
	verb := "may"
	if bytes > usable {
		verb = "would"
	}
	return []Shortage{{fmt.Sprintf("%s %s run out of disk space and reject writes: it receives about %s, and has %s free with free-space-reserve %s",
		c.addr, verb, human.Bytes(bytes), human.Bytes(c.free), human.Bytes(c.reserve)), bytes > usable}}
}

// CheckPromotion returns the shortages that the node would have in place of primary. It omits those
// that the primary has too, so that the nodes of a full shard can be replaced.
func (c Capacity) CheckPromotion(primary Capacity) []Shortage {
	f := primary.used
	evicted, full := c.atLimit(f)
	if evictedNow, fullNow := primary.atLimit(f); evicted <= evictedNow && (fullNow || !full) {
		return nil
	}
	return c.limitShortage(f, c.evictable(f)-primary.evictable(f), true)
}

// CheckReplica returns the shortages that an empty node would have as a replica of primary.
func (c Capacity) CheckReplica(primary Capacity) []Shortage {
	return append(c.CheckPromotion(primary), c.diskShortage(primary.used.disk)...)
}
