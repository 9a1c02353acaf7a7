package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/restore"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// backupFlags are the flags of a command that reads the backup of the cluster at its address.
type backupFlags struct {
	BackupURL string   `name:"backup-url" placeholder:"URL" group:"Backup flags" help:"The backup location (default: the node's backup-url). It may also be given in place of the address."`
	Identity  []string `env:"CAIRN_IDENTITY" placeholder:"FILE" type:"path" allowempty:"" group:"Backup flags" help:"File with the private key, if the backup is encrypted."`
	Branch    []string `placeholder:"ID" group:"Backup flags" help:"The history to read, if a shard has several (see backup list). Repeatable."`
	Scratch   string   `placeholder:"DIR" type:"path" group:"Backup flags" help:"The directory for temporary files (default: the system's)."`
}

// isBackupURL reports whether an address argument names a backup storage instead of a node.
func isBackupURL(addr string) bool {
	return strings.HasPrefix(addr, "file:") || strings.HasPrefix(addr, "s3:")
}

// locate returns the backup location: the address argument itself, the flag, or else the setting of
// the node at that address.
func (f *backupFlags) locate(ctx context.Context, access *accessFlags, rawAddr, password string) (string, error) {
	switch {
	case isBackupURL(rawAddr) && f.BackupURL != "" && f.BackupURL != rawAddr:
		return "", usageError("two backup locations: give one, either as the address or with --backup-url")
	case isBackupURL(rawAddr):
		return rawAddr, nil
	}
	addr, a, err := access.resolveWithDBFlag(rawAddr, password)
	if err != nil || f.BackupURL != "" {
		return f.BackupURL, err
	}
	url, err := restore.Locate(ctx, a.Endpoint(addr))
	if err != nil {
		return "", fmt.Errorf("%w. To read a backup without asking a node, use --backup-url", err)
	}
	return url, nil
}

// open opens the backup that locate finds.
func (f *backupFlags) open(ctx context.Context, access *accessFlags, rawAddr, password string) (*restore.Source, error) {
	url, err := f.locate(ctx, access, rawAddr, password)
	if err != nil {
		return nil, err
	}
	src, err := restore.OpenSource(url, f.Identity)
	if err != nil {
		return nil, restoreError(err)
	}
	_, err = repo.GetIdentity(ctx, src.Bucket)
	if err != nil && url != rawAddr && f.BackupURL == "" && strings.HasPrefix(url, "file:") {
		err = fmt.Errorf("%w. The node backs up to %s on its own machine: run this command there, or give the local path with --backup-url", err, src.Bucket)
	}
	return src, err
}

// view returns the options that open the entire keyspace at a time.
func (f *backupFlags) view(at string, out *output) restore.ViewOptions {
	return restore.ViewOptions{At: at, Branch: strings.Join(f.Branch, ","), Scratch: f.Scratch, Progress: out.stderr}
}
