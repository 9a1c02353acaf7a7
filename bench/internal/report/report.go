// Package report measures the published figures, and generates their tables, the README's summary
// and its chart.
//
// Each section is a command line of bench/compare. Results are saved as they finish, so that an
// interrupted report can resume. They are published only when every row has all its rounds, from
// one binary on one machine.
package report

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

// Benchmark runs a command line of bench/compare, and passes the results to o.OnSample.
type Benchmark func(ctx context.Context, args []string, o harness.Options) error

// runner measures the parts that a report lacks.
type runner struct {
	benchmark Benchmark
	awaitIdle func(context.Context) error
	programs  map[string]string // by their variables in section.flags
	binary    string
	commit    string
	dir       string // holds the servers' data
	progress  string // the path of the saved results
}

// Run runs the report with the given flags.
func Run(ctx context.Context, args []string, benchmark Benchmark) error {
	root, err := testnode.ModuleRoot()
	if err != nil {
		return err
	}
	flags := flag.NewFlagSet("compare report", flag.ExitOnError)
	dir := flags.String("dir", filepath.Join(root, "bin", "bench-report"), "directory for the build, the servers' data and the saved sections")
	restart := flags.Bool("restart", false, "discard the saved sections")
	render := flags.Bool("render", false, "measure nothing, and regenerate the pages and the chart from "+resultsPath)
	smoke := flags.String("smoke", "", "run one tiny round of each row on this cairn `program`, and write a preview to -dir instead of publishing")
	if _ = flags.Parse(args); flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if *render {
		r, err := load(filepath.Join(root, resultsPath))
		if err != nil {
			return err
		}
		return r.publish(root)
	}
	run, err := newRunner(benchmark, *dir, *smoke)
	if err != nil {
		return err
	}
	r, err := run.prepare(ctx, root, *smoke != "")
	if err == nil && !*restart {
		err = r.resume(run.progress)
	}
	if err != nil {
		return err
	}
	if err := run.complete(ctx, r); err != nil {
		return fmt.Errorf("%w\nnothing was published; the next run resumes from %s", err, run.progress)
	}
	if r.Smoke {
		harness.Progress("writing smoke.md and smoke.svg to %s", run.dir)
		return r.preview(run.dir)
	}
	harness.Progress("writing %s, %s, %s and %s", resultsPath, pagePath, chartPath, readmePath)
	return r.publish(root)
}

func newRunner(benchmark Benchmark, dir, smokeBinary string) (*runner, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	run := &runner{
		benchmark: benchmark, awaitIdle: awaitIdle,
		dir: dir, binary: filepath.Join(dir, "cairn"), progress: filepath.Join(dir, "progress.json"),
		programs: map[string]string{
			"KVROCKS": cmp.Or(os.Getenv("KVROCKS"), "kvrocks"), "REDIS8": os.Getenv("REDIS8"), "VALKEY": os.Getenv("VALKEY"),
		},
	}
	if smokeBinary != "" {
		run.awaitIdle, run.progress = context.Context.Err, filepath.Join(dir, "smoke.json")
		run.binary, err = filepath.Abs(smokeBinary)
	}
	return run, errors.Join(err, os.MkdirAll(dir, 0o755))
}

// prepare checks the prerequisites, builds the binary, and returns results without parts.
func (run *runner) prepare(ctx context.Context, root string, smoke bool) (r *results, err error) {
	if run.commit, err = output("git", "-C", root, "rev-parse", "HEAD"); err != nil {
		return nil, err
	}
	r = &results{Commit: run.commit, Smoke: smoke, Parts: map[string]part{}}
	if r.Peers, err = describePeers(run.programs); err != nil {
		return nil, err
	}
	if r.Machine, err = describeMachine(run.dir); err != nil {
		return nil, err
	}
	if !smoke {
		if err := errors.Join(checkMachine(r.Machine, run.dir), checkCommitted(root)); err != nil {
			return nil, err
		}
		if err := buildRelease(ctx, root, run.binary); err != nil {
			return nil, err
		}
	}
	r.Build, err = describeBuild(run.binary)
	return r, err
}

// complete measures and saves the missing parts. If one fails, the others still run.
func (run *runner) complete(ctx context.Context, r *results) (failures error) {
	plan := r.plan()
	for i, s := range plan {
		if _, saved := r.Parts[s.name]; saved {
			harness.Progress("== %s: already measured", s.name)
			continue
		}
		harness.Progress("== %s (%d of %d)", s.name, i+1, len(plan))
		if err := run.awaitIdle(ctx); err != nil {
			return errors.Join(failures, err)
		}
		p, err := run.measure(ctx, s)
		if err != nil {
			harness.Progress("== %s failed: %v", s.name, err)
			failures = errors.Join(failures, fmt.Errorf("%s: %w", s.name, err))
			continue
		}
		r.Parts[s.name] = p
		if err := r.save(run.progress); err != nil {
			return errors.Join(failures, err)
		}
	}
	return failures
}

func (run *runner) measure(ctx context.Context, s section) (part, error) {
	p := part{
		Commit: run.commit, Flags: s.command(), Rounds: s.rounds, Started: time.Now().UTC().Truncate(time.Second),
		Samples: map[string]map[string][]harness.Sample{},
	}
	args := []string{"-binary", run.binary, "-dir", run.dir}
	for word := range strings.FieldsSeq(p.Flags) {
		args = append(args, os.Expand(word, func(name string) string { return run.programs[name] }))
	}
	runs := 1
	if s.repeated {
		runs = s.rounds
	}
	for range runs {
		// An interrupted benchmark may have recorded a partial round.
		if err := cmp.Or(run.benchmark(ctx, args, harness.Options{OnSample: p.record}), ctx.Err()); err != nil {
			return p, err
		}
	}
	p.Seconds = int(time.Since(p.Started).Seconds())
	return p, p.check(s)
}
