package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

type backupPruneCmd struct {
	URL  string `arg:"" name:"url" help:"${backup_url}"`
	Keep *days  `help:"The retention period for point-in-time recovery (default: the nodes' backup-keep)."`
	JSON bool   `name:"json" help:"Print JSON."`

	DryRun bool `help:"Report how much would be deleted, without deleting it."`
}

// Help is shown by "cairn backup prune --help".
func (backupPruneCmd) Help() string {
	return `The nodes prune once a day according to backup-keep, if they have delete permission. Pruning can run concurrently with backups
and with other prunes. Objects are deleted two days after they leave the retention period, so that running restores can finish. The latest
restorable state is always retained, however old it is, and so are backups marked with "cairn backup keep".`
}

func (c *backupPruneCmd) Run(out *output) error {
	ctx, stop := interruptible()
	defer stop()
	b, _, err := openBackups(c.URL, nil)
	if err != nil {
		return err
	}
	verb := "deleted"
	if c.DryRun {
		b, verb = repo.DryRun(b), "would be deleted"
	}
	keep := repo.ConfiguredRetention
	if c.Keep != nil {
		keep = time.Duration(*c.Keep)
	}
	p, err := repo.Prune(ctx, b, "", keep, time.Now())
	if err != nil {
		return err
	}
	if p.Unusable != "" {
		fmt.Fprintf(out.stderr, "retained an older snapshot and its log, which restores need because the next one is unusable: %s\n", p.Unusable)
	}
	if p.UploadsUnchecked != "" {
		fmt.Fprintf(out.stderr, "incomplete uploads belong to no backup, and are left to a lifecycle rule: %s\n", p.UploadsUnchecked)
	}
	if c.JSON {
		return printJSON(out, map[string]any{"url": b.String(), "objects": p.Objects, "bytes": p.Bytes})
	}
	fmt.Fprintf(out.stdout, "%d objects %s, including %s of data files\n", p.Objects, verb, human.Bytes(p.Bytes))
	return nil
}

type backupKeepCmd struct {
	URL     string `arg:"" name:"url" help:"${backup_url}"`
	Name    string `arg:"" help:"The backup's name."`
	Release bool   `help:"Release the backup, so that it is deleted after the retention period."`
}

func (c *backupKeepCmd) Run(out *output) error {
	ctx, stop := interruptible()
	defer stop()
	b, _, err := openBackups(c.URL, nil)
	if err != nil {
		return err
	}
	if c.Release {
		err = c.release(ctx, out, b)
	} else {
		err = c.keep(ctx, out, b)
	}
	if errors.Is(err, repo.ErrNoCut) {
		return fmt.Errorf("%w; `cairn backup list` shows the available names", err)
	}
	return err
}

func (c *backupKeepCmd) keep(ctx context.Context, out *output, b bucket.Bucket) error {
	cut, err := repo.Keep(ctx, b, c.Name)
	if err != nil {
		return err
	}
	c.printStatus(out, cut.Wall, "is kept until it is released (--release)")
	return nil
}

func (c *backupKeepCmd) release(ctx context.Context, out *output, b bucket.Bucket) error {
	released, stillKept, err := repo.Release(ctx, b, c.Name)
	if err != nil {
		return err
	}
	for _, k := range released {
		c.printStatus(out, k.Wall, "will be deleted after the retention period")
	}
	if stillKept != nil {
		c.printStatus(out, stillKept.Wall, "is intact and remains kept; repeat the command to release it too")
	}
	return nil
}

func (c *backupKeepCmd) printStatus(out *output, wall int64, status string) {
	fmt.Fprintf(out.stdout, "%s of %s %s\n", c.Name, repo.FormatTime(time.UnixMilli(wall)), status)
}
