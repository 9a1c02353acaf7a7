package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/namedbackup"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/wire"
)

// backupNowCmd makes a named backup.
type backupNowCmd struct {
	Node         string `arg:"" help:"Any node: a port, host:port or URL."`
	Name         string `required:"" help:"The backup's name: letters, digits, '-', '_' and '.'."`
	Wait         bool   `default:"true" negatable:"" help:"Wait until the backup is completely uploaded."`
	passwordFlag `embed:""`
	JSON         bool `name:"json" help:"Print JSON."`

	AllowInexact   bool          `help:"If the shards cannot be paused at one instant, back them up a few milliseconds apart."`
	StorageTimeout time.Duration `default:"30s" help:"Fail if a node's uploads keep failing for this long; 0 waits indefinitely."`
}

// Help is shown by "cairn backup now --help".
func (backupNowCmd) Help() string {
	return `Backs up the current state under a name. To restore it, run: cairn restore URL DIR --at NAME. The backup excludes writes made
after the command was given. Files that are already in the storage are not uploaded again.`
}

func (c *backupNowCmd) Run(out *output, access *accessFlags) error {
	addr, settings, err := access.resolve(c.Node, c.Password)
	if err != nil {
		return err
	}
	c.Node = addr
	ctx, stop := interruptible()
	defer stop()
	return c.run(ctx, settings, out)
}

func (c *backupNowCmd) run(ctx context.Context, access wire.Access, out *output) error {
	if err := repo.CheckName(c.Name); err != nil {
		return exitError{exitUsage, err}
	}
	if c.StorageTimeout < 0 {
		return usageError("--storage-timeout must not be negative")
	}
	result, err := namedbackup.Make(ctx, namedbackup.Request{
		Addr: c.Node, Name: c.Name, Access: access,
		Background: !c.Wait, StorageTimeout: c.StorageTimeout, Progress: out.stderr,
		Losses: out.policy(map[loss.Option]bool{loss.AllowInexact: c.AllowInexact}),
	})
	switch {
	case errors.Is(err, namedbackup.ErrNeedsCoordinator):
		return usageError("--no-wait requires a standalone node: this command coordinates the backup of a cluster")
	case err != nil:
		return err
	case !c.Wait:
		fmt.Fprintf(out.stdout, "%s was started; the node completes it in the background\n", c.Name)
	case c.JSON:
		return printJSON(out, result)
	default:
		printBackup(out.stdout, result)
	}
	return nil
}

func printBackup(w io.Writer, r *namedbackup.Result) {
	for _, s := range r.Shards {
		fmt.Fprintf(w, "slots %-24s snapshot by %s, %d new of %d files, %s of %s\n", human.Shorten(s.Slots, 23), s.SnapshotBy, s.FilesSent, s.Files, human.Bytes(s.BytesSent), human.Bytes(s.Bytes))
	}
	how := ""
	switch {
	case r.Exact && len(r.Shards) > 0:
		how = fmt.Sprintf("exact, writes paused for %.1f ms; ", r.PausedMillis)
	case !r.Exact:
		how = "each shard at about the same time; "
	}
	fmt.Fprintf(w, "%s  %s%s, %s; %d new of %d files, %s sent in %.1f s\n", r.Name, how, repo.FormatTime(r.Time), human.Bytes(r.Bytes),
		r.FilesSent, r.Files, human.Bytes(r.BytesSent), r.Seconds)
}
