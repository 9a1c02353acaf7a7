package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/shell"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/mapping"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/server/wire"
)

// datasetFlags are the flags of a load of ordinary files.
type datasetFlags struct {
	Key       string            `placeholder:"TEMPLATE" help:"Store each record of a table or a JSON file under this key, such as 'product:#{id}'. #{a.b} is a nested field, and #{#} the record's number."`
	As        string            `placeholder:"TYPE" help:"With --key: hash, json or string (default: hash for tables, json for documents)."`
	TTL       string            `placeholder:"DURATION" help:"With --key: expire the keys after this time, such as 3600, 90m or 7d."`
	Type      []string          `placeholder:"COLUMN=TYPE" help:"With --key: convert a column to text, tag, number (or decimal-point, decimal-comma), boolean, date (or date-dmy, date-mdy), geo (or geo-latlon), json or vector, or skip it. NAME=geo:LON:LAT combines two columns."`
	Index     string            `placeholder:"NAME" help:"With --key: derive a search index from the columns, and create it. If it exists, it is kept and determines the types."`
	Language  string            `placeholder:"NAME" help:"With --index: the language of the text, such as german or chinese (default: chosen by the script)."`
	Rejects   string            `placeholder:"FILE" help:"With --key: save malformed records in this file, and load the others. If there are any, the exit code is 1 unless --partial is set."`
	Separator string            `placeholder:"CHAR" help:"With --key: the separator of a table, such as ';' or tab (default: detected)."`
	Header    string            `placeholder:"LINE" help:"With --key: the line number of a table's header, or none (default: detected)."`
	Quote     string            `placeholder:"STYLE" help:"With --key: how a table escapes quotes in quoted cells: double (the default), backslash, none if it does not quote cells, or postgres for the text format of COPY."`
	Encoding  textfile.Encoding `placeholder:"NAME" help:"The encoding of a text without a byte-order mark, such as windows-1252, shift_jis or utf-16le (default: UTF-8)."`
	Records   string            `placeholder:"PATH" help:"With --key: the member of a JSON object that has the array of records, such as data.items."`
	Null      string            `placeholder:"TEXT" help:"With --key: the text of a cell that stands for null, such as NULL or NA."`
	Sheet     string            `placeholder:"NAME" help:"With --key: the sheet of a workbook, by its name or its number from 1."`
	Member    string            `placeholder:"NAME" help:"With --key: the file to read from a zip archive."`
}

// wantsDataset reports whether a flag is set that applies only with --key.
func (f *datasetFlags) wantsDataset() bool {
	return cmp.Or(f.Key, f.As, f.TTL, f.Index, f.Separator, f.Header, f.Quote, f.Records,
		f.Language, f.Rejects, f.Null, f.Sheet, f.Member) != "" || len(f.Type) > 0
}

func (f *datasetFlags) datasetOptions() (o load.DatasetOptions, err error) {
	o.Mapping = mapping.Options{Key: f.Key, As: f.As, Types: f.Type, Index: f.Index, Language: f.Language}
	o.Format = dataset.Options{Encoding: f.Encoding, Quoting: textfile.Quoting(f.Quote), Records: f.Records, Null: f.Null, Sheet: f.Sheet, Member: f.Member}
	if f.Rejects == "-" {
		return o, errors.New("--rejects requires a file, because standard output has the summary")
	}
	if f.TTL != "" {
		if o.TTL, err = load.ParseTTL(f.TTL); err != nil {
			return o, fmt.Errorf("--ttl %q: %w", f.TTL, err)
		}
	}
	switch {
	case f.Separator == "tab", f.Separator == `\t`:
		o.Format.Separator = '\t'
	case len(f.Separator) == 1:
		o.Format.Separator = f.Separator[0]
	case f.Separator != "":
		return o, fmt.Errorf("--separator %q: expected one ASCII character, or tab", f.Separator)
	}
	switch line, err := strconv.Atoi(f.Header); {
	case f.Header == "none":
		o.Format.Header = dataset.NoHeader
	case err == nil && line > 0:
		o.Format.Header = line
	case f.Header != "":
		return o, fmt.Errorf("--header %q: expected a line number from 1, or none", f.Header)
	}
	return o, o.Format.Validate()
}

// openDataset checks the flags and opens the files. Without --key, it fails with advice.
func (c *loadCmd) openDataset(ctx context.Context, left *load.LeftOut) (d *load.Dataset, err error) {
	o, err := c.datasetOptions()
	if err == nil && c.Key != "" {
		o.Replace, o.Partial = c.Replace, c.Partial
		d, err = load.NewDataset(ctx, o, left)
	}
	if err != nil {
		return nil, exitError{exitUsage, err}
	}
	if d == nil {
		if c.Rejects != "" {
			o.Format.Reject = func(*dataset.Record, error) error { return nil }
		}
		err := load.AdvisePaths(ctx, c.paths(), o.Format)
		if e, ok := errors.AsType[*load.NoKeyError](err); ok && len(e.Advice.Columns) == 1 && strings.Contains(e.Advice.Columns[0].Name, " ") && c.Sheet == "" {
			err = usageError("options such as --ttl and --index require --key, and do not apply to files of commands")
		}
		return nil, err
	}
	if err = d.AddPaths(c.paths()); err == nil && c.Rejects != "" {
		err = d.SaveRejects(c.Rejects)
	}
	return d, err
}

