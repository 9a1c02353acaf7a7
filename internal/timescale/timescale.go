// Package timescale lets the endurance run shorten the maintenance periods that last hours or days.
//
// The scale is set at link time, so the run tests the same compiled code as a release, and no
// directive or environment variable can make a release prune its backups early.
package timescale

import (
	"strconv"
	"time"
)

// speedup is empty unless bench/endurance sets it with the linker's -X flag.
var speedup string

// Period returns the real duration of a maintenance period, which in a release is d.
func Period(d time.Duration) time.Duration {
	if speedup == "" {
		return d
	}
	n, err := strconv.Atoi(speedup)
	if err != nil || n < 1 {
		panic("timescale: invalid speedup " + speedup)
	}
	return d / time.Duration(n)
}
