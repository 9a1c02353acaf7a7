package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/demo"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
	"github.com/cairndb/cairn/server/wire"
)

type loadCmd struct {
	File         []string `arg:"" optional:"" help:"The input: CSV, TSV, JSON, JSON Lines, Parquet, .xlsx, .zip or a directory of such files (see --key), the output of cairn export, an RDB file (dump.rdb), an append-only file or appendonlydir, or a file with one command per line (SET key value). It may be compressed with gzip or zstd. Omit it or use - for standard input. The target's address may precede it. --key and --dir accept several files."`
	Demo         string   `placeholder:"SET" help:"Load a demo data set instead: packages (Debian's package index), gosource (the Go standard library's sources), or auto."`
	Follow       []string `sep:"none" placeholder:"URL" env:"CAIRN_FOLLOW" help:"Copy a running Redis, Valkey or Cairn (redis://user@host:port, rediss:// for TLS) and apply its changes until Ctrl-C. Repeatable, for servers that share one keyspace."`
	Scan         bool     `help:"With --follow: copy the keys once with SCAN and DUMP, for a source that rejects replication."`
	Replace      bool     `help:"With --follow: first delete all keys and functions of the target. With --key: overwrite existing keys that contain the record's number, #{#}. With a file of commands: let its flushes and SWAPDB affect the target's other keys."`
	Verify       bool     `hidden:"" help:"No effect: --follow always compares all keys."`
	NoVerify     bool     `help:"With --follow: do not compare the copy with the source, for a user who may not read it."`
	Partial      bool     `help:"Accept records with an empty or repeated --key, cells that cannot be read exactly, records saved by --rejects, or a JSON Lines export without its last line. Load a corrupt or truncated RDB or compressed file as far as it can be read. Accept a log with commands that cannot be replayed exactly, and with --follow a source that is still written to."`
	Overwrite    bool     `help:"Restore all keys of a rollback file, even those that have changed since the rollback."`
	Commands     bool     `help:"Run the lines of a text as commands, even if they look like a table."`
	Limit        int      `help:"Load at most this many records of the demo data set; 0 for all."`
	Addr         string   `help:"The standalone node or any node of the cluster: a port, host:port or URL (default: 127.0.0.1:7000, or :6379 if nothing listens there)."`
	DryRun       bool     `help:"Connect and read the input, but change nothing. With --key, show the first keys, and count new and replaced keys."`
	jsonFlag     `embed:""`
	passwordFlag `embed:""`

	FollowLogin secondPassword `embed:"" prefix:"follow-" envprefix:"CAIRN_FOLLOW_" set:"server=the source of --follow"`

	CursorFile        string `placeholder:"FILE" help:"With --follow from Cairn: save the progress in this file, and resume from it if it exists."`
	ReverseCursorFile string `placeholder:"FILE" help:"With --follow into Cairn: at the cutover, save a --cursor-file with which the source can follow the target without a copy."`

	scopeFlags   `embed:"" group:"Selecting and renaming keys"`
	datasetFlags `embed:""`
	offlineFlags `embed:""`
}

