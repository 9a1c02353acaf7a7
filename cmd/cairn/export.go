package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/replication/backup/repo"
)

type exportCmd struct {
	target `embed:""`
	Match  string `default:"*" placeholder:"PATTERN" help:"Export the keys that match this glob pattern, such as 'user:*' (default: all keys)."`
	DB     []int  `name:"db" placeholder:"N" help:"Export only this database (default: all). Repeatable."`
	Format string `placeholder:"jsonl|csv|parquet" help:"The format (default: from the file's name; otherwise jsonl, or csv with --table)."`
	Output string `short:"o" placeholder:"FILE" type:"path" help:"Write to this file instead of standard output. It is replaced only when the export has finished."`
	At     string `placeholder:"TIME" help:"Export from the backup, as of this time or named backup."`
	Rate   *int64 `placeholder:"KEYS" help:"Examine at most this many keys per second on each node; 0 for no limit (default: 1000000)."`

	Indexes string `placeholder:"FILE" type:"path" help:"Also write the definitions of search indexes to this file, as commands for cairn load. An export of all keys adds the spelling dictionaries and function libraries."`

	Partial    bool `help:"Succeed even if matching keys are omitted, such as those that the user may not read or that a table cannot hold."`
	NoSnapshot bool `help:"Scan the nodes instead of reading a snapshot. Each key is then as it was at some time during the export."`

	tableFlags   `embed:""`
	changeFlags  `embed:""`
	passwordFlag `embed:""`
	backupFlags  `embed:""`
}

// Help is shown by "cairn export --help".
func (exportCmd) Help() string {
	return `Each key becomes one line, with its type, value, expiry and database; a large value continues over several lines. cairn load reads this back, as JSON Lines or CSV. CSV cells that a spreadsheet would run as formulas get a leading apostrophe, which cairn load removes.

With --table, or in Parquet, each hash or JSON object becomes a row, with a column for each field. Expiry times, or matching keys of other types, make the export fail, unless you pass --partial. For exact values in programs such as DuckDB, write Parquet, or CSV with --verbatim.

An export of all keys fails if there are search indexes, spelling dictionaries or function libraries, unless --indexes writes them to a second file.

A live export is throttled, and reads a snapshot of all shards at one instant. It fails if the user may not read all matching keys. If the keys go to standard output, --json prints its summary to standard error.

  cairn export 7000 --match 'user:*'
  cairn export 7000 --match 'user:*' -o users.jsonl
  cairn export 7000 --match 'product:*' --table -o products.csv
  cairn export 7000 --match 'product:*' -o products.parquet
  cairn export 7000 --match 'order:*' --at '1h ago' -o orders.jsonl
  cairn export 7000 --match 'user:*' | cairn load 10.0.0.9:6379`
}

// exportReport is the result of --json.
type exportReport struct {
	export.Result
	Match  string        `json:"match"`
	Format record.Format `json:"format"`
	Output string        `json:"output,omitempty"`
	At     string        `json:"at,omitempty"`
	DryRun bool          `json:"dry_run"`

	delivered bool // the keys were written, even if writing the --indexes file fails
}

func (c *exportCmd) Run(out *output, access *accessFlags) error {
	o, err := c.options(out)
	if err != nil {
		return err
	}
	ctx, stop := interruptible()
	defer stop()
	// A closed pipe must fail the write instead of ending the process, which has temporary files.
	pipe := make(chan os.Signal, 1)
	signal.Notify(pipe, syscall.SIGPIPE)
	defer signal.Stop(pipe)

	for _, path := range []string{c.Output, c.Indexes} {
		if _, err := os.Stat(path); err == nil && out.interactive() && !c.DryRun {
			if _, err := c.approve(ctx, out, fmt.Sprintf("Replace %s?", path)); err != nil {
				return err
			}
		}
	}
	report := exportReport{Match: c.Match, Format: o.Format, Output: c.Output, DryRun: c.DryRun}
	err = c.withIndexes(&report, func() error {
		return c.deliver(out, func(w io.Writer) error {
			return c.export(ctx, out, access, o, w, &report)
		})
	})
	switch {
	case err == nil:
		return c.print(out, &report)
	case c.JSON && errors.As(err, new(*loss.Error)): // its fields identify the cause
		err = errors.Join(err, c.print(out, &report))
	case errors.Is(err, syscall.EPIPE): // the reader, such as head, has seen enough
		return errReported
	case ctx.Err() != nil:
		err = errors.New("the export was interrupted")
	}
	if c.Output != "" && !report.delivered {
		err = fmt.Errorf("%w; %s was not written", err, c.Output)
	}
	return err
}

func (c *exportCmd) fromBackup() bool { return c.At != "" || c.BackupURL != "" || isBackupURL(c.Addr) }

func (c *exportCmd) options(out *output) (o export.Options, err error) {
	if c.Output == "-" {
		c.Output = ""
	}
	o = export.Options{Match: c.Match, Databases: c.DB, Definitions: c.Indexes != "", TempDir: c.Scratch}
	o.Losses = out.policy(map[loss.Option]bool{loss.Partial: c.Partial, loss.NoSnapshot: c.NoSnapshot})
	if o.Format, err = c.format(); err != nil {
		return o, err
	}
	if o.Table, err = c.tableOptions(o.Format, c.toTerminal(out)); err != nil {
		return o, err
	}
	o.Entire = c.Match == "*" && o.Table == nil
	switch {
	case slices.ContainsFunc(c.DB, func(db int) bool { return db < 0 }):
		return o, usageError("--db: a database number cannot be negative")
	case c.Indexes == "-", c.Indexes != "" && filepath.Clean(c.Indexes) == filepath.Clean(c.Output):
		return o, usageError("--indexes %s: the definitions need a file of their own", c.Indexes)
	case !c.fromBackup() && len(c.Branch) > 0:
		return o, usageError("--branch requires --at")
	case c.Rate == nil:
	case *c.Rate < 0:
		return o, usageError("--rate %d: expected a number of keys per second, or 0 for no limit", *c.Rate)
	case *c.Rate == 0:
		o.Rate = -1
	default:
		o.Rate = *c.Rate
	}
	return o, nil
}

