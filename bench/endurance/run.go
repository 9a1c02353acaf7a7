package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/bench/internal/applications"
	"github.com/cairndb/cairn/bench/internal/harness"
)

const (
	// diskNeeded covers the volumes, the backup and the restored copy, at scale 1.
	diskNeeded = 20e9
	// dataPerMemory is the minimum ratio of a node's uncompressed data to its memory.
	dataPerMemory = 5
)

// run holds the state of an endurance run.
type run struct {
	*cluster
	mix     *applications.Mix
	start   time.Time
	samples []sample
	// operated counts the routine operations that have succeeded.
	operated int

	mu       sync.Mutex
	failures []error
}

// fail records an error, unless it is nil or known. The run continues, because it is too long to
// repeat for each finding.
func (r *run) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil && !slices.ContainsFunc(r.failures, func(known error) bool { return known.Error() == err.Error() }) {
		log.Printf("FAILED: %v", err)
		r.failures = append(r.failures, err)
	}
}

func execute(ctx context.Context, o options) (err error) {
	if runtime.GOOS != "linux" || os.Getuid() != 0 {
		return errors.New("volumes and memory limits need root on Linux")
	}
	if o.dir, err = filepath.Abs(o.dir); err != nil {
		return err
	}
	// The directory must be new, because the cleanup deletes files in it.
	if err := cmp.Or(os.MkdirAll(filepath.Dir(o.dir), 0o755), os.Mkdir(o.dir, 0o755)); err != nil {
		return err
	}
	if err := harness.CheckFreeSpace(o.dir, int64(diskNeeded*o.scale)); err != nil {
		return err
	}
	report, err := os.Create(filepath.Join(o.dir, "report.txt"))
	if err != nil {
		return err
	}
	log.SetOutput(io.MultiWriter(report, os.Stdout))
	log.Printf("saving the report, samples, logs and profiles in %s", o.dir)
	if _, err := judgedCycles(o.duration, o.cycle()); err != nil {
		log.Printf("warning: %v", err)
	}
	r := &run{cluster: &cluster{options: o}}
	defer func() { err = errors.Join(err, r.close()) }()
	for _, step := range []func(context.Context) error{r.build, r.create, r.load, r.endure, r.verifyData} {
		if err := cmp.Or(step(ctx), ctx.Err()); err != nil {
			r.fail(cmp.Or(context.Cause(ctx), err))
			break
		}
	}
	return errors.Join(r.failures...)
}

// load stores the data. Snapshots and scrubs pause meanwhile, because they would only slow it down.
func (r *run) load(ctx context.Context) error {
	log.Print("loading the data")
	r.mix = &applications.Mix{Addr: r.proxy.Addr(), Scale: r.scale, Speed: r.speed}
	if err := r.setIntervals("8760", "0"); err != nil {
		return err
	}
	if err := r.mix.Load(ctx); err != nil {
		return err
	}
	for _, n := range r.nodes[:shards] {
		m, err := n.scrape(ctx)
		if err != nil {
			return err
		}
		ratio := m[dataBytes] / nodeMemory
		log.Printf("%s holds %.1f times its memory", n.name, ratio)
		if r.scale == 1 && ratio < dataPerMemory {
			r.fail(fmt.Errorf("%s holds too little data", n.name))
		}
	}
	return r.setIntervals(snapshotHours, scrubHours)
}

// endure runs the workloads and the routine operations, and judges the samples.
func (r *run) endure(parent context.Context) error {
	log.Printf("running %.0f operations/s for %v; a day lasts %v", r.mix.Rate(), r.duration, r.day)
	r.start = time.Now()
	group, ctx := errgroup.WithContext(parent)
	traffic, stopTraffic := context.WithCancel(ctx)
	defer stopTraffic()
	group.Go(func() error {
		r.mix.Run(ctx, traffic, func(err error) {
			if ctx.Err() == nil {
				r.fail(err)
			}
		})
		return nil
	})
	group.Go(func() error { return r.operate(ctx) })
	group.Go(func() error {
		defer stopTraffic()
		return r.record(ctx)
	})
	if err := group.Wait(); err != nil {
		return err
	}
	r.fail(r.restarted().checkFaults(parent))
	r.fail(checkTasks(log.Writer(), r.tasks()))
	r.fail(judge(log.Writer(), r.samples, r.cycle(), r.mix.Rate()))
	return nil
}
