package proxy

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/bubble"
)

func TestMemoryWaits(t *testing.T) {
	const limit = 64 << 20
	bubble.Test(t, func(t *testing.T) {
		b := &budget{limit: limit, turn: make(chan struct{}, 1), evict: func() bool { return false }}
		open := func() *account { return &account{usage: &usage{budget: b, ctx: t.Context()}} }
		release := func(a *account) {
			a.resize(0)
			a.endTurn()
		}

		upload, value, began := open(), open(), time.Now()
		if !upload.await(limit/2) || !value.await(200<<10) || time.Since(began) > 0 {
			t.Error("a moderate value has waited for a slow upload")
		}
		release(upload)
		release(value)

		// Connections leave less than these requests need even while they are small.
		b.take(limit/4*3, limit)
		var failed atomic.Int32
		var wg sync.WaitGroup
		for range 200 {
			wg.Go(func() {
				a := open()
				defer release(a)
				for range 30 {
					if time.Sleep(time.Microsecond); !a.reserve(10 << 10) {
						failed.Add(1)
						return
					}
				}
			})
		}
		if wg.Wait(); failed.Load() > 0 {
			t.Errorf("%d requests have failed", failed.Load())
		}
	})
}
