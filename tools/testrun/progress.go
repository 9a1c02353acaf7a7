package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const progressInterval = 20 * time.Second

// showProgress prints the state of the run at intervals, because the slowest packages and a first
// build print nothing for minutes.
func (r *results) showProgress() (stop func()) {
	done, ticks := make(chan struct{}), time.Tick(progressInterval)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-ticks:
				r.printProgress()
			}
		}
	})
	return func() {
		close(done)
		wg.Wait()
	}
}

func (r *results) printProgress() {
	r.mu.Lock()
	defer r.mu.Unlock()
	activity := "building"
	if names := slices.Sorted(maps.Keys(r.running)); len(names) > 0 {
		activity = "running " + strings.ReplaceAll(strings.Join(names, ", "), module, "")
	}
	// A failure's output waits for the end of its package, which can take an hour in a soak run.
	for _, pkg := range slices.Sorted(maps.Keys(r.running)) {
		for _, f := range r.running[pkg].failures {
			activity += "; " + f.test + " has failed"
		}
	}
	fmt.Fprintf(r.out, "... \t%v: %d of %d packages done; %s\n", time.Since(r.began).Round(time.Second), r.finished, r.packages, activity)
}
