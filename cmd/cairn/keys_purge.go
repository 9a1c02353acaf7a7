package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/replication/backup/repo"
)

type keysPurgeCmd struct {
	target      `embed:""`
	Rollbacks   bool     `help:"Also delete rollback files, which may hold the only copy of a write."`
	Resume      bool     `help:"Wait for the last purge instead of starting one. It does not cover later deletions."`
	Forget      []string `placeholder:"ADDR" help:"Stop counting a former replica or primary of a standalone node as a member. Repeatable."`
	changeFlags `embed:""`
	adminFlags  `embed:"" set:"timeout=5s"`
	Wait        time.Duration `default:"20s" help:"How long to wait for an unreachable or disconnected member, and for slot migrations."`
}

// Help is shown by "cairn keys purge --help".
func (keysPurgeCmd) Help() string {
	return `Deleted, overwritten and expired values stay in a node's files for a while. This command erases them from the store,
log and search indexes of every member, while the nodes stay online, and lists the backups that still contain them.
It changes no key. Exit code 0 means that every member has confirmed. After Ctrl-C or a restart, the nodes continue.

  cairn keys delete 10.0.0.1:7000 --match 'acme:*' --yes && cairn keys purge 10.0.0.1:7000 --yes
  cairn keys purge 7000 --resume --json`
}

func (c *keysPurgeCmd) Run(out *output, access *accessFlags) error {
	client, seeds, err := c.connect(access, c.Addr)
	if err != nil {
		return err
	}
	if c.Wait <= 0 {
		return usageError("--wait %v: must be positive", c.Wait)
	}
	if err := checkSeeds(c.Timeout, c.Forget...); err != nil {
		return err
	}
	status := progress.NewStatus(out.stderr)
	purge := &admin.Purge{
		Client: *client, Wait: c.Wait, Resume: c.Resume, Rollbacks: c.Rollbacks, Forget: c.Forget,
		Progress: func(line string) { status.Set(human.Shorten(line, 110), false) },
		Event:    func(line string) { status.Printf("%s", line) },
	}
	ctx, stop := interruptible()
	defer stop()
	plan, err := purge.Plan(ctx, seeds[0])
	defer purge.Close()
	if err == nil {
		err = c.present(out, plan)
	}
	if err != nil {
		err = fmt.Errorf("nothing was changed: %w", err)
		return c.finish(out, admin.PurgeResult{Error: err.Error()}, err)
	}
	c.Yes = c.Yes || c.Resume && !c.Rollbacks // the purge has been approved before
	if approved, err := c.approve(ctx, out, "Purge?"); err != nil {
		return err
	} else if !approved {
		return c.finish(out, plan, nil)
	}
	result, err := purge.Run(ctx)
	status.End()
	fmt.Fprint(c.text(out), result)
	if err != nil && ctx.Err() != nil && !result.Time.IsZero() {
		err = errors.New("interrupted; the nodes continue. Run the command with --resume to wait for them, " +
			"or without it to include later deletions")
	}
	return c.finish(out, result, err)
}

// present prints the plan, and fails if it would delete rollback files without permission.
func (c *keysPurgeCmd) present(out *output, plan *admin.PurgePlan) error {
	if len(plan.RollbackFiles) > 0 {
		err := out.policy(map[loss.Option]bool{loss.Rollbacks: c.Rollbacks}).Check(loss.Rollbacks,
			"a purge deletes these rollback files, which may hold the only copy of a write: %s", strings.Join(plan.RollbackFiles, ", "))
		if err != nil {
			return err
		}
	}
	w, nodes := c.text(out), human.Count(len(plan.Members), "node", "nodes")
	if c.Resume {
		fmt.Fprintf(w, "Wait for the last purge on %s.\n", nodes)
	} else {
		fmt.Fprintf(w, "Erase deleted data from %s, by rewriting the store and discarding the log.\n", nodes)
	}
	if !c.Resume && !plan.Unfinished.IsZero() {
		fmt.Fprintf(w, "This extends the unfinished purge of %s to all deletions up to now.\n", repo.FormatTime(plan.Unfinished))
	}
	if len(plan.Unreachable) > 0 {
		fmt.Fprintf(w, "Unreachable, and purged on return: %s\n", strings.Join(plan.Unreachable, ", "))
	}
	return nil
}
