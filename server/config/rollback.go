package config

import "time"

var (
	rollbackMaxSize = intOf("rollback-max-size")
	rollbackMaxAge  = intOf("rollback-max-age")
)

// RollbackLimits returns the maximum total size of the rollback files in bytes, and their maximum
// age. A size of math.MaxInt64 and an age of 0 are unlimited.
func (c *Config) RollbackLimits() (maxBytes int64, maxAge time.Duration) {
	return rollbackMaxSize.of(c), seconds(rollbackMaxAge.of(c))
}