// Help is shown by "cairn load --help".
func (loadCmd) Help() string {
	return `Commands are pipelined to the nodes that own their keys, in order for each key. The format is detected from the content. The keys of a data file replace existing ones, each whole or not at all; those of a rollback file replace only keys that have not changed since. Except with --key, the target expires nothing during the load. Any failed command, and any skipped data, makes the exit code 1.

A table or a file of JSON documents needs --key, unless it has the columns key and value, as an export does. Without --key, the command lists the file's columns and suggests a key. If a key contains #{#} and exists, nothing is loaded unless --replace is set.

To migrate from a running Redis or Valkey, start with --follow, wait for "live", stop the application and press Ctrl-C. The command compares all keys while it runs, and at the cutover those that have just changed; exit code 0 means that the application can start on the target. A second Ctrl-C aborts. For a rediss:// source, --cacert adds a CA, and --cert with --cert-key is the client certificate.

The source can also be Cairn, and the target Redis or Valkey: that is the way back. With the flags that select or rename keys, only the target's keys with the resulting names must be absent, and flushes and --replace delete only those.

With --dir, no server is involved: the command sorts the files and builds a new data directory, which is much faster. For a cluster, run it once per node with --node, and then the commands that it prints. Scripts, and most commands with keys in several slots, need an online load. To resume an interrupted load, run the same command on the same input. A server does not start on an incomplete directory.

  cairn load 7000 products.csv --key 'product:#{id}' --index products
  cairn load 7000 orders.jsonl.gz --key 'order:#{customer.id}:#{number}'
  cairn load 7000 sales/ --key 'sale:#{id}' --rejects rejected.csv
  cairn load --demo auto
  cairn load /var/lib/redis/dump.rdb
  cairn load 7000 users.jsonl
  cairn load redis://10.0.0.9:6379 prices.csv
  cairn load commands.txt
  cairn load /var/lib/redis/appendonlydir
  cairn load --follow redis://10.0.0.5:6379 --addr 127.0.0.1:7000
  cairn load --follow redis://mover@10.0.0.5:6379 --follow-password-file mover.txt
  cairn load --follow redis://10.0.0.5:6379 --match 'bull:*' --rename 'bull:={bull}:'
  cairn load --follow redis://127.0.0.1:7000 --addr 10.0.0.5:6379 --cursor-file back
  cairn load --dir /var/lib/cairn dump.rdb
  cairn load --dir /var/lib/cairn --node 1/3 shard1.rdb shard2.rdb
  printf 'SET a 1\nSET b 2\n' | cairn load --addr 127.0.0.1:6379`
}

func (c *loadCmd) Run(out *output, access *accessFlags) error {
	if err := c.takeAddress(); err != nil {
		return err
	}
	switch {
	case (c.DryRun || c.JSON) && (c.Dir != "" || c.follows()):
		return usageError("--dry-run and --json exclude --dir and --follow")
	case c.wantsDataset() && (c.follows() || c.Demo != "" || c.Commands || c.Limit != 0):
		return usageError("--key and its options exclude --commands, --demo, --limit and --follow (or CAIRN_FOLLOW)")
	case c.Encoding != "" && (c.follows() || c.Demo != ""):
		return usageError("--encoding applies only to files")
	case c.Encoding.Validate() != nil:
		return exitError{exitUsage, c.Encoding.Validate()}
	case c.isScoped() && (c.Dir != "" || c.Demo != "" || c.wantsDataset()):
		return usageError("--namespace, --source-namespace, --match and --rename exclude --dir, --demo and --key")
	case c.checkScope() != nil:
		return c.checkScope()
	case c.CursorFile+c.ReverseCursorFile != "" && (!c.follows() || len(c.Follow) > 1 || c.Scan):
		return usageError("--cursor-file and --reverse-cursor-file require one --follow, and exclude --scan")
	case c.Dir != "":
		return c.advise(out, wire.Access{}, c.build(out))
	case c.Node != "" || c.Memory != "" || c.Config != "":
		return usageError("--node, --memory and --config require --dir")
	case len(c.File) > 1 && !c.wantsDataset():
		return usageError("several files require --dir or --key; otherwise load them into a running node one at a time")
	}
	if c.follows() && (len(c.File) > 0 || c.Demo != "") {
		return usageError("specify only one of a file, --demo and --follow (or CAIRN_FOLLOW)")
	}
	settings := access.with(c.Password)
	if c.Addr != "" {
		var err error
		if c.Addr, settings, err = access.resolve(c.Addr, c.Password); err != nil {
			return err
		}
	}
	if c.Verify && c.NoVerify {
		return usageError("--verify excludes --no-verify")
	}
	if c.follows() {
		return c.migrate(out, settings)
	}
	switch {
	case c.Scan || c.Verify || c.NoVerify:
		return usageError("--scan, --verify and --no-verify require --follow")
	case c.Replace && c.Demo != "":
		return usageError("--replace excludes --demo")
	}
	return c.advise(out, settings, c.loadOnline(out, settings))
}

func (c *loadCmd) connect(ctx context.Context, access wire.Access) (*load.Loader, error) {
	addr, err := c.target(access)
	if err != nil {
		return nil, err
	}
	return load.New(ctx, access.Endpoint(addr))
}

