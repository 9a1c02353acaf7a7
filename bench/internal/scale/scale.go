package scale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/testnode"
)

type scaleStep struct {
	name string
	run  func(*scaleRun, context.Context) error
}

// scaleSteps are in the order in which they run. The "bulk" step is first because its result saves
// a separate load. The "expire" step is last because it can delete the data that the other steps
// use.
var scaleSteps = []scaleStep{
	{"bulk", (*scaleRun).bulk},
	{"get", (*scaleRun).get},
	{"hot", (*scaleRun).hot},
	{"overwrite", (*scaleRun).overwrite},
	{"mixed", (*scaleRun).mixed},
	{"sustained", (*scaleRun).sustained},
	{"restart", (*scaleRun).restart},
	{"flushall", (*scaleRun).flushAll},
	{"move", (*scaleRun).move},
	{"sync", (*scaleRun).sync},
	{"backup", (*scaleRun).backup},
	{"expire", (*scaleRun).expire},
}

// StepNames returns the names that -tests accepts.
func StepNames() []string {
	return harness.NamesOf(scaleSteps, func(s scaleStep) string { return s.name })
}

// scaleRun measures one size.
type scaleRun struct {
	o        harness.Options
	binary   string
	rows     *regexp.Regexp
	table    *scaleTable
	records  int
	smallest bool
	data     string // the loaded data directory
	work     string // emptied after each step

	loadErr error // of a failed load, which is not repeated
	peakRSS int64 // of all nodes that served the data
	nodes   []scaleNode
}

// scaleNode is a node of the current step.
type scaleNode struct {
	*testnode.Node
	stop func()
}

// Run runs the selected steps at each size. A failed step does not end the run.
func Run(ctx context.Context, o harness.Options, binary string, out io.Writer) error {
	chosen, err1 := harness.Choose(o.Tests, StepNames())
	sizes, err2 := parseSizes(o.Sizes)
	rows, err3 := regexp.Compile(o.Rows)
	root, err4 := filepath.Abs(cmp.Or(o.Keep, o.Dir))
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return err
	}
	table := &scaleTable{sizes: sizes, out: out}
	var failures []error
	for _, records := range sizes {
		r := &scaleRun{
			o: o, binary: binary, rows: rows, table: table, records: records, smallest: records == sizes[0],
			data: filepath.Join(root, fmt.Sprint("scale-", records)),
			work: filepath.Join(root, fmt.Sprint("scale-work-", os.Getpid())),
		}
		failures = append(failures, r.runSteps(ctx, chosen))
	}
	fmt.Fprintf(out, "\nValues of about %d bytes; each process has %d MiB of memory including the page cache.\n\n%s",
		len(checked.Value(sizes[0]/2, 0)), o.MemoryLimit>>20, table)
	return errors.Join(append(failures, ctx.Err())...)
}

// minScaleRecords leaves every step some keys to work with.
const minScaleRecords = 1000

// parseSizes returns the distinct sizes in ascending order.
func parseSizes(list string) (sizes []int, err error) {
	for word := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(word)
		if err != nil || n < minScaleRecords {
			return nil, fmt.Errorf("-sizes: %q is not a number of at least %d", word, minScaleRecords)
		}
		sizes = append(sizes, n)
	}
	slices.Sort(sizes)
	return slices.Compact(sizes), nil
}

func (r *scaleRun) runSteps(ctx context.Context, chosen harness.Choice) error {
	var failures []error
	var failed []string
	for _, step := range scaleSteps {
		if !chosen[step.name] || ctx.Err() != nil || r.loadErr != nil {
			continue
		}
		start := time.Now()
		if err := r.runStep(ctx, step); err != nil {
			harness.Progress("%d keys: %s failed: %v", r.records, step.name, err)
			failures = append(failures, fmt.Errorf("%d keys: %s: %w", r.records, step.name, err))
			failed = append(failed, step.name)
		}
		harness.Progress("%d keys: %s took %v", r.records, step.name, time.Since(start).Round(time.Second/10))
	}
	if r.peakRSS > 0 {
		r.reportMemory("all steps: peak resident memory of a node, MiB", r.peakRSS)
	}
	r.reportText("failed steps: a wrong reply, an error or a killed process", cmp.Or(strings.Join(failed, ", "), "none"))
	return errors.Join(append(failures, r.dropData())...)
}

