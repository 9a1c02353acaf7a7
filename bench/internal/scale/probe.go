package scale

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/tools/testnode"
)

// The latency of hot keys is measured by a child process. In this process, the probe's goroutines
// would queue behind those that generate the load, and that delay would be charged to the server.

const (
	// Each hot key is read about every 5 s, so it is evicted if cold reads can flush the cache.
	hotRecords, hotRate, hotClients = 10_000, 2000, 20
	// hotWarmups is how often each hot key is read beforehand, to pass the cache's admission
	// policy.
	hotWarmups = 3
	// probeVariable is set for the child, to the node's address and its number of records.
	probeVariable = "CAIRN_BENCH_PROBE"
)

// hotSet returns the hot records. None is in a slot that the "move" step migrates.
func hotSet(records int) (hot []int) {
	for i := range min(hotRecords, records/10) {
		if !isMoved(i) {
			hot = append(hot, i)
		}
	}
	return hot
}

func (r *scaleRun) warmHotKeys(ctx context.Context, n *testnode.Node) (err error) {
	hot := hotSet(r.records)
	row := checked.LoadRow("warm-up of hot keys", len(hot), checked.LoadPipeline, func(i int) checked.Request { return checked.Get(hot[i]) })
	for i := 0; i < hotWarmups && err == nil; i++ {
		_, err = row.Measure(ctx, n, 0)
	}
	return err
}

// probeHotKeys reports the latency of paced GETs of the hot records while an operation runs.
func (r *scaleRun) probeHotKeys(ctx context.Context, n *testnode.Node, name string, operation func(context.Context) error) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, self)
	cmd.Env, cmd.Stderr = append(os.Environ(), fmt.Sprintf("%s=%s %d", probeVariable, n.Addr(), r.records)), os.Stderr
	stdin, err1 := cmd.StdinPipe()
	stdout, err2 := cmd.StdoutPipe()
	if err := errors.Join(err1, err2, cmd.Start()); err != nil {
		return err
	}
	lines := bufio.NewReader(stdout)
	if _, err = lines.ReadString('\n'); err == nil {
		err = operation(ctx)
	}
	_ = stdin.Close()
	var p50, p99 time.Duration
	_, scanErr := fmt.Fscan(lines, &p50, &p99)
	if probeErr := errors.Join(cmd.Wait(), scanErr); probeErr != nil {
		err = errors.Join(err, fmt.Errorf("the probe of hot keys has failed: %w", probeErr))
	}
	if err == nil {
		r.report("hot `GET` "+name+": p99, ms", "%.2f (median %.2f)", p99.Seconds()*1000, p50.Seconds()*1000)
	}
	return err
}

// RunIfProbe runs the probe and exits if this process is the child of probeHotKeys.
func RunIfProbe() {
	target := os.Getenv(probeVariable)
	if target == "" {
		return
	}
	if err := runProbe(target); err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// runProbe prints a line when it starts, sends GETs until its standard input ends, and prints their
// median and p99 in nanoseconds.
func runProbe(target string) error {
	var addr string
	var records int
	if _, err := fmt.Sscan(target, &addr, &records); err != nil {
		return fmt.Errorf("%s: %w", probeVariable, err)
	}
	var done atomic.Bool
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		done.Store(true)
	}()
	hot := hotSet(records)
	row := checked.Row{Name: "hot GET", Clients: hotClients, Pipeline: 1, Rate: hotRate, Source: func(_ int, rng *rand.Rand) checked.Source {
		sent := 0
		return func() (checked.Request, bool) {
			sent++
			return checked.Get(hot[rng.IntN(len(hot))]), sent == 1 || !done.Load()
		}
	}}
	fmt.Println("started")
	_, latencies, err := row.Run(context.Background(), addr, rand.Uint64())
	if err == nil {
		fmt.Println(int64(latencies.Quantile(0.5)), int64(latencies.Quantile(0.99)))
	}
	return err
}
