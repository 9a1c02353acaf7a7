package log

import (
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/bubble"
)

// meanLatency returns the time that a synced write takes if each client pauses between its writes.
func meanLatency(t *testing.T, syncTime time.Duration, clients int, pause func(client int) time.Duration) (mean time.Duration) {
	const writes = 200
	bubble.Test(t, func(t *testing.T) {
		fs := &slowFS{FS: newMem(t)}
		l := openTest(t, fs, Options{Policy: Always, SyncInterval: time.Hour, SegmentSize: 1 << 20})
		fs.hold.Store(new(func() { time.Sleep(syncTime) }))
		waited := make([]time.Duration, clients)
		var wg sync.WaitGroup
		for i := range clients {
			wg.Go(func() {
				for range writes {
					time.Sleep(pause(i))
					start := time.Now()
					end, err := l.Append(KindBatch, nil, []byte("write"))
					if err == nil {
						err = l.WaitStable(t.Context(), end)
					}
					if waited[i] += time.Since(start); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		wg.Wait()
		for _, d := range waited {
			mean += d / time.Duration(clients*writes)
		}
	})
	return mean
}

// The test runs in virtual time, in which only syncs and pauses take any.
func TestClientsShareEachSlowSync(t *testing.T) {
	t.Parallel()
	const syncTime = maxInlineSync * 5 / 4
	soon := func(client int) time.Duration { return time.Duration(1+client) * 20 * time.Microsecond }
	for name, c := range map[string]struct {
		clients int
		pause   func(int) time.Duration
		want    time.Duration
	}{
		"lone client":       {1, soon, syncTime},
		"returning clients": {8, soon, syncTime * 5 / 4},
		// Without gathering, a write waits for half of the running sync on average, and for its own.
		"slow clients": {8, func(client int) time.Duration { return time.Duration(7+client) * 1100 * time.Microsecond }, syncTime * 8 / 5},
	} {
		if got := meanLatency(t, syncTime, c.clients, c.pause); got > c.want {
			t.Errorf("%s: a write takes %v, want at most %v", name, got, c.want)
		}
	}
}
