// Package scrub measures the cost of verifying stored data, and the recovery from corruption.
package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

const defaultRecords = 21_000_000

type test struct {
	name string
	run  func(*bench, context.Context) error
}

var tests = []test{
	{"files", (*bench).filePhase}, {"comparing", (*bench).comparisonPhase},
	{"rate", (*bench).rate}, {"fullsync", (*bench).fullSync}, {"flip", (*bench).flip},
}

// TestNames lists the values that -tests accepts.
func TestNames() []string { return harness.NamesOf(tests, func(t test) string { return t.name }) }

type bench struct {
	harness.Options
	// The names of rivals that -against does not list are empty.
	cairn, baseline, kvrocks harness.CgroupServer
	pgChecksums              string
}

// Run prints the results of the selected tests. A test that fails does not stop the others.
func Run(ctx context.Context, o harness.Options, binary string) error {
	chosen, err := harness.Choose(o.Tests, TestNames())
	if err != nil {
		return err
	}
	if o.Rounds < 1 || o.RowTime <= 0 {
		return errors.New("-rounds and -row-time must be positive")
	}
	o.Records = cmp.Or(o.Records, defaultRecords)
	b := &bench{Options: o, cairn: harness.CairnInCgroup("Cairn", binary, o.Args)}
	for _, r := range o.Rivals {
		switch {
		case r.IsCairn:
			b.baseline = harness.CairnInCgroup("baseline", r.Program, o.Args)
		case strings.HasPrefix(r.Name, "Kvrocks"):
			b.kvrocks = harness.KvrocksInCgroup(r)
		case r.Name == "pg_checksums":
			b.pgChecksums = r.Program
		default:
			return fmt.Errorf("-against: %s is not cairn, kvrocks or pg_checksums", r.Program)
		}
	}
	fmt.Printf("%d keys, %d MiB of memory per node including the page cache\n\n| | |\n|---|---|\n", o.Records, o.MemoryLimit>>20)
	for _, t := range tests {
		if !chosen[t.name] {
			continue
		}
		if failure := t.run(b, ctx); failure != nil {
			row(t.name, "failed")
			err = errors.Join(err, fmt.Errorf("%s: %w", t.name, failure))
		}
	}
	return err
}

func row(name, format string, args ...any) {
	fmt.Printf("| %s | %s |\n", name, fmt.Sprintf(format, args...))
}

func reportMissing(rival string) { row(rival, "not measured: add it to -against") }

// spread formats the median and the quartiles of ratios.
func spread(ratios []float64) string {
	median, n := harness.Median(ratios), len(ratios)
	return fmt.Sprintf("%.3f (quartiles %.3f and %.3f of %d pairs)", median, ratios[n/4], ratios[n-1-n/4], n)
}

// paired measures sides 0 and 1 in alternating order, so that a drift in the machine's speed
// favors neither. It returns the median of each side, and each pair's ratio of side 0 to side 1.
func paired(pairs int, measure func(side int) (float64, error)) (medians [2]float64, ratios []float64, err error) {
	var values [2][]float64
	for i := range pairs {
		for _, side := range []int{i % 2, 1 - i%2} {
			v, err := measure(side)
			if err != nil {
				return medians, nil, err
			}
			values[side] = append(values[side], v)
		}
		ratios = append(ratios, values[0][i]/values[1][i])
	}
	return [2]float64{harness.Median(values[0]), harness.Median(values[1])}, ratios, nil
}

// do is like Node.Do, but also fails on an error reply.
func do(n *testnode.Node, args ...string) (wire.Value, error) {
	v, err := n.Do(args...)
	return v, cmp.Or(err, v.Err())
}

func load(ctx context.Context, s harness.CgroupServer, n *testnode.Node, records int) error {
	harness.Progress("%s: loading %d keys", s.Name, records)
	r := checked.LoadRow("load", records, checked.LoadPipeline, func(i int) checked.Request { return checked.Set(i, 0) })
	if _, _, err := r.Run(ctx, n.Addr(), 0); err != nil {
		return err
	}
	_, err := s.Settle(ctx, n)
	return err
}

// dataSet returns the data directory that the tests copy, and loads it on first use.
func (b *bench) dataSet(ctx context.Context) (string, error) {
	dir := filepath.Join(cmp.Or(b.Keep, b.Dir), fmt.Sprint("cairn-scrub-", b.Records))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	// The load is not measured, so it runs without a memory limit.
	n, stop, err := b.cairn.Start(harness.Options{}, dir)
	if err == nil {
		err = load(ctx, b.cairn, n, b.Records)
		stop()
	}
	if err != nil {
		_ = os.RemoveAll(dir) // a later test would treat it as complete
	}
	return dir, err
}

// start runs a server in a subdirectory, which stop removes.
func (b *bench) start(s harness.CgroupServer, name string) (n *testnode.Node, stop func(), err error) {
	dir := filepath.Join(cmp.Or(b.Keep, b.Dir), "scrub-"+name)
	n, kill, err := s.Start(b.Options, dir)
	if err != nil {
		return nil, nil, errors.Join(err, os.RemoveAll(dir))
	}
	return n, func() { kill(); _ = os.RemoveAll(dir) }, nil
}

// startLoaded runs a server on a copy of the data set, with a cold page cache.
func (b *bench) startLoaded(ctx context.Context, s harness.CgroupServer) (n *testnode.Node, stop func(), err error) {
	dir, err := b.dataSet(ctx)
	if err == nil {
		err = harness.CloneData(dir, filepath.Join(filepath.Dir(dir), "scrub-"+s.Name))
	}
	if err == nil {
		n, stop, err = b.start(s, s.Name)
	}
	if err == nil {
		if err = harness.AwaitIdle(ctx, n); err != nil {
			stop()
		}
	}
	return n, stop, err
}
