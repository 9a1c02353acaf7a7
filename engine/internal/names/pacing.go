package names

import (
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/wake"
)

const (
	// Pebble compacts level 0 at compactionDepth sublevels. The build waits from buildDepth, so that
	// only the store's writes can reach hurryDepth, at which the work stops pausing.
	compactionDepth, buildDepth, hurryDepth = 4, 12, 16

	// recordCredit is about the time that a scan needs for a record on disk.
	recordCredit = 2 * time.Microsecond
	maxCredit    = time.Second
)

// pacing holds the reasons not to pause the build, the flushes and the compactions for clients.
type pacing struct {
	hurried     atomic.Bool  // set while Pebble is falling behind or closing
	creditUntil atomic.Int64 // see addCredit; in wake.Nanos
}

// addCredit suspends the pauses for about the time that a scan has wasted for lack of the index.
// Concurrent calls may lose some credit.
func (p *pacing) addCredit(records int) {
	now := wake.Nanos()
	until := max(p.creditUntil.Load(), now) + int64(records)*int64(recordCredit)
	p.creditUntil.Store(min(until, now+int64(maxCredit)))
}

func (p *pacing) hasCredit() bool { return wake.Nanos() < p.creditUntil.Load() }

// newPacer returns the function that a job calls between small units of work.
func (in *instance) newPacer() func() {
	pace := in.o.NewPacer()
	return func() {
		if !in.pacing.hurried.Load() && !in.pacing.hasCredit() {
			pace()
		}
	}
}

// buildWaits reports whether the build must let Pebble catch up, or a purge finish.
func (in *instance) buildWaits(m *pebble.Metrics) bool {
	behind := m.Flush.NumInProgress > 0 || m.Compact.NumInProgress > 0 && m.Levels[0].Sublevels >= buildDepth
	return behind || in.o.Source.Purging() && !in.pacing.hasCredit()
}