func (r *scaleRun) runStep(ctx context.Context, step scaleStep) error {
	if err := os.MkdirAll(r.work, 0o755); err != nil {
		return err
	}
	err := step.run(r, ctx)
	if err != nil {
		_ = wake.Sleep(ctx, time.Second/4) // a killed node's connections break before it is reaped
	}
	for _, n := range r.nodes {
		if !n.Running() { // "signal: killed" points to the memory limit
			err = errors.Join(err, fmt.Errorf("%w: %v\n%s", testnode.ErrExited, n.Wait(context.Background()), n.LogTail(1000)))
		}
	}
	r.stopNodes()
	return errors.Join(err, os.RemoveAll(r.work))
}

// dropData removes the loaded data unless it is to be kept.
func (r *scaleRun) dropData() error {
	if r.o.Keep != "" {
		return nil
	}
	return errors.Join(os.RemoveAll(r.data), os.RemoveAll(r.filledData()))
}

// start runs a node on a directory, with an empty page cache, until stopNodes or the step's end.
func (r *scaleRun) start(dir string, args ...string) (*testnode.Node, error) {
	n, stop, err := harness.CairnInCgroup("Cairn", r.binary, append(args, r.o.Args...)).Start(r.o, dir)
	if err != nil {
		return nil, err
	}
	r.nodes = append(r.nodes, scaleNode{n, stop})
	return n, nil
}

// startClone runs a node on a clone of the data, which it loads first if necessary.
func (r *scaleRun) startClone(ctx context.Context, args ...string) (*testnode.Node, error) {
	if err := r.ensureData(ctx); err != nil {
		return nil, err
	}
	return r.startCloneOf(r.data, args...)
}

// startCloneOf runs a node on a clone of a data directory.
func (r *scaleRun) startCloneOf(source string, args ...string) (*testnode.Node, error) {
	dir := filepath.Join(r.work, "node")
	if err := errors.Join(os.RemoveAll(dir), harness.CloneData(source, dir)); err != nil {
		return nil, err
	}
	return r.start(dir, args...)
}

func (r *scaleRun) stopNodes() {
	for _, n := range slices.Backward(r.nodes) {
		_, _ = r.peak(n.Node) // fails only if the node has exited
		n.stop()
	}
	r.nodes = nil
}

// peak returns a node's peak resident memory, and updates the run's peak with it.
func (r *scaleRun) peak(n *testnode.Node) (int64, error) {
	usage, err := n.Usage()
	r.peakRSS = max(r.peakRSS, usage.PeakRSS)
	return usage.PeakRSS, err
}

func (r *scaleRun) reportPeak(label string, n *testnode.Node) error {
	peak, err := r.peak(n)
	if err == nil {
		r.reportMemory(label, peak)
	}
	return err
}

func (r *scaleRun) randomGet(rng *rand.Rand) checked.Request { return checked.Get(rng.IntN(r.records)) }

func (r *scaleRun) randomSet(rng *rand.Rand) checked.Request {
	return checked.Set(rng.IntN(r.records), 1)
}

// sampledRecords is how many records are read to verify a copy of the data.
const sampledRecords = 5000

// verify checks the number of keys on a node, and the replies to requests for evenly spaced records
// of both parities.
func (r *scaleRun) verify(ctx context.Context, n *testnode.Node, keys int, request func(i int) checked.Request) error {
	stride := r.records/sampledRecords | 1
	row := checked.LoadRow("verify", r.records/stride+1, checked.LoadPipeline, func(i int) checked.Request {
		if i == 0 {
			return checked.Request{Args: []string{"DBSIZE"}, Check: checked.ExpectText(strconv.Itoa(keys), 1)}
		}
		return request((i - 1) * stride)
	})
	_, err := row.Measure(ctx, n, 0)
	return err
}
