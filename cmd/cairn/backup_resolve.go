package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/restore"
	"github.com/cairndb/cairn/replication/backup/repo"
)

type backupResolveCmd struct {
	URL    string   `arg:"" name:"url" help:"${backup_url}"`
	Branch []string `help:"The correct history of a shard (see backup list). Repeatable." placeholder:"ID"`
}

// Help is shown by "cairn backup resolve --help".
func (backupResolveCmd) Help() string {
	return `A shard has several histories after a copy of its data directory ran with the same backup-url, after it restarted empty, or
after its data directory was rolled back. This command records which one is correct, so that restores no longer need --branch and the alert
ends. It deletes nothing, and can be run again to change the decision.

First stop the nodes that write the other histories, or give them another backup-url: any further write renews the conflict.`
}

func (c *backupResolveCmd) Run(out *output) error {
	ctx, stop := interruptible()
	defer stop()
	b, l, err := listBackups(ctx, c.URL)
	if err != nil {
		return err
	}
	dismissed, err := repo.Resolve(ctx, b, l, strings.Join(c.Branch, ","))
	if errors.Is(err, repo.ErrNoConflict) {
		fmt.Fprintln(out.stdout, err)
		return nil
	}
	if err != nil {
		return err
	}
	for _, branch := range dismissed {
		fmt.Fprintf(out.stdout, "dismissed %v\n", branch)
	}
	if l, err = repo.Load(ctx, b); err != nil {
		return err
	}
	if left := repo.Conflicts(l); len(left) > 0 {
		return fmt.Errorf("a conflict remains, in another shard or because a dismissed history is still being written: %w", &repo.AmbiguousError{Conflicts: left})
	}
	fmt.Fprintln(out.stdout, repo.ErrNoConflict)
	return nil
}

func printConflicts(out io.Writer, conflicts []restore.Conflict) {
	for _, c := range conflicts {
		fmt.Fprintln(out, "CONFLICT", c)
	}
}