// loadOnline loads files or demo data into a running node or cluster.
func (c *loadCmd) loadOnline(out *output, access wire.Access) error {
	ctx, stop := interruptible()
	defer stop()
	if c.wantsDataset() {
		return c.loadDataset(ctx, out, access)
	}
	in, err := c.source(ctx)
	if err != nil {
		return err
	}
	in.left.Loss = c.losses(out)
	l, err := c.connect(ctx, access)
	if err != nil {
		return err
	}
	if !c.DryRun && !c.Partial {
		l.VerifySnapshots(&in.left)
	}
	// Generate the demo data only after connecting, because it can take seconds.
	if c.Demo != "" {
		in, err = c.demo(ctx)
	} else if !c.DryRun {
		err = l.Import()
	}
	if err != nil {
		return err
	}
	return c.load(out, l, in)
}

// loadReport is the result of --json.
type loadReport struct {
	DryRun   bool   `json:"dry_run"`
	Commands int64  `json:"commands"`
	Failed   int64  `json:"failed"`
	Keys     *int64 `json:"keys,omitempty"` // known only for exports, and with --key
	Complete bool   `json:"complete"`

	// These fields require --key.
	Skipped         int64               `json:"skipped,omitempty"` // records that did not become keys
	Index           []string            `json:"index,omitempty"`
	Preview         [][]string          `json:"preview,omitempty"`
	Rejected        int64               `json:"rejected,omitempty"` // the skipped records that --rejects has saved
	IndexFailures   []load.IndexFailure `json:"index_failures,omitempty"`
	*load.KeyCounts                     // nil after a failure, or if the target denies the count
}

// details returns the end of the summary line.
func (r *loadReport) details() (text string) {
	if r.KeyCounts != nil {
		text = ": " + r.KeyCounts.String()
	}
	failures := int64(0)
	for _, f := range r.IndexFailures {
		failures += f.Records
	}
	if failures > 0 {
		text += "; " + human.Count(failures, "indexing failure", "indexing failures")
	}
	return text
}

// load sends the input to the target, and reports the result.
func (c *loadCmd) load(out *output, l *load.Loader, in *input) error {
	run, verb := l.Load, "loaded"
	if c.DryRun {
		run, verb, in.label, in.hint = l.DryRun, "would be loaded", "Reading", ""
	}
	in.left.AllowPartial, in.left.Chunks = c.Partial, l.ReplacesKeys()
	bar := progress.NewBar(out.stderr, in.label, "records", in.size)
	l.Input, l.Scope, l.Overwrite = &in.left, c.scope(), c.Overwrite
	l.OnProblem = func(text string) { bar.Println("  " + text) }
	loaded, failed, err := run(in.each, func(done int64) {
		if in.sent != nil {
			done = in.sent.Load()
		}
		bar.Set(done)
	})
	bar.End()
	printIndented(out.stderr, in.left.Lines())
	failed += in.left.Failed
	switch {
	case errors.Is(err, load.ErrNotRestored) && c.DryRun:
		err = fmt.Errorf("%w (%d records would be loaded)", err, loaded)
	case errors.Is(err, load.ErrNotRestored):
		err = fmt.Errorf("%w (%d records were loaded)", err, loaded)
	case err != nil && !c.DryRun:
		err = fmt.Errorf("%w (%d commands were loaded before the error, %d failed)", err, loaded, failed)
	case err == nil && failed > 0:
		err = fmt.Errorf("%d of %d commands failed", failed, loaded+failed)
	}
	report := loadReport{DryRun: c.DryRun, Commands: loaded, Failed: failed, Skipped: in.left.Skipped, Preview: in.preview}
	if d := in.dataset; d != nil {
		if report.Index, report.Rejected = d.IndexInUse(), d.Rejected(); err == nil {
			report.KeyCounts, report.IndexFailures = d.Counts(), d.IndexFailures
		}
	}
	for _, f := range report.IndexFailures {
		printIndented(out.stderr, strings.Split(f.String(), "\n"))
	}
	if c.JSON {
		err = cmp.Or(err, c.checkSkipped(&in.left))
		report.Complete = err == nil
		if in.left.Export {
			report.Keys = &in.left.Keys
		}
		return cmp.Or(err, printJSON(out, report))
	}
	for _, write := range in.preview {
		fmt.Fprintln(out.stdout, strings.ToValidUTF8(human.Shorten(inlineCommand(write), 500), ""))
	}
	switch {
	case err != nil:
		return err
	case in.left.Export:
		fmt.Fprintf(out.stdout, "%s %s into %s%s\n", human.Count(in.left.Keys, "key", "keys"), verb, l, report.details())
	default:
		fmt.Fprintf(out.stdout, "%d records %s into %s\n%s", loaded, verb, l, in.hint)
	}
	return c.checkSkipped(&in.left)
}

