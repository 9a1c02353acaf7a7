// Package purge measures how long the erasure of a tenant takes, and its effect on latency.
package purge

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	defaultRecords = 10_000_000
	tenants        = 100 // tenant 0 is erased
	rate           = 2000
	writeShare     = 10 // one in this many requests is a write
)

type bench struct {
	harness.Options
	program string
	node    *testnode.Node
}

// Run erases one of a hundred tenants while clients use the others, and prints a row for each step.
func Run(ctx context.Context, o harness.Options, program string, out io.Writer) error {
	o.Records = cmp.Or(o.Records, defaultRecords)
	if o.Records < tenants {
		return fmt.Errorf("-records must be at least %d", tenants)
	}
	server := harness.CairnInCgroup("Cairn", program, o.Args)
	n, stop, err := server.Start(o, filepath.Join(o.Dir, "purge"))
	if err != nil {
		return err
	}
	defer stop()
	b := &bench{Options: o, program: program, node: n}
	harness.Progress("loading %d keys", o.Records)
	load := checked.LoadRow("load", o.Records, checked.LoadPipeline, b.set)
	if _, _, err := load.Run(ctx, n.Addr(), 0); err != nil {
		return err
	}
	size, err := server.Settle(ctx, n)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%d keys, %.1f GB on disk, %d MiB of memory, %d requests/s\n\n", o.Records, float64(size)/1e9, o.MemoryLimit>>20, rate)
	fmt.Fprintln(out, "| Step | Time | p50 | p99 | p99.9 |\n|---|---|---|---|---|")
	if err := b.measure(ctx, out); err != nil {
		return err
	}
	want := o.Records - (o.Records+tenants-1)/tenants
	v, err := n.Do("DBSIZE")
	if err == nil && v.Int() != int64(want) {
		err = fmt.Errorf("DBSIZE is %s, but %d keys should remain", v, want)
	}
	return err
}

// measure prints the rows.
func (b *bench) measure(ctx context.Context, out io.Writer) error {
	printRow := func(name string, took time.Duration, h *checked.Histogram) {
		at := func(q float64) time.Duration { return h.Quantile(q).Round(time.Microsecond) }
		fmt.Fprintf(out, "| %s | %.0f s | %v | %v | %v |\n", name, took.Seconds(), at(0.5), at(0.99), at(0.999))
	}
	usual := func(ctx context.Context) error {
		return wake.Sleep(ctx, time.Duration(checked.Sustained*float64(b.RowTime)))
	}
	var erasure checked.Histogram
	var erasureTime time.Duration
	for _, step := range []struct {
		name   string
		run    func(context.Context) error
		erases bool
	}{
		{"Before", usual, false},
		{"`keys delete`", b.keys("delete", "--match", "tenant:0:*"), true},
		{"`keys purge`", b.keys("purge"), true},
		{"After", usual, false},
	} {
		began := time.Now()
		h, err := b.underLoad(ctx, step.run)
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		took := time.Since(began)
		if printRow(step.name, took, h); step.erases {
			erasure.Merge(h)
			erasureTime += took
		}
	}
	printRow("Delete and purge", erasureTime, &erasure)
	return nil
}

// keys returns a step that runs a subcommand of "cairn keys".
func (b *bench) keys(subcommand string, flags ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		args := append([]string{"keys", subcommand, b.node.Addr(), "--yes"}, flags...)
		if output, err := exec.CommandContext(ctx, b.program, args...).CombinedOutput(); err != nil {
			return errors.Join(err, errors.New(string(output)))
		}
		return nil
	}
}

// underLoad returns the latencies of the other tenants' requests during a step.
func (b *bench) underLoad(ctx context.Context, step func(context.Context) error) (latencies *checked.Histogram, err error) {
	var done atomic.Bool
	row := checked.Row{Name: "clients", Clients: b.Clients, Pipeline: 1, Rate: rate}
	row.Source = func(_ int, rng *rand.Rand) checked.Source {
		started := false // a row without requests fails
		return func() (checked.Request, bool) {
			more := !started || !done.Load()
			started = true
			i := rng.IntN(b.Records/tenants)*tenants + 1 + rng.IntN(tenants-1)
			if rng.IntN(writeShare) == 0 {
				return b.set(i), more
			}
			return checked.Request{Args: []string{"GET", key(i)}, Check: checked.ExpectText(b.value(i), 1)}, more
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		defer done.Store(true)
		return step(ctx)
	})
	group.Go(func() (err error) {
		_, latencies, err = row.Run(ctx, b.node.Addr(), rand.Uint64())
		return err
	})
	err = group.Wait()
	return latencies, err
}

func (b *bench) set(i int) checked.Request {
	return checked.Request{Args: []string{"SET", key(i), b.value(i)}, Check: checked.ExpectText("OK", 1)}
}

// key interleaves the tenants, so that each file of the store holds keys of the erased one.
func key(i int) string { return fmt.Sprintf("tenant:%d:%d", i%tenants, i/tenants) }

// value returns incompressible bytes that depend only on i.
func (b *bench) value(i int) string {
	v := make([]byte, 0, b.RecordSize+8)
	for word := uint64(i) << 32; len(v) < b.RecordSize; word++ {
		v = binary.LittleEndian.AppendUint64(v, checked.Scramble(word))
	}
	return string(v[:b.RecordSize])
}
