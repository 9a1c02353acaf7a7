package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/backup/restore"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/shell"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/timespec"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/wire"
)

// restoreCmd restores a backup to a data directory, an RDB file or a running cluster.
type restoreCmd struct {
	URL       string   `arg:"" name:"url" help:"The backup location: file:///path or s3://bucket/prefix?endpoint=https://host."`
	Dir       string   `arg:"" optional:"" type:"path" help:"The data directory to create."`
	At        string   `help:"The point in time or the name of the backup to restore (default: the latest state)." placeholder:"TIME|NAME"`
	Identity  []string `help:"File with the private key, if the backup is encrypted." placeholder:"FILE" type:"path" allowempty:""`
	Node      string   `help:"Restore only this node's share of the slots: 2/5 is the second of five nodes." placeholder:"N/OF" xor:"slots"`
	Slots     []string `help:"Restore only these slots, such as 0-5460,7000. Repeatable." sep:"none" placeholder:"RANGES" xor:"slots"`
	TTL       string   `name:"ttl" enum:"keep,shift,none" default:"keep" help:"How to restore TTLs: keep retains the expiry times, so keys that have since expired are dropped; shift retains the remaining TTLs; none removes all expiry."`
	Branch    []string `help:"The history to restore, if a shard has several (see backup list). Repeatable." placeholder:"ID"`
	RDB       string   `name:"rdb" help:"Write a Redis RDB file instead of a data directory. DIR is then the scratch directory (default: next to the file)." placeholder:"FILE" type:"path"`
	RDBFormat string   `name:"rdb-format" enum:"redis,valkey,cairn" default:"redis" help:"The server to write --rdb for: redis, valkey or cairn. Only cairn keeps vector sets, search indexes, dictionaries and the idempotency IDs of streams."`
	Partial   bool     `help:"Omit what cannot be restored, such as values that the format of --rdb cannot hold."`
	DryRun    bool     `help:"Show the plan, the download size and the estimated duration, without restoring."`

	intoFlags `embed:""`
}

// Help is shown by "cairn restore --help".
func (restoreCmd) Help() string {
	return `Creates a data directory for "cairn server" with the exact state at a point in time or of a named backup. A cluster
can be restored onto any number of nodes: run the command once per node, and then the commands that it prints.

  cairn restore file:///mnt/backup /var/lib/cairn
  cairn restore s3://acme/cairn /var/lib/cairn --at "2026-12-20 08:14" --identity key.txt
  cairn restore s3://acme/cairn /var/lib/cairn --at before-deploy --identity key.txt
  cairn restore s3://acme/cairn /var/lib/cairn --at before-deploy --node 1/3
  cairn restore s3://acme/cairn --at before-deploy --rdb dump.rdb

To restore keys into a running cluster, under a prefix or over the current keys:

  cairn restore s3://acme/cairn --into 10.0.0.1:7000 --key user:42 --at "yesterday 12:00" --prefix old:
  cairn restore s3://acme/cairn --into 10.0.0.1:7000 --match 'cart:*' --at before-deploy --replace

At a terminal, a restore that can overwrite or delete keys other than those named with --key shows its plan
and asks for confirmation. Without a terminal, there is no prompt.

Times are local unless a zone is given: "2026-12-20T08:14:05Z", "08:14", "yesterday 12:00", "90m ago".
To resume an interrupted restore, run the same command again. A server does not start on an incomplete one.`
}

// intoFlags are the flags of a restore into a running node or cluster.
type intoFlags struct {
	Into         string   `help:"Copy keys into this running node or cluster: a port, host:port or URL. DIR is then the scratch directory." placeholder:"ADDR" group:"Into a running cluster"`
	Key          []string `help:"Restore this key. Repeatable." sep:"none" allowempty:"" placeholder:"NAME" group:"Into a running cluster"`
	KeyHex       []string `help:"Like --key, with a binary name in hexadecimal digits." placeholder:"DIGITS" group:"Into a running cluster"`
	Match        []string `help:"Restore the keys that match this glob pattern. Repeatable." sep:"none" placeholder:"PATTERN" group:"Into a running cluster"`
	DB           []int    `name:"db" help:"Restore only this database. Repeatable." placeholder:"N" group:"Into a running cluster"`
	Prefix       string   `help:"Prepend this text to the names of the restored keys." xor:"where" placeholder:"TEXT" group:"Into a running cluster"`
	Replace      bool     `help:"Overwrite the current keys." xor:"where" group:"Into a running cluster"`
	Exact        bool     `help:"With --replace, also delete selected keys that are not in the backup." group:"Into a running cluster"`
	Flush        bool     `help:"With --replace, first empty the selected slots, which corrupt ones require. The default for --at is then the current time." group:"Into a running cluster"`
	Yes          bool     `short:"y" help:"Do not ask for confirmation at a terminal." group:"Into a running cluster"`
	passwordFlag `embed:"" set:"password_help=The password for --into." group:"Into a running cluster"`
}