// checkSkipped returns an error if records did not become keys, unless the user accepts that.
func (c *loadCmd) checkSkipped(left *load.LeftOut) error {
	if left.Skipped == 0 || c.Partial {
		return nil
	}
	return fmt.Errorf("%s left out (%s), which does not affect the others; pass --partial to accept this",
		human.Count(left.Skipped, "record is", "records are"), strings.Join(left.Causes(), "; "))
}

// addressForm matches a port, host:port or URL.
var addressForm = regexp.MustCompile(`^(([^/]*:)?\d{1,5}|(redis|valkey)s?://.*)$`)

// takeAddress moves a leading address from File to Addr. Data directories are often named after
// ports, so an existing path takes precedence only where it can be the input.
func (c *loadCmd) takeAddress() error {
	if len(c.File) == 0 || !addressForm.MatchString(c.File[0]) {
		return nil
	}
	if (len(c.File) == 1 || c.Dir != "" || c.Addr != "") && load.IsInput(c.File[0]) {
		return nil
	}
	switch {
	case c.Addr == "" && c.Dir == "":
		c.Addr, c.File = c.File[0], c.File[1:]
	case len(c.File) > 1 && c.Dir == "", strings.Contains(c.File[0], "://"):
		return usageError("an address as the first argument excludes --addr and --dir")
	}
	return nil
}

// target returns the address to connect to first.
func (c *loadCmd) target(access wire.Access) (string, error) {
	if c.Addr != "" {
		return c.Addr, nil
	}
	candidates := []string{"127.0.0.1:7000", "127.0.0.1:6379"}
	for _, addr := range candidates {
		ctx, cancel := context.WithTimeout(context.Background(), wire.DialTimeout)
		conn, err := access.Dial(ctx, addr)
		cancel()
		if err == nil {
			return addr, conn.Close()
		}
	}
	return "", fmt.Errorf("nothing listens on %s or %s: start a cluster (make cluster) or a node (make run), or set --addr", candidates[0], candidates[1])
}

// input is a source of commands.
type input struct {
	each        load.Records
	label, hint string
	size        int64 // 0 if unknown
	left        load.LeftOut

	// These fields are set with --key.
	sent    *atomic.Int64 // the records so far, each of which takes several commands
	dataset *load.Dataset
	preview [][]string // the first writes of a dry run
}

// paths returns the inputs, in which "-" is standard input.
func (c *loadCmd) paths() []string {
	if len(c.File) == 0 {
		return []string{"-"}
	}
	return c.File
}

// source opens the file, or standard input.
func (c *loadCmd) source(ctx context.Context) (*input, error) {
	in := &input{label: "Loading", left: load.LeftOut{Commands: c.Commands, Encoding: c.Encoding}}
	if c.Demo != "" {
		return in, nil
	}
	if c.paths()[0] == "-" {
		in.each = load.StandardInput(ctx, &in.left)
		return in, nil
	}
	var err error
	in.each, err = load.OpenFile(c.File[0], &in.left)
	if in.left.Snapshot {
		in.label = "Loading RDB"
	}
	return in, err
}

// demo generates the demo data set.
func (c *loadCmd) demo(ctx context.Context) (*input, error) {
	set, err := demo.Open(ctx, c.Demo)
	if errors.Is(err, demo.ErrUnknownSet) {
		return nil, usageError("--demo %s: %w", c.Demo, err)
	}
	if err != nil {
		return nil, err
	}
	size := set.Size
	if c.Limit > 0 {
		size = min(size, c.Limit)
	}
	return &input{each: set.Records(c.Limit), label: "Loading " + set.Description, hint: set.Hint, size: int64(size)}, nil
}