// withIndexes calls exportKeys, and then completes the --indexes file. It creates that file first,
// so that a wrong path fails before the export.
func (c *exportCmd) withIndexes(report *exportReport, exportKeys func() error) error {
	if c.Indexes == "" || c.DryRun {
		return exportKeys()
	}
	return export.WriteFile(c.Indexes, func(w io.Writer) error {
		if err := exportKeys(); err != nil {
			return err
		}
		report.delivered = true
		_, err := io.WriteString(w, report.Script())
		return err
	})
}

// deliver calls write with the destination of the keys.
func (c *exportCmd) deliver(out *output, write func(io.Writer) error) error {
	switch {
	case c.DryRun:
		return write(io.Discard)
	case c.Output == "":
		return write(out.stdout)
	}
	return export.WriteFile(c.Output, write)
}

func (c *exportCmd) export(ctx context.Context, out *output, access *accessFlags, o export.Options, w io.Writer, report *exportReport) (err error) {
	if !c.fromBackup() {
		addr, a, err := access.resolveWithDBFlag(c.Addr, c.Password)
		if err != nil {
			return err
		}
		defer c.showProgress(out, &o)()
		report.Result, err = export.Live(ctx, a.Endpoint(addr), o, w)
		return err
	}
	src, err := c.open(ctx, access, c.Addr, c.Password)
	if err != nil {
		return err
	}
	view, err := src.OpenView(ctx, c.view(c.At, out))
	if err != nil {
		return restoreError(err)
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	defer c.showProgress(out, &o)()
	report.At = repo.FormatTime(view.Time)
	report.Result, err = export.Stores(ctx, []export.Shard{{Store: view.Store}}, o, w)
	return err
}

// quiet reports whether the keys go to a terminal or a pipe, whose reader may write to the same
// terminal. A progress bar would garble that output.
func (c *exportCmd) quiet(out *output) bool {
	if c.Output != "" || c.DryRun {
		return false
	}
	f, ok := out.stdout.(*os.File)
	if !ok {
		return true
	}
	info, err := f.Stat()
	return err != nil || !info.Mode().IsRegular()
}

// showProgress sets the callbacks of o. A scan has a bar for each database.
func (c *exportCmd) showProgress(out *output, o *export.Options) (end func()) {
	var mu sync.Mutex
	var bar *progress.Bar
	o.Logf = func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		if line := fmt.Sprintf(format, args...); bar != nil {
			bar.Println(line)
		} else {
			fmt.Fprintln(out.stderr, line)
		}
	}
	end = func() {
		if bar != nil {
			bar.End()
		}
	}
	switch barDB := 0; {
	case c.quiet(out):
	case c.fromBackup():
		bar = progress.NewBar(out.stderr, "Exporting", "keys", 0)
		o.Progress = bar.Set
	default:
		o.Scanned = func(db int, done, total int64) {
			mu.Lock()
			defer mu.Unlock()
			if bar == nil || db != barDB {
				label := "Reading the snapshot"
				if end(); db != export.AllDatabases {
					label = fmt.Sprintf("Scanning database %d", db)
				}
				barDB, bar = db, progress.NewBar(out.stderr, label, "keys", total)
			}
			bar.Set(done)
		}
	}
	return end
}

func (c *exportCmd) printNotes(out *output, r *exportReport) {
	var notes []string
	switch {
	case c.JSON:
	case r.Table != nil:
		notes = r.Table.Notes
	case len(r.Indexes) > 0 && c.Match != "*": // otherwise the omission is a reported loss
		notes = append(notes, "the export has only keys; --indexes FILE also writes the search indexes "+indexdef.Names(r.Definitions))
	}
	for _, note := range notes {
		fmt.Fprintln(out.stderr, "note:", note)
	}
}

func (c *exportCmd) print(out *output, r *exportReport) error {
	c.printNotes(out, r)
	summary := *out
	if c.Output == "" && !c.DryRun {
		summary.stdout = out.stderr
	}
	if c.JSON {
		return printJSON(&summary, r)
	}
	verb := "Exported"
	if c.DryRun {
		verb = "Would export"
	}
	text := fmt.Sprintf("%s %s (%s)", verb, human.Count(r.Keys, "key", "keys"), human.Bytes(r.Bytes))
	if r.Table != nil {
		text += " in " + human.Count(len(r.Table.Columns), "column", "columns")
	}
	if r.At != "" {
		text += " as of " + r.At
	}
	if c.Output != "" {
		text += " to " + c.Output
	}
	if c.Indexes != "" {
		text += fmt.Sprintf(", and %s to %s", human.Count(len(r.Definitions), "search index", "search indexes"), c.Indexes)
	}
	if r.Keys == 0 && len(r.Omitted) == 0 && r.Denied == 0 && !r.DeniedDatabases {
		text += fmt.Sprintf(": no key matches %s", textfile.Quote(c.Match))
		if len(c.DB) > 0 {
			text += " in the databases of --db"
		}
	}
	_, err := fmt.Fprintln(summary.stdout, text)
	return err
}
