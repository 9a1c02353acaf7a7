package config

import (
	"strconv"
	"time"
)

// Usage holds the measurements from which defaults are derived. Sizes are in bytes, and 0 if they
// are unknown.
type Usage struct {
	Disk, Free int64 // the volume of the data directory
	Data       int64 // the files of the store and the search indexes
	Keys       int64
}

// derived makes the default of a size grow with the disk or the data.
func (d *Directive) derived(perUsage func(u Usage, current int64) int64) *Directive {
	d.Flags |= Automatic
	d.perUsage = perUsage
	return d
}

func heldLogFor(u Usage, _ int64) int64 { return u.Disk / 4 }

// reserveFor raises the reserve only while plenty of space is free, so that raising it never stops
// writes. It does not lower the reserve as the disk fills.
func reserveFor(u Usage, current int64) int64 {
	return min(u.Disk/512, 16<<30, max(current, u.Free/8))
}

// backupBandwidthFor lets a complete snapshot take four to eight hours.
func backupBandwidthFor(u Usage, _ int64) int64 { return u.Data / (4 * 3600) }

// scrubBandwidthFor lets a scrub take two to four days. The comparison with replicas counts at
// least 1 KiB per key.
func scrubBandwidthFor(u Usage, _ int64) int64 { return (u.Data + u.Keys<<10) / (48 * 3600) }

// Derive adapts the sizes that have not been set explicitly, and notifies watchers as Set does. A
// default only doubles or halves, so it changes rarely, and similar nodes have the same value.
func (c *Config) Derive(u Usage) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var changes []change
	for _, d := range all {
		if d.perUsage == nil || !c.value(d).automatic {
			continue
		}
		minimum, _ := parseSize(d.Default)
		n, current := int64(minimum), c.value(d).num
		for limit := d.perUsage(u, current); n <= limit/2; {
			n *= 2
		}
		if n != current {
			changes = append(changes, change{d.Name, d, &value{text: strconv.FormatInt(n, 10), num: n, automatic: true}})
		}
	}
	return c.apply(changes)
}

// LogRetention returns how long the log is kept. The default applies only if the node replicates,
// and is 0 with maxdisk, which promises a bound on disk usage.
func (c *Config) LogRetention() (period time.Duration, ifReplicated bool) {
	v := c.value(byName["log-retention"])
	if v.automatic && maxDisk.of(c) != 0 {
		return 0, true
	}
	return seconds(v.num), v.automatic
}
