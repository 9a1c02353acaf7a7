package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// The mode cold measures data that is far larger than memory. Cairn and its rival run one after the
// other, each in a fresh memory cgroup, and get the same requests.

const coldRecords = 21_000_000

// coldSetMaker builds a data set of n values, whose timed rows run for d.
type coldSetMaker struct {
	name string
	make func(n int, d time.Duration) coldSet
}

var coldSets = []coldSetMaker{
	{"strings", stringsSet}, {"ttl", expiringSet}, {"small-hashes", smallHashesSet},
	{"hashes", hashesSet}, {"zsets", sortedSetsSet}, {"lists", listsSet}, {"streams", streamsSet},
}

// coldServer describes how to run one of the two servers.
type coldServer struct {
	name    string
	options testnode.Options
	store   string // the subdirectory of the store's files
	flush   string // the command that writes all data to them
}

func coldCairn(name, binary string, args []string) coldServer {
	return coldServer{name, testnode.CairnOptions(binary, "", args...), "store", "SAVE"}
}

// coldRival returns Kvrocks, or another build of Cairn.
func coldRival(o options) (coldServer, error) {
	r, err := findRival(cmp.Or(o.against, "kvrocks"))
	switch {
	case err != nil:
		return coldServer{}, fmt.Errorf("%w; -against names kvrocks or another build of cairn", err)
	case r.cairn:
		return coldCairn(r.name, r.program, o.args), nil
	case !strings.HasPrefix(r.name, "Kvrocks"):
		return coldServer{}, fmt.Errorf("%s is neither Kvrocks nor Cairn", r.name)
	}
	return coldServer{r.name, testnode.Options{Command: []string{r.program}, Args: []string{
		"--workers", "16", "--rocksdb.block_cache_size", "256", "--rocksdb.compression", "lz4",
	}}, "db", "FLUSHMEMTABLE"}, nil
}

func cold(ctx context.Context, o options, binary string) error {
	o.records = cmp.Or(o.records, coldRecords)
	chosen, err := choose(o.tests, append(namesOf(coldSets, func(s coldSetMaker) string { return s.name }), "fio"))
	if err != nil {
		return err
	}
	rival, err := coldRival(o)
	if err != nil {
		return err
	}
	fmt.Printf("%d values of about %d bytes, %d MiB of memory including the page cache, %v per row\n",
		o.records, len(coldValue(o.records/2, 0)), o.memoryLimit>>20, o.rowTime)
	if chosen["fio"] {
		if _, err := exec.LookPath("fio"); err != nil {
			return fmt.Errorf("%w; install fio, or leave it out of -tests", err)
		}
		if err := printDiskReads(ctx, o.dir, max(int64(o.records)*100, 64<<20), o.rowTime); err != nil {
			return err
		}
	}
	for _, maker := range coldSets {
		if !chosen[maker.name] {
			continue
		}
		set := maker.make(o.records, o.rowTime)
		var runs [2]coldRun
		for i, server := range []coldServer{coldCairn("Cairn", binary, o.args), rival} {
			if runs[i], err = server.run(ctx, o, &set); err != nil {
				return fmt.Errorf("%s: %w", server.name, err)
			}
		}
		fmt.Print(coldTable(&set, rival.name, runs[0], runs[1]))
	}
	return nil
}

// coldRun has one server's results for a data set.
type coldRun struct {
	rows      []coldResult // the load first
	unitBytes float64      // in the store's files after the load, per loaded key or element
	peakRSS   int64
}

func (s coldServer) run(ctx context.Context, o options, set *coldSet) (run coldRun, err error) {
	group, err := newCgroup(o.memoryLimit)
	if err != nil {
		return run, err
	}
	defer group.remove()
	s.options.Dir, s.options.Command = filepath.Join(o.dir, "server"), append(group.wrap(), s.options.Command...)
	defer os.RemoveAll(s.options.Dir)
	n, err := testnode.New(s.options)
	if err == nil {
		err = n.Start()
	}
	if err != nil {
		return run, err
	}
	defer n.Kill()
	for i, row := range append([]coldRow{set.load}, set.rows...) {
		result, err := row.measure(ctx, n, uint64(i))
		if err != nil {
			return run, fmt.Errorf("%w\n%s", err, n.LogTail(1000))
		}
		progress("%s: %s: %.0f/s, %.1f µs of CPU", s.name, row.name, result.rate, result.cpu)
		run.rows = append(run.rows, result)
		if i == 0 {
			bytes, err := s.settle(ctx, n)
			if err != nil {
				return run, err
			}
			run.unitBytes = float64(bytes) / float64(result.units)
		}
	}
	usage, err := n.Usage()
	run.peakRSS = usage.PeakRSS
	return run, err
}

// settle flushes the server, waits until it is idle, and returns the size of its tables and blob
// files. Write-ahead logs do not count.
func (s coldServer) settle(ctx context.Context, n *testnode.Node) (bytes int64, err error) {
	v, err := n.Do(s.flush)
	if err := errors.Join(err, v.Err(), awaitIdle(ctx, n)); err != nil {
		return 0, fmt.Errorf("%s: %w", s.flush, err)
	}
	files, err := os.ReadDir(filepath.Join(n.Dir, s.store))
	for _, file := range files {
		ext := filepath.Ext(file.Name())
		if info, err := file.Info(); err == nil && (ext == ".sst" || ext == ".blob") {
			bytes += info.Size()
		}
	}
	return bytes, err
}

// awaitIdle waits until the compactions that a load has left are done, so that they are not charged
// to the first row. The server is idle after a second with under 5 % of a core.
func awaitIdle(ctx context.Context, n *testnode.Node) error {
	for before := time.Duration(-time.Second); ; {
		usage, err := n.Usage()
		if err != nil || usage.CPU()-before < time.Second/20 {
			return err
		}
		before = usage.CPU()
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// coldTable formats a data set's results. Cells with two figures have Cairn's first.
func coldTable(set *coldSet, rival string, ours, theirs coldRun) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n| %s: keys or elements a second | Cairn | %s | ratio | CPU, µs | bytes read | bytes written | p99, ms |\n%s|\n",
		set.name, rival, strings.Repeat("|---", 8))
	for i, row := range append([]coldRow{set.load}, set.rows...) {
		x, y := ours.rows[i], theirs.rows[i]
		fmt.Fprintf(&b, "| %s | %.0f | %.0f | %.2f | %.1f / %.1f | %.0f / %.0f | %.0f / %.0f | %.1f / %.1f |\n",
			row.name, x.rate, y.rate, x.rate/y.rate, x.cpu, y.cpu, x.read, y.read, x.written, y.written,
			x.p99.Seconds()*1000, y.p99.Seconds()*1000)
	}
	fmt.Fprintf(&b, "| bytes each in the store's files | %.0f | %.0f | %.2f | | | | |\n", ours.unitBytes, theirs.unitBytes, ours.unitBytes/theirs.unitBytes)
	fmt.Fprintf(&b, "| peak resident memory, MiB | %d | %d | | | | | |\n", ours.peakRSS>>20, theirs.peakRSS>>20)
	return b.String()
}
