package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/replication/backup/repo"
)

type backupPruneCmd struct {
	URL  string `arg:"" name:"url" help:"${backup_url}"`
	Keep *days  `help:"For how long back any moment can still be restored; what the nodes promise (backup-keep) if it is left out."`
	JSON bool   `name:"json" help:"Print JSON."`

	DryRun bool `help:"Only tell how much would be deleted."`
}

// Help is shown by "cairn backup prune --help".
func (backupPruneCmd) Help() string {
	return `The nodes do the same once a day with backup-keep, if the storage lets them delete. It may run while backups are made, and more than
once at a time. What leaves the time to keep is deleted two days later, so that restores come to their end. The newest moment that can be
restored stays, however old it is, and so do the backups that "cairn backup keep" has marked.`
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
		b, verb = repo.Rehearse(b), "would be deleted"
	}
	keep := repo.Promised
	if c.Keep != nil {
		keep = time.Duration(*c.Keep)
	}
	p, err := repo.Prune(ctx, b, "", keep, time.Now())
	if err != nil {
		return err
	}
	if p.UploadsUnchecked != "" {
		fmt.Fprintf(out.stderr, "WARNING: incomplete uploads were not removed; use a lifecycle rule for them: %s\n", p.UploadsUnchecked)
	}
	if c.JSON {
		return printJSON(out, map[string]any{"url": b.String(), "objects": p.Objects, "bytes": p.Bytes})
	}
	fmt.Fprintf(out.stdout, "%d objects %s; files' data among them: %s\n", p.Objects, verb, bytesText(p.Bytes))
	return nil
}

type backupKeepCmd struct {
	URL     string `arg:"" name:"url" help:"${backup_url}"`
	Name    string `arg:"" help:"The backup's name."`
	Release bool   `help:"Let it go again: it is deleted when it is older than the time to keep."`
}

func (c *backupKeepCmd) Run(out *output) error {
	ctx, stop := interruptible()
	defer stop()
	b, _, err := openBackups(c.URL, nil)
	if err != nil {
		return err
	}
	cut, err := repo.Keep(ctx, b, c.Name, !c.Release)
	if errors.Is(err, repo.ErrNoCut) {
		return fmt.Errorf("%w; `cairn backup list` shows those that there are", err)
	}
	if err != nil {
		return err
	}
	what := "is kept until it is released (--release)"
	if c.Release {
		what = "is deleted when it is older than the time to keep"
	}
	fmt.Fprintf(out.stdout, "%s of %s %s\n", cut.Title, repo.FormatTime(time.UnixMilli(cut.Wall)), what)
	return nil
}
