package cold

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
)

const defaultRecords = 21_000_000

// setMaker builds a data set of n values, whose timed rows run for d.
type setMaker struct {
	name string
	make func(n int, d time.Duration) dataSet
}

var dataSets = []setMaker{
	{"strings", stringsSet}, {"writes", writesSet}, {"ttl", expiringSet}, {"small-hashes", smallHashesSet},
	{"hashes", hashesSet}, {"zsets", sortedSetsSet}, {"lists", listsSet}, {"streams", streamsSet},
}

// findRival returns Kvrocks, another build of Cairn, or, for "none", a server with an empty name.
func findRival(o harness.Options) (harness.CgroupServer, error) {
	if o.Against == "none" {
		return harness.CgroupServer{}, nil
	}
	r, err := harness.FindRival(cmp.Or(o.Against, "kvrocks"))
	switch {
	case err != nil:
		return harness.CgroupServer{}, fmt.Errorf("%w; -against names kvrocks or another build of cairn", err)
	case r.IsCairn:
		return harness.CairnInCgroup("Other "+r.Name, r.Program, o.Args), nil
	case !strings.HasPrefix(r.Name, "Kvrocks"):
		return harness.CgroupServer{}, fmt.Errorf("%s is neither Kvrocks nor Cairn", r.Name)
	}
	return harness.KvrocksInCgroup(r, harness.KvrocksArgs(cmp.Or(o.MemoryLimit, 1<<30))...), nil
}

// Run measures each selected data set on Cairn and its rival in turn, and prints a table for each.
func Run(ctx context.Context, o harness.Options, binary string) error {
	o.Records = cmp.Or(o.Records, defaultRecords)
	chosen, err := harness.Choose(o.Tests, append(harness.NamesOf(dataSets, func(s setMaker) string { return s.name }), "fio"))
	if err != nil {
		return err
	}
	rival, err := findRival(o)
	if err != nil {
		return err
	}
	rows, err := regexp.Compile(o.Rows)
	if err != nil {
		return fmt.Errorf("-rows: %w", err)
	}
	fmt.Printf("%d values of about %d bytes, %d MiB of memory including the page cache, medians of %d rounds\n",
		o.Records, len(checked.Value(o.Records/2, 0)), o.MemoryLimit>>20, o.Rounds)
	if chosen["fio"] {
		if _, err := exec.LookPath("fio"); err != nil {
			return fmt.Errorf("%w; install fio, or leave it out of -tests", err)
		}
		if err := printDiskReads(ctx, o.Dir, max(int64(o.Records)*100, 64<<20), o.RowTime); err != nil {
			return err
		}
	}
	servers := []harness.CgroupServer{harness.CairnInCgroup("Cairn", binary, o.Args)}
	if rival.Name != "" {
		servers = append(servers, rival)
	}
	var stores []*store
	defer func() { discard(o, stores) }()
	for _, maker := range dataSets {
		if !chosen[maker.name] {
			continue
		}
		set := maker.make(o.Records, o.RowTime)
		set.rows = slices.DeleteFunc(set.rows, func(r checked.Row) bool { return !rows.MatchString(r.Name) })
		if len(stores) == 0 || stores[0].data != set.name {
			discard(o, stores)
			if stores, err = loadStores(ctx, o, servers, &set); err != nil {
				return err
			}
		}
		var results [2]setResult
		for round := range o.Rounds {
			for turn := range stores {
				i := (round + turn) % len(stores) // no server always runs first
				s := stores[i]
				if err := s.round(ctx, o, set.rows, &results[i]); err != nil {
					return fmt.Errorf("%s: %w", s.server.Name, err)
				}
			}
		}
		fmt.Print(formatTable(maker.name, &set, rival.Name, results[0], results[1]))
	}
	return nil
}

// formatTable formats the medians of a data set's results. Cells with two figures have Cairn's
// first.
func formatTable(title string, set *dataSet, rival string, ours, theirs setResult) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n| %s: keys or elements a second | Cairn | %s | ratio | CPU, µs | bytes read | bytes written | median, ms | p99, ms |\n%s|\n",
		title, rival, strings.Repeat("|---", 9))
	for _, row := range append([]checked.Row{set.load}, set.rows...) {
		if len(ours.rows[row.Name]) == 0 {
			continue
		}
		x, y := checked.Medians(ours.rows[row.Name]), checked.Medians(theirs.rows[row.Name])
		fmt.Fprintf(&b, "| %s | %.0f | %.0f | %.2f | %.1f / %.1f | %.0f / %.0f | %.0f / %.0f | %.2f / %.2f | %.1f / %.1f |\n",
			row.Name, x.Rate, y.Rate, x.Rate/y.Rate, x.CPU, y.CPU, x.Read, y.Read, x.Written, y.Written,
			x.P50.Seconds()*1000, y.P50.Seconds()*1000, x.P99.Seconds()*1000, y.P99.Seconds()*1000)
	}
	if ours.unitBytes > 0 {
		fmt.Fprintf(&b, "| bytes each in the store's files | %.0f | %.0f | %.2f | | | | | |\n", ours.unitBytes, theirs.unitBytes, ours.unitBytes/theirs.unitBytes)
	}
	fmt.Fprintf(&b, "| peak resident memory, MiB | %d | %d | | | | | | |\n", ours.peakRSS>>20, theirs.peakRSS>>20)
	return b.String()
}

// dataSet is a data set, which is loaded into an empty server, with the rows that use it.
type dataSet struct {
	name string // of the data; sets that load the same data share it
	load checked.Row
	rows []checked.Row
}
