// Package applications compares Cairn with Kvrocks on application workloads whose data exceeds
// memory. Every reply is checked.
package applications

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
)

// BaseMemory is the memory limit in bytes that corresponds to scale 1.
const BaseMemory = 256 << 20

// sample is the result of one round of a workload on one server.
type sample struct {
	checked.Result
	compactions     int64 // completed while the clients ran
	stored, peakRSS int64 // bytes
}

// Run measures the selected workloads, and prints a table for each rival. If a workload fails, the
// others still run, but there is no summary.
func Run(ctx context.Context, o harness.Options, binary string, out io.Writer) error {
	o.Scale = cmp.Or(o.Scale, float64(o.MemoryLimit)/BaseMemory, 1)
	if o.Rounds < 1 || o.RowTime <= 0 || o.Scale < 0 {
		return errors.New("-rounds, -row-time and -scale must be positive")
	}
	chosen, err := harness.Choose(cmp.Or(o.Tests, strings.Join(TestNames(), ",")), append(TestNames(), HeldOutNames()...))
	if err != nil {
		return err
	}
	servers, err := findServers(o, binary)
	if err != nil {
		return err
	}
	corpus() // generated outside of the measurements
	var rows []tableRow
	var failures error
	for _, w := range slices.Concat(workloads, heldOutWorkloads) {
		if !chosen[w.name] {
			continue
		}
		row, err := runRounds(ctx, o, servers, w)
		if err == nil {
			rows = append(rows, row)
		}
		if failures = errors.Join(failures, err); failures != nil && ctx.Err() != nil {
			break
		}
	}
	fmt.Fprintf(out, "Scale %g, %d MiB of memory including the page cache, %d clients, medians of %d rounds of %v\n",
		o.Scale, o.MemoryLimit>>20, clients, o.Rounds, o.RowTime)
	if len(servers) == 1 {
		printTable(out, servers, rows, 0)
	}
	for rival := 1; rival < len(servers); rival++ {
		if printTable(out, servers, rows, 0, rival); failures == nil {
			printSummary(out, rows, rival)
		}
	}
	return failures
}

func runRounds(ctx context.Context, o harness.Options, servers []server, w workload) (tableRow, error) {
	samples := make([][]sample, len(servers))
	for round := range o.Rounds {
		for turn := range servers {
			i := (round + turn) % len(servers) // no server always runs first
			s, err := runRound(ctx, o, servers[i], w)
			if err != nil {
				return tableRow{}, fmt.Errorf("%s on %s: %w", w.name, servers[i].Name, err)
			}
			harness.Progress("%s: %s: %.1f/s, %.1f µs of CPU, %.0f bytes read, %.0f written, p99 %v",
				w.name, servers[i].Name, s.Rate, s.CPU, s.Read, s.Written, s.P99)
			o.Record(w.name, servers[i].Name, s.Sample())
			samples[i] = append(samples[i], s)
		}
	}
	row := tableRow{workload: w}
	for _, rounds := range samples {
		row.servers = append(row.servers, medians(rounds))
	}
	return row, nil
}

// runRound measures a workload on a cold copy of the loaded data.
func runRound(ctx context.Context, o harness.Options, s server, w workload) (sample, error) {
	loaded, err := s.loadedDir(ctx, o, w.data)
	if err != nil {
		return sample{}, err
	}
	n, stop, err := s.start(o, w.data, loaded)
	if err != nil {
		return sample{}, err
	}
	defer stop()
	if err := harness.AwaitIdle(ctx, n.Node); err != nil {
		return sample{}, err
	}
	// The start has cached parts of the store, and not equally for all servers.
	if err := harness.EvictPageCache(n.Dir); err != nil {
		return sample{}, err
	}
	var result sample
	group, ctx := errgroup.WithContext(ctx)
	if n.pprofAddress != "" {
		group.Go(func() error { return saveProfile(ctx, o, n, w.name) })
	}
	group.Go(func() (err error) {
		result, err = measure(ctx, o, n, w)
		return err
	})
	if err := group.Wait(); err != nil {
		return sample{}, fmt.Errorf("%w\n%s", err, n.LogTail(1000))
	}
	return result, nil
}

// measure runs a workload. The bytes include a final flush and the compactions that follow it, so
// that buffered writes count.
func measure(ctx context.Context, o harness.Options, n node, w workload) (s sample, err error) {
	earlier, err := n.compactions()
	if err != nil {
		return s, err
	}
	before, err := n.Usage()
	if err != nil {
		return s, err
	}
	if s.Result, err = w.measure(ctx, n, w.data.itemsAt(o.Scale), o.RowTime); err != nil {
		return s, err
	}
	if s.compactions, err = n.compactions(); err != nil {
		return s, err
	}
	s.compactions -= earlier
	if s.stored, err = n.config.Settle(ctx, n.Node); err != nil {
		return s, err
	}
	after, err := n.Usage()
	s.Read = float64(after.Read-before.Read) / float64(s.Units)
	s.Written = float64(after.Written-before.Written) / float64(s.Units)
	s.peakRSS = after.PeakRSS
	return s, err
}

func saveProfile(ctx context.Context, o harness.Options, n node, name string) error {
	p, err := harness.CPUProfile(ctx, n.pprofAddress, max(o.RowTime, time.Second))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(o.Profiles, 0o755); err != nil {
		return err
	}
	f, err := os.Create(filepath.Join(o.Profiles, name+".pprof"))
	if err != nil {
		return err
	}
	return errors.Join(p.Write(f), f.Close())
}
