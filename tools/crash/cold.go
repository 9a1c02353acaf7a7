package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/tools/coldreads"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	// coldInterval slows the workers down, so that their keys are evicted between uses.
	coldInterval = 20 * time.Millisecond
	// flushEvery is the number of kills between two FLUSHALLs.
	flushEvery = 5
)

// coldRun adds the workload of package coldreads to a campaign. A nil coldRun does nothing.
type coldRun struct {
	node       *testnode.Node
	rng        *rand.Rand
	args       []string // directives that override the random ones
	directives []string // of the current process
	workload   *coldreads.Workload
	meter      coldreads.Meter
}

func newColdRun(n *testnode.Node, seed uint64, args []string) *coldRun {
	// A separate database keeps the workload out of the workers' DBSIZE.
	o := coldreads.Options{Seed: seed, Actors: 4, Interval: time.Millisecond, Database: 1, Address: func(string) string { return n.Addr() }}
	return &coldRun{node: n, rng: rand.New(rand.NewPCG(seed, 2)), args: args, workload: coldreads.New(o)}
}

// configure chooses the directives for the node's next start.
func (c *coldRun) configure() {
	if c != nil {
		c.directives = append(coldreads.Directives(c.rng), c.args...)
		c.node.SetArgs(c.directives...)
	}
}

// prepare runs before the writes that precede the given kill. It periodically flushes all data
// while reads are running, and reloads the records.
func (c *coldRun) prepare(kill int, workers []*worker) error {
	if c == nil || kill%flushEvery != 1 {
		return nil
	}
	err := c.workload.Flush(func() error {
		v, err := c.node.Do("FLUSHALL")
		return errors.Join(err, v.Err())
	})
	for _, w := range workers {
		clear(w.model)
	}
	if err == nil {
		err = c.workload.Load(context.Background())
	}
	return c.annotate(err)
}

// start runs the workload until stop is called. stop returns any violation that the workload found.
func (c *coldRun) start() (stop func() error) {
	if c == nil {
		return func() error { return nil }
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	var err error
	wg.Go(func() { err = c.workload.Run(ctx) })
	wg.Go(func() { c.meter.Watch(ctx, 30*time.Millisecond, func() []string { return []string{c.node.Addr()} }) })
	return func() error {
		cancel()
		wg.Wait()
		c.workload.Close()
		return c.annotate(err)
	}
}

func (c *coldRun) verify() error {
	if c == nil {
		return nil
	}
	defer c.meter.Sample(c.node.Addr())
	return c.annotate(c.workload.Verify(context.Background()))
}

func (c *coldRun) annotate(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w (with %s)", err, strings.Join(c.directives, " "))
}

// report prints the share of reads that went to the store, and fails if it is too small.
func (c *coldRun) report(out io.Writer, operations int) error {
	if c == nil {
		return nil
	}
	c.workload.Close()
	text, err := c.meter.Report(c.workload.Accesses() + int64(operations))
	fmt.Fprintf(out, "  %s\n", text)
	return err
}
