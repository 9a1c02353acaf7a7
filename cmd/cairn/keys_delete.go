package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
)

type keysDeleteCmd struct {
	keyScanFlags `embed:""`
	Match        string `required:"" placeholder:"PATTERN" help:"Delete the keys that match this glob pattern, as in SCAN."`
	DB           int    `name:"db" default:"0" help:"The database in which to delete."`
	Rate         int64  `default:"50000" help:"Maximum number of keys to delete per second on each node; 0 is unlimited."`
	ScanRate     int64  `default:"1000000" help:"Maximum number of keys to examine per second on each node; 0 is unlimited."`
	changeFlags  `embed:""`
}

// Help is shown by "cairn keys delete --help".
func (keysDeleteCmd) Help() string {
	return `Shows how many keys match, with examples, asks for confirmation, and deletes them while the nodes stay online.
It continues through failovers and slot migrations, and can be interrupted and run again. Exit code 0 means that all keys that matched
at the start are gone. Quote the pattern, so that the shell does not expand it.

  cairn keys delete 10.0.0.1:7000 --match 'session:*' --dry-run
  cairn keys delete 10.0.0.1:7000 --match 'cache:v1:*' --rate 5000 --yes
  cairn keys delete 6379 --match '*:tmp' --db 2`
}

// keysDeleteResult is the output of --json.
type keysDeleteResult struct {
	Match   string          `json:"match"`
	DB      int             `json:"db"`
	DryRun  bool            `json:"dry_run"`
	Plan    keysDeletePlan  `json:"plan"`
	Deleted keytool.Deleted `json:"deleted"`
	// Complete is set if no key that matched at the start remains.
	Complete bool   `json:"complete"`
	Error    string `json:"error,omitempty"`
}

type keysDeletePlan struct {
	Exact      bool          `json:"exact"`
	Keys       int64         `json:"keys"`
	KeysMargin int64         `json:"keys_margin"`
	Bytes      int64         `json:"bytes"`
	Everything bool          `json:"everything"`
	Examples   []record.Name `json:"examples"`
}

func (c *keysDeleteCmd) Run(out *output, access *accessFlags) error {
	if c.DB < 0 || c.Rate < 0 || c.ScanRate < 0 {
		return usageError("--db, --rate and --scan-rate must not be negative")
	}
	ctx, stop := interruptible()
	defer stop()
	client, err := c.open(ctx, out, access)
	if err != nil {
		return err
	}
	defer client.Close()
	result := keysDeleteResult{Match: c.Match, DB: c.DB, DryRun: c.DryRun}
	if result.Plan, err = c.plan(ctx, out, client); err != nil {
		return err
	}
	question := "Delete these keys?"
	if result.Plan.Everything {
		question = "Delete EVERY key?"
	}
	var approved bool
	if result.Complete = result.Plan.Exact && result.Plan.Keys == 0 && !c.Yes; result.Complete {
		fmt.Fprintln(c.text(out), "Nothing to delete.")
	} else if approved, err = c.approve(ctx, out, question); err != nil {
		return err
	}
	if approved {
		result.Deleted, err = c.execute(ctx, out, client)
		if result.Complete = err == nil; err != nil {
			result.Error = err.Error()
		}
	}
	if c.JSON {
		return errors.Join(err, printJSON(out, result))
	}
	return err
}

func (c *keysDeleteCmd) plan(ctx context.Context, out *output, client *keytool.Client) (keysDeletePlan, error) {
	u, err := client.Usage(ctx, keytool.UsageOptions{
		DB: c.DB, Match: c.Match, Rate: c.ScanRate, Depth: 1, Deletable: true,
	})
	if err != nil {
		return keysDeletePlan{}, err
	}
	if u.Exact && u.Root.Keys == 0 && u.Denied > 0 {
		return keysDeletePlan{}, fmt.Errorf("nothing was changed: this user may not delete any of the matching keys (%s)", keytool.Keys(u.Denied))
	}
	dbs, _, err := client.Databases(ctx)
	if err != nil {
		return keysDeletePlan{}, err
	}
	u.PrintPlan(c.text(out), c.Match)
	if u.Root.Keys == 0 && !strings.ContainsAny(c.Match, `*?[\`) {
		fmt.Fprintln(c.text(out), "The pattern has no wildcard, so it matches only the key of that name. To match a prefix, append *.")
	}
	if dbs = slices.DeleteFunc(dbs, func(db int) bool { return db == c.DB }); len(dbs) > 0 {
		fmt.Fprintf(c.text(out), "Other databases with keys are not affected (see --db): %v\n", dbs)
	}
	return keysDeletePlan{
		Exact: u.Exact, Keys: u.Root.Keys, KeysMargin: u.Root.KeysMargin, Bytes: u.Root.Bytes,
		Everything: u.Everything(c.Match), Examples: record.Names(u.Examples),
	}, nil
}

func (c *keysDeleteCmd) execute(ctx context.Context, out *output, client *keytool.Client) (keytool.Deleted, error) {
	set, end := keyScanBar(out.stderr)
	deleted, err := client.Delete(ctx, keytool.Selection{DB: c.DB, Match: c.Match, Rate: c.ScanRate, DeleteRate: c.Rate, Progress: set})
	end()
	fmt.Fprintf(c.text(out), "Deleted %s (%s).\n", keytool.Keys(deleted.Keys), human.Bytes(deleted.Bytes))
	switch {
	case err != nil && ctx.Err() != nil:
		err = errors.New("interrupted; run the command again to delete the remaining keys")
	case err != nil:
		err = fmt.Errorf("%w; matching keys may remain, and the command can be run again", err)
	case deleted.Denied > 0:
		err = fmt.Errorf("this user may not delete %s that the pattern matches", keytool.Keys(deleted.Denied))
	}
	return deleted, err
}
