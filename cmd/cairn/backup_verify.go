package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/restore"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

type backupVerifyCmd struct {
	URL  string `arg:"" name:"url" help:"${backup_url}"`
	Read bool   `help:"Read every object and verify its checksum."`
	JSON bool   `name:"json" help:"Print JSON."`

	Partial  bool     `help:"With --read, succeed even if the contents of some files cannot be checked."`
	Restore  string   `type:"path" help:"Restore the latest state into this new directory, check all of its data, and remove it." placeholder:"DIR"`
	Identity []string `type:"path" allowempty:"" help:"File with the private key, for --read or --restore of an encrypted backup." placeholder:"FILE"`
}

// Help is shown by "cairn backup verify --help".
func (backupVerifyCmd) Help() string {
	return `Checks that every object that the backups need exists and has the expected size. --read also verifies the contents. Neither needs
the private key, except to check the files that an earlier release uploaded without verifying them. --restore performs a real restore and
checks all keys and values. The command is designed to run on a schedule. If it has write permission, --read marks corrupt store files,
so that the next snapshot uploads them again.

Exit codes: 0 intact, 1 could not be verified, 3 an object is corrupt, missing or archived, or a shard has conflicting histories.`
}

// verification is the output of "cairn backup verify".
type verification struct {
	URL       string                  `json:"url"`
	Objects   int                     `json:"objects"`
	Bytes     int64                   `json:"bytes"`
	Read      bool                    `json:"read"`
	Newest    time.Time               `json:"newest,omitzero"` // the latest restorable time
	Damage    []restore.CorruptObject `json:"damage"`
	Conflicts []restore.Conflict      `json:"conflicts"`
	Unchecked int                     `json:"unchecked_files,omitempty"` // see restore.FileInspector
}

func (c *backupVerifyCmd) Run(out *output) error {
	ctx, stop := interruptible()
	defer stop()
	b, l, err := listBackups(ctx, c.URL)
	if err != nil {
		return err
	}
	v, unchecked, err := c.verifyObjects(ctx, out, b, l)
	if err != nil {
		return err
	}
	markCorrupt(ctx, out, b, v.CorruptData)
	report := verification{URL: b.String(), Objects: v.Objects, Bytes: v.Bytes, Read: c.Read, Unchecked: unchecked, Damage: restore.CorruptObjects(v)}
	windows := repo.Windows(l)
	report.Conflicts = restore.DescribeConflicts(windows.Conflicts)
	switch n := len(windows.Times); {
	case n > 0:
		report.Newest = windows.Times[n-1].To
	case windows.Corrupt:
		report.Damage = append(report.Damage, restore.CorruptObject{Object: "snapshots/", Problem: "nothing can be restored: " + windows.Why})
	case len(report.Damage)+len(report.Conflicts) == 0:
		return fmt.Errorf("no corruption found, but nothing can be restored yet: %s. INFO backup on the nodes shows their progress", windows.Why)
	}
	if c.Restore != "" && len(report.Conflicts) == 0 {
		problems, err := c.restore(ctx, out, b, l)
		if err != nil {
			return err
		}
		for _, p := range problems {
			report.Damage = append(report.Damage, parseProblem(p))
		}
	}
	if c.JSON {
		err = printJSON(out, report)
	} else {
		printConflicts(out.stdout, report.Conflicts)
		printCorruptObjects(out.stdout, report.Damage)
	}
	switch n := len(report.Damage); {
	case err != nil:
		return err
	case n > 0:
		return exitError{exitCorrupt, fmt.Errorf("%s is corrupt; problems found: %d", b, n)}
	case len(report.Conflicts) > 0:
		return exitError{exitCorrupt, fmt.Errorf("%s has conflicting histories; choose one with `cairn backup resolve URL --branch ID`", b)}
	case !c.JSON:
		detail := ""
		if c.Restore != "" {
			detail = ", and was restored successfully"
		} else if unchecked > 0 {
			detail = fmt.Sprintf(" as uploaded, but the contents of %d files were not checked", unchecked)
		}
		fmt.Fprintf(out.stdout, "%s is intact%s: %d objects, %s; the latest restorable time is %s, %v ago\n", b, detail, v.Objects, human.Bytes(v.Bytes),
			repo.FormatTime(report.Newest), time.Since(report.Newest).Round(time.Second))
	}
	return nil
}

// verifyObjects checks the objects, and with --read also the store files in them.
func (c *backupVerifyCmd) verifyObjects(ctx context.Context, out *output, b bucket.Bucket, l *repo.Listing) (v *repo.VerifyResult, unchecked int, err error) {
	if !c.Read {
		v, err = repo.Verify(ctx, b, l, false, nil)
		return v, 0, err
	}
	var files restore.FileInspector
	if files.Opener, err = repo.NewOpener(c.Identity); err != nil {
		return nil, 0, exitError{exitUsage, err}
	}
	var bar *progress.Bar
	v, err = repo.VerifyContents(ctx, b, l, files.Inspect, func(done, total int64) {
		if bar == nil {
			bar = progress.NewBar(out.stderr, "reading", "MiB", total>>20)
		}
		bar.Set(done >> 20)
	})
	if bar != nil {
		bar.End()
	}
	if err == nil && files.Unchecked > 0 && len(v.Problems) == 0 { // corruption has its own exit code
		err = out.policy(map[loss.Option]bool{loss.Partial: c.Partial}).Check(loss.Partial,
			"%s from an earlier release could not be checked for corruption that preceded the upload: %v",
			human.Count(files.Unchecked, "file", "files"), files.Reason)
	}
	return v, files.Unchecked, err
}

// markCorrupt makes the nodes upload the files of corrupt objects again. The command fails
// anyway, so a failure to mark them is only reported.
func markCorrupt(ctx context.Context, out *output, b bucket.Bucket, objects []string) {
	if len(objects) == 0 || bucket.ReadOnly(b) {
		return
	}
	count := human.Count(len(objects), "object", "objects")
	if err := repo.MarkCorrupt(ctx, b, objects...); err != nil {
		fmt.Fprintf(out.stderr, "Failed to mark %s as corrupt, so new snapshots may be affected too; repeat this command with write permission: %v\n", count, err)
		return
	}
	fmt.Fprintf(out.stderr, "Marked %s as corrupt, which new snapshots will not reuse. To take one now: cairn backup HOST:PORT --name NAME\n", count)
}

// restore runs the trial restore of --restore, and returns the problems found.
func (c *backupVerifyCmd) restore(ctx context.Context, out *output, b bucket.Bucket, l *repo.Listing) ([]string, error) {
	opener, err := repo.NewOpener(c.Identity)
	if err != nil {
		return nil, exitError{exitUsage, err}
	}
	problems, err := restore.Verify(ctx, b, opener, l, c.Restore, out.stderr)
	return problems, restoreError(err)
}

// parseProblem splits off the object name that a problem starts with, if any.
func parseProblem(problem string) restore.CorruptObject {
	object, rest, ok := strings.Cut(problem, ": ")
	if ok && strings.Contains(object, "/") {
		return restore.CorruptObject{Object: object, Problem: rest}
	}
	return restore.CorruptObject{Object: "the restored store", Problem: problem}
}
