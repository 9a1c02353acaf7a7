package idle

import (
	"sync/atomic"
	"testing"
	"time"
)

func TestPollerWakesEarly(t *testing.T) {
	t.Parallel()
	stop, early := make(chan struct{}), make(chan struct{}, 1)
	defer time.AfterFunc(30*time.Second, func() { close(stop) }).Stop()
	var w Waiters
	w.Init(new(atomic.Uint64), stop)
	p := w.Poller(time.Hour)
	p.Early = early
	early <- struct{}{}
	if !p.Wait(true, time.Hour) {
		t.Error("the poller has ignored the signal")
	}
}
