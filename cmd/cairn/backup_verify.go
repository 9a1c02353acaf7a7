package main

import (
	"fmt"
	"time"

	"github.com/cairndb/cairn/replication/backup/repo"
)

type backupVerifyCmd struct {
	URL  string `arg:"" name:"url" help:"${backup_url}"`
	Read bool   `help:"Read every byte, and compare checksums."`
	JSON bool   `name:"json" help:"Print JSON."`

	Restore  string   `type:"path" help:"Restore the newest moment into this new folder, look at everything there, and remove it." placeholder:"DIR"`
	Identity []string `type:"path" allowempty:"" help:"File with the private key, for --restore of an encrypted backup." placeholder:"FILE"`
}

// Help is shown by "cairn backup verify --help".
func (backupVerifyCmd) Help() string {
	return `Looks whether all objects that the backups need are there with their sizes; with --read also whether their bytes are those that were
stored. That needs no private key. --restore is a real restore, and a look at all keys and values in it. Made to be run by a timer.

Exit codes: 0 sound, 1 could not be looked at, 3 something is damaged, missing or archived, or a shard has conflicting histories.`
}

// verification is what the command tells.
type verification struct {
	URL       string            `json:"url"`
	Objects   int               `json:"objects"`
	Bytes     int64             `json:"bytes"`
	Read      bool              `json:"read"`
	Newest    time.Time         `json:"newest,omitzero"` // the newest moment that can be restored
	Damage    []damagedInBucket `json:"damage"`
	Conflicts []backupConflict  `json:"conflicts"`
}

func (c *backupVerifyCmd) Run(out *output) error {
	ctx, stop := interruptible()
	defer stop()
	b, l, err := listBackups(ctx, c.URL)
	if err != nil {
		return err
	}
	var bar *progress
	v, err := repo.Verify(ctx, b, l, c.Read, func(done, total int64) {
		if bar == nil {
			bar = newProgress(out.stderr, "reading", "MiB", total>>20)
		}
		bar.set(done >> 20)
	})
	if bar != nil {
		bar.end()
	}
	if err != nil {
		return err
	}
	report := verification{URL: b.String(), Objects: v.Objects, Bytes: v.Bytes, Read: c.Read, Damage: damages(v)}
	reach := repo.Windows(l)
	report.Conflicts = describeConflicts(reach.Conflicts)
	switch n := len(reach.Times); {
	case n > 0:
		report.Newest = reach.Times[n-1].To
	case reach.Damage:
		report.Damage = append(report.Damage, damagedInBucket{"snapshots/", "nothing can be restored: " + reach.Why})
	case len(report.Damage)+len(report.Conflicts) == 0:
		return fmt.Errorf("nothing is damaged, but nothing can be restored yet: %s. INFO backup on the nodes tells how far they are", reach.Why)
	}
	if c.Restore != "" && len(report.Conflicts) == 0 {
		problems, err := verifyByRestore(ctx, out, b, l, c.Restore, c.Identity)
		if err != nil {
			return err
		}
		for _, p := range problems {
			report.Damage = append(report.Damage, damageFound(p))
		}
	}
	if c.JSON {
		err = printJSON(out, report)
	} else {
		printConflicts(out.stdout, report.Conflicts)
		printDamage(out.stdout, report.Damage)
	}
	switch n := len(report.Damage); {
	case err != nil:
		return err
	case n > 0:
		return exitError{exitDamage, fmt.Errorf("%s is damaged; problems found: %d", b, n)}
	case len(report.Conflicts) > 0:
		return exitError{exitDamage, fmt.Errorf("%s has conflicting histories; choose one with `cairn backup resolve URL --branch ID`", b)}
	case !c.JSON:
		restored := ""
		if c.Restore != "" {
			restored = ", and was restored whole"
		}
		fmt.Fprintf(out.stdout, "%s is sound%s: %d objects, %s; the newest moment is of %s, %v ago\n", b, restored, v.Objects, bytesText(v.Bytes),
			repo.FormatTime(report.Newest), time.Since(report.Newest).Round(time.Second))
	}
	return nil
}
