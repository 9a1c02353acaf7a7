// Package bubble runs tests in the virtual time of testing/synctest.
//
// Under the race detector, all timers of a bubble share one detector context. If two threads fire
// timers at once, they corrupt it and the process crashes (https://go.dev/issue/78156). Test
// therefore limits the process to one processor while a bubble runs. Races are still reported,
// because the detector finds them by missing synchronization, not by simultaneous execution.
package bubble

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// Test is synctest.Test, made safe for the race detector.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if raceDetector {
		enter()
		defer leave()
	}
	defer func() {
		if t.Failed() {
			t.Log("the test ran in virtual time") // tools/testrun does not retry after this message
		}
	}()
	synctest.Test(t, f) //nolint:forbidigo // this is the only caller
}

var running struct {
	sync.Mutex
	bubbles int
	procs   int // GOMAXPROCS before the first bubble started
}

func enter() {
	running.Lock()
	defer running.Unlock()
	if running.bubbles++; running.bubbles == 1 {
		running.procs = runtime.GOMAXPROCS(1)
	}
}

func leave() {
	running.Lock()
	defer running.Unlock()
	if running.bubbles--; running.bubbles == 0 {
		runtime.GOMAXPROCS(running.procs)
	}
}
