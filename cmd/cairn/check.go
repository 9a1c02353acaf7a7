package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/datadir"
	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/types"
)

type checkCmd struct {
	Dir string `arg:"" type:"path" help:"The data directory of a stopped node."`
}

// Help is shown by "cairn check --help".
func (checkCmd) Help() string {
	return `Reads the whole directory without modifying it, and prints a report. Verifies the checksum of every log record and table block,
the counters, the expiry index, that every sub-key of a large value has an owner, and the encoding of every value. Compares the search
indexes with the keys.

Exit codes: 0 intact, 1 could not be checked, 3 corrupt.`
}

func (c *checkCmd) Run(out *output) error {
	ctx, stop := interruptible()
	defer stop()
	if _, err := os.Stat(c.Dir); err != nil {
		return err
	}
	bars := progress.NewPhases(out.stderr)
	o := engine.DefaultOptions()
	o.Progress = bars.Set
	o.Verify = types.Verify
	report, err := engine.Check(ctx, c.Dir, o)
	var indexes index.Report
	if err == nil && report.ProblemCount == 0 {
		indexes, err = checkIndexes(ctx, c.Dir, o)
	}
	bars.End()
	if report != nil {
		printReport(out, report)
		printIndexReport(out, &indexes)
	}
	switch {
	case errors.Is(err, engine.ErrCorrupt) || errors.Is(err, wal.ErrCorrupt):
		return exitError{exitCorrupt, fmt.Errorf("%s is corrupt: %w", c.Dir, err)}
	case err != nil:
		return datadir.OpenError(c.Dir, err)
	case report.ProblemCount > 0:
		return exitError{exitCorrupt, fmt.Errorf("%s is corrupt; problems found: %d", c.Dir, report.ProblemCount)}
	case len(indexes.Problems) > 0:
		return exitError{exitCorrupt, fmt.Errorf("the search indexes in %s are corrupt, but the keys are intact; delete %s to rebuild them at the next start",
			c.Dir, filepath.Join(c.Dir, "search"))}
	}
	fmt.Fprintf(out.stdout, "%s is intact\n", c.Dir)
	return nil
}

func checkIndexes(ctx context.Context, dir string, o engine.Options) (index.Report, error) {
	if _, err := os.Stat(filepath.Join(dir, "search")); errors.Is(err, os.ErrNotExist) {
		return index.Report{}, nil
	}
	o.ReadOnly = true
	store, err := engine.Open(dir, o)
	if err != nil {
		return index.Report{}, err
	}
	report, err := index.Check(ctx, store, index.Options{})
	return report, errors.Join(err, store.Close())
}

func printIndexReport(out *output, r *index.Report) {
	if r.Indexes > 0 {
		fmt.Fprintf(out.stdout, "search  %d indexes with %d documents\n", r.Indexes, r.Docs)
	}
	if r.Pending > 0 || r.PendingSlots > 0 {
		fmt.Fprintf(out.stdout, "        %d keys and %d slots were not compared; the next start indexes them\n", r.Pending, r.PendingSlots)
	}
	for _, p := range r.Problems {
		fmt.Fprintln(out.stdout, "PROBLEM "+p)
	}
}

// pendingLog is the amount of unapplied log, in bytes, up to which check reports nothing. It
// exceeds the size of the records written by a start and a clean shutdown, which the store need not
// have applied.
const pendingLog = 256

func printReport(out *output, r *engine.Report) {
	fmt.Fprintf(out.stdout, "log     %d records, %d bytes, up to offset %d; the store has applied it up to %d\n", r.LogRecords, r.LogBytes, r.LogEnd, r.Applied)
	where := ""
	if behind := r.LogEnd - r.Applied; behind > pendingLog {
		fmt.Fprintf(out.stdout, "        the last %d bytes are not in the store yet; the next start replays them\n", behind)
		where = " in the store so far"
	}
	fmt.Fprintf(out.stdout, "keys    %d%s, of which %d expire; %d bytes\n", r.Keys, where, r.Expires, r.Bytes)
	fmt.Fprintf(out.stdout, "parts   %d of large values; %d deleted values await reclamation\n", r.SubKeys, r.Garbage)
	if r.Importing > 0 {
		fmt.Fprintf(out.stdout, "moves   %d slots are being imported\n", r.Importing)
	}
	for _, p := range r.Problems {
		fmt.Fprintln(out.stdout, "PROBLEM "+p)
	}
	if more := r.ProblemCount - len(r.Problems); more > 0 {
		fmt.Fprintf(out.stdout, "PROBLEM and %d more\n", more)
	}
}
