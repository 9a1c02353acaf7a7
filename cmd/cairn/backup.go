package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/restore"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

type backupCmd struct {
	Now     backupNowCmd     `cmd:"" default:"withargs" help:"Create a named backup: cairn backup HOST:PORT --name NAME."`
	Key     backupKeyCmd     `cmd:"" help:"Generate a key pair for encrypted backups."`
	List    backupListCmd    `cmd:"" help:"List the recovery windows and named backups."`
	Verify  backupVerifyCmd  `cmd:"" help:"Verify that backups are complete and not corrupt."`
	Prune   backupPruneCmd   `cmd:"" help:"Delete expired backups and unreferenced objects."`
	Keep    backupKeepCmd    `cmd:"" help:"Keep a named backup indefinitely, or release it."`
	Resolve backupResolveCmd `cmd:"" help:"Record which history is correct if a shard has several."`
}

// Help is shown by "cairn backup --help".
func (backupCmd) Help() string {
	return `A node backs up continuously if its configuration sets backup-url and backup-recipients.

  cairn backup key backup.key                    run once; store the file away from the nodes
  cairn backup 10.0.0.1:7000 --name before-deploy
  cairn backup list s3://acme/cairn
  cairn backup verify s3://acme/cairn --read     exit code 3 if a backup is corrupt

Credentials for S3 come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or from the AWS credentials file.`
}

const urlHelp = "The backup location: file:///path or s3://bucket/prefix?endpoint=https://host."

// days is a command-line duration that also accepts days, such as 30d.
type days time.Duration

func (d *days) UnmarshalText(text []byte) error {
	s := string(text)
	if n, ok := strings.CutSuffix(s, "d"); ok {
		count, err := strconv.ParseUint(n, 10, 16)
		if err != nil {
			return fmt.Errorf("%q is not a duration: expected a value such as 30d or 12h", s)
		}
		*d = days(time.Duration(count) * 24 * time.Hour)
		return nil
	}
	t, err := time.ParseDuration(s)
	if err != nil || t < 0 {
		return fmt.Errorf("%q is not a duration: expected a value such as 30d or 12h", s)
	}
	*d = days(t)
	return nil
}

const storageRetryTimeout = restore.StorageRetryTimeout

func openBackups(url string, identities []string) (bucket.Bucket, *repo.Opener, error) {
	src, err := restore.OpenSource(url, identities)
	if err != nil {
		return nil, nil, restoreError(err)
	}
	return src.Bucket, src.Opener, nil
}

// listBackups opens a bucket and lists its contents.
func listBackups(ctx context.Context, url string) (bucket.Bucket, *repo.Listing, error) {
	b, _, err := openBackups(url, nil)
	if err != nil {
		return nil, nil, err
	}
	l, err := repo.Load(ctx, b)
	return b, l, err
}