// examine makes the first pass over a dataset, and prints its index.
func (c *loadCmd) examine(out *output, d *load.Dataset, left *load.LeftOut) error {
	const minShown = 100_000 // records; fewer take no noticeable time
	var bar *progress.Bar
	start := time.Now()
	err := d.Examine(func(records int64) {
		if records < minShown {
			return
		}
		if bar == nil {
			bar = progress.NewBar(out.stderr, "Checking", "records", 0)
			bar.Backdate(start)
		}
		bar.Set(records)
	})
	if bar != nil {
		bar.End()
	}
	if err != nil {
		printIndented(out.stderr, left.Lines())
		return fmt.Errorf("%w; nothing was loaded", err)
	}
	if d.Index() != nil && !c.JSON {
		fmt.Fprintln(out.stdout, inlineCommand(d.Index()))
	}
	return nil
}

// loadDataset loads ordinary files into a running node or cluster.
func (c *loadCmd) loadDataset(ctx context.Context, out *output, access wire.Access) error {
	const shownKeys = 5
	in := &input{label: "Loading"}
	d, err := c.openDataset(ctx, &in.left)
	if err != nil {
		return err
	}
	defer d.Close()
	l, err := c.connect(ctx, access)
	if err != nil {
		return err
	}
	if err := l.ReadIndexes(d); err != nil {
		return l.Close(fmt.Errorf("%w; nothing was loaded", err))
	}
	if err := c.examine(out, d, &in.left); err != nil {
		return l.Close(err)
	}
	if err := l.PrepareDataset(d, c.DryRun); err != nil {
		return l.Close(fmt.Errorf("%w; nothing was loaded", err))
	}
	in.each, in.size, in.dataset, in.sent = d.Records, d.Size(), d, new(atomic.Int64)
	d.OnKey = func(write []string) {
		if in.sent.Add(1) <= shownKeys && c.DryRun {
			in.preview = append(in.preview, write)
		}
	}
	return c.load(out, l, in)
}

// inlineCommand formats a command for the prompt of redis-cli.
func inlineCommand(args []string) string {
	words := make([]string, len(args))
	for i, arg := range args {
		words[i] = human.Word(arg)
		if strings.Contains(arg, `"`) && words[i] == `"`+strings.ReplaceAll(arg, `"`, `\"`)+`"` && !strings.Contains(arg, "'") {
			words[i] = "'" + arg + "'"
		}
	}
	return strings.Join(words, " ")
}

func printIndented(w io.Writer, lines []string) {
	for _, line := range lines {
		fmt.Fprintln(w, "  "+line)
	}
}

// advise prints a suggestion if err means that the input is a table that needs --key.
func (c *loadCmd) advise(out *output, access wire.Access, err error) error {
	e, _ := errors.AsType[*load.NoKeyError](err)
	if errors.Is(err, load.ErrNoManifest) || e != nil && len(c.File) > 1 && !c.wantsDataset() {
		advice := load.AdvisePaths(context.Background(), c.File, dataset.Options{Encoding: c.Encoding})
		if !errors.As(advice, &e) && e == nil {
			return fmt.Errorf("%w; it cannot be read as a table either: %w", err, advice)
		}
	}
	if e == nil {
		return err
	}
	o, _ := c.datasetOptions() // invalid options get no advice
	e.VerifyID(context.Background(), c.paths(), o.Format)
	c.printAdvice(out.stderr, e, c.avoidCollisions(access, e.Advice))
	return e
}

// avoidCollisions adapts a suggestion to the target, and returns a note for the user, or "".
func (c *loadCmd) avoidCollisions(access wire.Access, a *mapping.Advice) string {
	if c.Dir != "" { // a new directory has no keys
		return load.AvoidCollisions(nil, a, "")
	}
	l, err := c.connect(context.Background(), access)
	if err != nil {
		load.AvoidCollisions(nil, a, c.paths()[0])
		return fmt.Sprintf("The target was not checked for existing keys (%v). Add --dry-run to count the keys that would be replaced.", err)
	}
	note := load.AvoidCollisions(l, a, c.paths()[0])
	_ = l.Close(nil) // nothing was written
	return note
}

// printAdvice lists the columns of a file, and completes the command line.
func (c *loadCmd) printAdvice(w io.Writer, e *load.NoKeyError, note string) {
	const maxListed = 100
	a := e.Advice
	printIndented(w, e.Notes)
	fmt.Fprintf(w, "%s has %s:\n", e.Name, human.Count(len(a.Columns), "column", "columns"))
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, column := range a.Columns[:min(len(a.Columns), maxListed)] {
		fmt.Fprintf(table, "  %s\t%s\t%s\n", human.Word(column.Name), column.Type, inlineCommand([]string{column.Example}))
	}
	_ = table.Flush()
	flags := []string{"--key", a.Key}
	if a.Records != "" {
		flags = append(flags, "--records", a.Records)
	}
	end := slices.Index(append(slices.Clone(os.Args), "--"), "--")
	fmt.Fprintf(w, "\nTo store each record in its own key, run:\n  %s\n", shell.Command(slices.Concat(os.Args[:end], flags, os.Args[end:])))
	if note != "" {
		fmt.Fprintln(w, note)
	}
	if c.Index == "" {
		fmt.Fprintf(w, "To search the records with FT.SEARCH, add --index %s.\n", shell.Quote(a.Index))
	}
	fmt.Fprintln(w)
}