// check validates the flags, and adds the names of --key-hex to Key.
func (o *intoFlags) check() error {
	for _, digits := range o.KeyHex {
		name, err := hexKey("--key-hex", digits)
		if err != nil {
			return err
		}
		o.Key = append(o.Key, name)
	}
	switch {
	case o.Into == "" && (len(o.Key)+len(o.Match)+len(o.DB) > 0 || o.Prefix != "" || o.Replace || o.Exact):
		return errors.New("--key, --match, --db, --prefix, --replace and --exact need --into")
	case o.Into != "" && o.Prefix == "" && !o.Replace:
		return errors.New("--into needs --prefix, to restore keys under new names, or --replace, to overwrite the current keys")
	case o.Flush && (!o.Replace || o.Exact || len(o.Key)+len(o.Match)+len(o.DB) > 0):
		return errors.New("--flush restores entire slots: it needs --into and --replace, and excludes --key, --match, --db and --exact")
	case o.Exact && !o.Replace:
		return errors.New("--exact needs --replace")
	}
	for _, db := range o.DB {
		if db < 0 || db >= engine.MaxDatabases {
			return fmt.Errorf("--db %d: a database number is from 0 to %d", db, engine.MaxDatabases-1)
		}
	}
	return nil
}

func (c *restoreCmd) Run(out *output, access *accessFlags) error {
	if err := c.check(); err != nil {
		return exitError{exitUsage, err}
	}
	switch {
	case c.Dir == "" && c.Into == "" && c.RDB == "":
		return usageError("no destination: specify a new data directory, a running node or cluster with --into, or a file with --rdb")
	case c.Into != "" && c.RDB != "":
		return usageError("--into and --rdb are mutually exclusive")
	}
	if err := checkFileName("--rdb", c.RDB, "rdb"); err != nil {
		return err
	}
	b, opener, err := openBackups(c.URL, c.Identity)
	if err != nil {
		return err
	}
	ctx, stop := interruptible()
	defer stop()
	job := restore.NewJob(b, opener, restore.Request{
		URL: c.URL, At: c.At, Branch: strings.Join(c.Branch, ","), Node: c.Node, Slots: strings.Join(c.Slots, ","),
		TTL: backup.TTL(c.TTL), DryRun: c.DryRun, Command: shell.Command(os.Args), Stdout: out.stdout, Stderr: out.stderr,
		Losses: out.policy(map[loss.Option]bool{loss.Partial: c.Partial}),
	})
	err = c.run(ctx, job, out, access)
	if ctx.Err() != nil && !errors.Is(err, errDeclined) {
		return c.interrupted(job.PointInTime())
	}
	return restoreError(restore.Explain(err))
}

func (c *restoreCmd) run(ctx context.Context, job *restore.Job, out *output, access *accessFlags) error {
	switch {
	case c.Into != "":
		addr, a, err := access.resolve(c.Into, c.Password)
		if err != nil {
			return err
		}
		return job.IntoCluster(ctx, c.Dir, c.into(out, a.Endpoint(addr)))
	case c.RDB != "":
		return job.ToRDB(ctx, c.Dir, c.RDB, rdb.Format(c.RDBFormat))
	}
	slots, err := job.ToDir(ctx, c.Dir)
	if err == nil && !c.DryRun {
		printNextSteps(out.stdout, c.Dir, slots)
	}
	return err
}

func (o *intoFlags) into(out *output, target wire.Endpoint) restore.IntoOptions {
	into := restore.IntoOptions{
		Target: target, Keys: o.Key, Patterns: o.Match, Databases: o.DB,
		Prefix: o.Prefix, Replace: o.Replace, Exact: o.Exact, Flush: o.Flush,
	}
	if !o.Yes && out.interactive() {
		into.Confirm = func(ctx context.Context, plan string) error {
			fmt.Fprint(out.terminal.out, plan)
			return out.confirm(ctx, "Restore into the running database?")
		}
	}
	return into
}

// interrupted explains how to finish a restore that a signal has stopped. moment is the point in
// time being restored.
func (c *restoreCmd) interrupted(moment time.Time) error {
	hint := ""
	if c.Into != "" && !moment.IsZero() && (c.At == "" || timespec.IsRelative(c.At)) {
		// Unlike a data directory, a running cluster keeps no record of the chosen time.
		hint = fmt.Sprintf(" with --at %q", repo.FormatTime(moment))
	}
	return fmt.Errorf("stopped before the restore was complete; to finish it, run this again%s: %s", hint, shell.Command(os.Args))
}

// restoreError attaches the exit code to an error of package restore.
func restoreError(err error) error {
	if errors.As(err, new(restore.RequestError)) {
		return exitError{exitUsage, err}
	}
	if restore.IsCorruptSnapshot(err) {
		return exitError{exitCorrupt, err}
	}
	return err
}

// printNextSteps prints the commands that serve a new data directory: as the cluster node that owns
// slots, or standalone if slots is nil.
func printNextSteps(w io.Writer, path string, slots *slotmap.Set) {
	dir := shell.Quote(path)
	if slots == nil {
		fmt.Fprintf(w, "%s is ready; to serve it: cairn server --dir %s\n", path, dir)
		return
	}
	var ranges strings.Builder
	for _, r := range slots.Ranges() {
		fmt.Fprintf(&ranges, " %d %d", r.First, r.Last)
	}
	fmt.Fprintf(w, "%s is ready. To serve it as a node of a new cluster, set \"cluster-bus-secret\" to a long random string in a file that only you can read,\n", path)
	fmt.Fprintf(w, "such as cairn.conf. Use the same secret on every node:\n  cairn server cairn.conf --dir %s --cluster-enabled yes --port 7000\n", dir)
	fmt.Fprintf(w, "  redis-cli -p 7000 CLUSTER ADDSLOTSRANGE%s\n", ranges.String())
	if slots.Len() < slotmap.Slots {
		fmt.Fprintf(w, "When all nodes are running, run this on every node except the first:\n  redis-cli -p 7000 CLUSTER MEET <IP address of the first> 7000\n")
	}
}
