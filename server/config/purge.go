package config

import (
	"time"

	"github.com/cairndb/cairn/internal/timescale"
)

// purgeDirectives configure the erasure of deleted data.
var purgeDirectives = []*Directive{
	number("purge-interval", "28", 0, 365*10, Hot|CairnOnly).
		doc(topicStorage, "Days between automatic [purges](../guides/erasure.md). 0 disables them"),
}

var purgeInterval = intOf("purge-interval")

// PurgeInterval returns the time between automatic purges, or 0 if there are none.
func (c *Config) PurgeInterval() time.Duration {
	return scaled(purgeInterval.of(c), timescale.Period(24*time.Hour))
}
