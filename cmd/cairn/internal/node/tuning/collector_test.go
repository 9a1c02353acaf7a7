package tuning

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"testing"
	"time"
)

func TestGCTunerConverges(t *testing.T) {
	const liveMB, collection = 100, 10 * time.Millisecond
	tuner := gcTuner{cores: 2, percent: gcPercent, at: time.Now()}
	for _, c := range []struct {
		allocatedMB    int // per second
		needsPageCache bool
		least, most    int
	}{
		{10, true, minGCPercent, minGCPercent},
		{400, true, 95, 105}, // four collections a second
		{5000, true, gcPercent, gcPercent},
		{400, true, 95, 105},
		{10, false, gcPercent, gcPercent},
	} {
		for range 8 {
			period := time.Duration(liveMB*tuner.percent) * time.Second / time.Duration(100*c.allocatedMB)
			tuner.update(tuner.at.Add(period), tuner.spent+collection, c.needsPageCache)
		}
		if tuner.percent < c.least || tuner.percent > c.most {
			t.Errorf("%+v: got %d percent", c, tuner.percent)
		}
	}
}

func TestGCTunerFollowsCollections(t *testing.T) {
	t.Setenv("GOGC", "")
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent))
	var needed atomic.Bool
	defer StartGCTuner(needed.Load)()
	percent := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	for _, want := range []bool{true, false} {
		needed.Store(want)
		// With ever longer pauses, the collections eventually count as cheap on any machine.
		for pause := time.Millisecond; ; pause *= 2 {
			runtime.GC()
			time.Sleep(pause)
			if metrics.Read(percent); percent[0].Value.Uint64() < gcPercent == want {
				break
			}
			if pause > time.Minute {
				t.Fatalf("page cache needed: %v; got %d percent", want, percent[0].Value.Uint64())
			}
		}
	}
}
