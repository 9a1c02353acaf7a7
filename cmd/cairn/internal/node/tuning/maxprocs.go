package tuning

import (
	"os"
	"runtime"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/config"
)

const (
	// readersPerCore is the number of additional goroutines per core that can block on disk reads
	// without stalling others.
	readersPerCore = 3

	procsInterval = 100 * time.Millisecond
	// procsIdleInterval replaces procsInterval while no read is waiting.
	procsIdleInterval = 2 * time.Second
	// readWaitThreshold is the total disk wait per interval above which a higher GOMAXPROCS pays
	// off.
	readWaitThreshold = procsInterval / 2
	// procsHoldTime is how long GOMAXPROCS stays raised after reads have become fast.
	procsHoldTime = 3 * time.Second
)

// StartProcsTuner raises GOMAXPROCS above the number of cores while reads wait for the disk, until
// done is called. A disk read holds its P until the runtime notices that the system call is slow,
// so with two Ps, two concurrent reads stall everything. While no read waits, extra Ps only let the
// garbage collector and compactions take cores from the threads that serve clients. The GOMAXPROCS
// environment variable takes precedence.
func StartProcsTuner(conf *config.Config, store func() *engine.Store) (done func()) {
	if os.Getenv("GOMAXPROCS") != "" {
		return func() {}
	}
	cores := runtime.GOMAXPROCS(0)
	p := procsTuner{base: cores, raised: cores + min(conf.WorkerThreads(), readersPerCore*cores), current: cores}
	stop := make(chan struct{})
	go func() {
		for {
			was := p.current
			if store().ExceedsCache() {
				p.reserveFor(conf.ColdIOThreads())
			}
			if p.update(time.Now(), store().ReadWait()) != was {
				runtime.GOMAXPROCS(p.current)
			}
			var waited <-chan struct{}
			pause := procsInterval
			// Nothing can change until reads wait, in this store or in one that replaces it.
			if p.current == p.base {
				waited, pause = store().DiskWaits(), procsIdleInterval
			}
			select {
			case <-stop:
				return
			case <-waited:
				select {
				case <-stop:
					return
				case <-time.After(procsInterval):
				}
			case <-time.After(pause):
			}
		}
	}()
	return func() { close(stop) }
}

// procsTuner chooses the value of GOMAXPROCS.
type procsTuner struct {
	base, raised int // the values without and with waiting reads
	current      int
	waited       time.Duration // total read wait at the last update
	slowAt       time.Time     // when reads were last seen waiting
}

// reserveFor keeps one P free of event loops. A loop that sleeps in epoll_wait holds its P until
// the runtime's monitor retakes it, which can take 10 ms. Idle connections stay on their loops, so
// the reservation is permanent.
func (p *procsTuner) reserveFor(loops int) {
	if loops > 1 {
		p.base = max(p.base, loops+1)
		p.raised = max(p.raised, p.base)
	}
}

// update returns the new GOMAXPROCS, given the total read wait since the store was opened.
func (p *procsTuner) update(now time.Time, waited time.Duration) int {
	if waited-p.waited >= readWaitThreshold {
		p.slowAt = now
	}
	p.waited = waited
	p.current = p.base
	if now.Sub(p.slowAt) < procsHoldTime {
		p.current = p.raised
	}
	return p.current
}
