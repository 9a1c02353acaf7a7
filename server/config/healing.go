package config

import (
	"time"

	"github.com/cairndb/cairn/internal/timescale"
)

// healingDirectives configure the detection and repair of disk faults.
var healingDirectives = []*Directive{
	number("scrub-interval", "168", 0, 24*365*10, Hot|CairnOnly).
		doc(topicStorage, "Hours between [scrubs](../guides/corruption.md). 0 disables scheduled scrubs"),
	memory("scrub-max-bandwidth", "16mb", 0, maxLong, Hot|CairnOnly).derived(scrubBandwidthFor).
		doc(topicStorage, "Bytes per second that a scrub reads. 0 means unlimited"),
	boolean("auto-repair", "yes", Hot|CairnOnly).
		doc(topicStorage, "Whether a cluster node with a disk fault hands over and repairs itself"),
	number("disk-stall-timeout", "30", 0, 24*3600, Hot|CairnOnly).
		doc(topicStorage, "Seconds after which a write or sync counts as hung. 0 disables the limit"),
}

var (
	scrubInterval     = intOf("scrub-interval")
	scrubMaxBandwidth = intOf("scrub-max-bandwidth")
	autoRepair        = boolOf("auto-repair")
	diskStallTimeout  = intOf("disk-stall-timeout")
)

// ScrubInterval returns the time between scrubs, or 0 if none are scheduled.
func (c *Config) ScrubInterval() time.Duration {
	return scaled(scrubInterval.of(c), timescale.Period(time.Hour))
}

// ScrubMaxBandwidth returns the bytes per second that a scrub may read, or 0 for no limit.
func (c *Config) ScrubMaxBandwidth() int64 { return scrubMaxBandwidth.of(c) }

// AutoRepair reports whether a cluster node acts on its disk faults without an operator.
func (c *Config) AutoRepair() bool { return autoRepair.of(c) }

// DiskStallTimeout returns how long a disk operation may take before the disk counts as hung, or 0
// for no limit.
func (c *Config) DiskStallTimeout() time.Duration { return seconds(diskStallTimeout.of(c)) }
