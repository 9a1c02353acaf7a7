package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/datadir"
	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
)

type repairLogCmd struct {
	Dir string `arg:"" type:"path" help:"The data directory of a stopped node."`
	Yes bool   `short:"y" help:"Do not ask for confirmation."`
}

// Help is shown by "cairn repair-log --help".
func (repairLogCmd) Help() string {
	return `Use this command if a node does not start because its log is corrupt or a segment is missing. It reports which records can be kept
and which are lost, and asks for confirmation. It then starts a new log at the store's applied offset, with the records from there up to the
corruption. Changes that the store has already applied are kept even if their records are unreadable. The original files are kept in a
directory named log-damaged-(time). Finally it runs "cairn check", because the store may contain parts of lost writes.

Prefer a backup or another copy of the data if you have one. Without --yes and without a terminal, the command changes nothing.

Exit codes: 0 repaired, or nothing to repair; 1 not repaired; 3 repaired, but the check found corruption.`
}

func (c *repairLogCmd) Run(out *output) error {
	if _, err := os.Stat(c.Dir); err != nil {
		return err
	}
	plan, err := engine.PlanLogRepair(c.Dir, engine.DefaultOptions())
	if err != nil {
		return datadir.OpenError(c.Dir, err)
	}
	savedDir, err := c.repair(plan, out)
	if err = errors.Join(err, plan.Close()); err != nil {
		return datadir.OpenError(c.Dir, err)
	}
	if savedDir == "" {
		fmt.Fprintf(out.stdout, "the log is intact; there is nothing to repair\n")
		return nil
	}
	fmt.Fprintf(out.stdout, "repaired; the original files are in %s\n", savedDir)
	return (&checkCmd{Dir: c.Dir}).Run(out)
}

// repair returns the directory that holds the original files, or "" if the log is intact.
func (c *repairLogCmd) repair(plan *engine.LogRepair, out *output) (savedDir string, err error) {
	if plan.Damage == nil {
		return "", nil
	}
	printLogRepair(out.stdout, plan)
	if !c.Yes {
		if err := out.confirm(context.Background(), "Start a new log with the recoverable records?"); err != nil {
			return "", err
		}
	}
	return plan.Apply()
}

func printLogRepair(w io.Writer, p *engine.LogRepair) {
	if d := (*wal.CorruptionError)(nil); errors.As(p.Damage, &d) {
		fmt.Fprintf(w, "damage  %s at log offset %d (%s, byte %d)\n", d.Reason, d.Offset, d.File, d.Pos)
	} else {
		fmt.Fprintf(w, "damage  %v\n", p.Damage)
	}
	fmt.Fprintf(w, "store   has applied the log up to offset %d\n", p.Applied)
	fmt.Fprintf(w, "keep    offsets %d to %d: %d records", p.Log.From, p.Log.End, p.Log.Records)
	if p.Log.Records > 0 {
		fmt.Fprintf(w, ", the last written at %s", formatMillis(p.Log.LastWall))
	}
	fmt.Fprintln(w)
	lost := &p.Log.Lost
	if lost.End == p.Log.End {
		fmt.Fprintln(w, "lose    no known records")
		return
	}
	fmt.Fprintf(w, "lose    offsets %d to %d, possibly more: %d bytes\n", p.Log.End, lost.End, lost.End-p.Log.End)
	if p.Reach > p.Log.End {
		fmt.Fprintf(w, "        the store may contain parts of these, up to offset %d; the final check verifies its consistency\n", p.Reach)
	}
	if lost.Records == 0 {
		fmt.Fprintln(w, "        none of these records is readable")
		return
	}
	fmt.Fprintf(w, "        of which %d records (%d bytes) are readable, but not contiguous with the kept records: written from %s to %s, in %d slots\n",
		lost.Records, lost.Bytes, formatMillis(lost.FirstWall), formatMillis(lost.LastWall), lost.Slots)
}

func formatMillis(millis int64) string {
	return time.UnixMilli(millis).Format("2006-01-02 15:04:05.000")
}
