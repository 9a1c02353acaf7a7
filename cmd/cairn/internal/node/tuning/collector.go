package tuning

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

const (
	// gcPercent lets a small heap grow between collections. For a large heap, the memory limit takes
	// over.
	gcPercent = 200
	// While the page cache needs memory, collections become more frequent until they take gcShare of
	// the cores, or the garbage is down to minGCPercent of the live heap.
	gcShare      = 0.02
	minGCPercent = 25
)

// SetGCPercent makes collections of a small heap less frequent. The GOGC environment variable takes
// precedence.
func SetGCPercent() { setGCPercent(gcPercent) }

func setGCPercent(percent int) {
	heapLimitMu.Lock()
	defer heapLimitMu.Unlock()
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(percent)
	}
}

// StartGCTuner keeps garbage from displacing the page cache whenever needsPageCache is true, until
// done is called. It must precede StartProcsTuner, which hides the number of cores.
func StartGCTuner(needsPageCache func() bool) (done func()) {
	t := gcTuner{cores: runtime.GOMAXPROCS(0), percent: gcPercent, at: time.Now(), spent: collectorTime()}
	stop, collected := make(chan struct{}), make(chan struct{}, 1)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			afterCollection(func() { collected <- struct{}{} })
			select {
			case <-stop:
				return
			case <-collected:
			}
			if was := t.percent; t.update(time.Now(), collectorTime(), needsPageCache()) != was {
				setGCPercent(t.percent)
			}
		}
	})
	return func() { close(stop); wg.Wait() }
}

// afterCollection calls fn after the next garbage collection. fn must not block.
func afterCollection(fn func()) {
	runtime.AddCleanup(new([64]byte), func(fn func()) { fn() }, fn)
}

// collectorTime returns the CPU time of all completed collections.
func collectorTime() time.Duration {
	total := []metrics.Sample{{Name: "/cpu/classes/gc/total:cpu-seconds"}}
	metrics.Read(total)
	return time.Duration(total[0].Value.Float64() * float64(time.Second))
}

// gcTuner chooses the value of GOGC.
type gcTuner struct {
	cores, percent int
	at             time.Time     // of the last update
	spent          time.Duration // collectorTime at the last update
}

// update returns the new percentage.
func (t *gcTuner) update(now time.Time, spent time.Duration, needsPageCache bool) int {
	allowed := gcShare * float64(t.cores) * float64(max(now.Sub(t.at), 1))
	// The cost is inversely proportional to the percentage. The root damps the noise of one sample.
	wanted := float64(t.percent) * math.Sqrt(float64(max(spent-t.spent, 0))/allowed)
	t.at, t.spent, t.percent = now, spent, gcPercent
	if needsPageCache {
		t.percent = int(min(max(wanted, minGCPercent), gcPercent))
	}
	return t.percent
}
