package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/keyhistory"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// oneKeyArgs are the arguments and flags of a command that reads one key from a backup.
type oneKeyArgs struct {
	Addr string `arg:"" help:"Any node: a port, host:port, or a redis:// or rediss:// URL. Or the backup location: file:///path or s3://bucket/prefix."`
	Key  string `arg:"" allowempty:"" help:"The name of the key. Put -- before a name that starts with a hyphen."`
	Hex  bool   `help:"Read KEY as hexadecimal digits, for a binary name."`
	DB   int    `name:"db" placeholder:"N" help:"The key's database (default: 0)."`

	jsonFlag     `embed:""`
	passwordFlag `embed:""`
	backupFlags  `embed:""`
}

// name validates the arguments and returns the key's name.
func (a *oneKeyArgs) name() (string, error) {
	if a.DB < 0 || a.DB >= engine.MaxDatabases {
		return "", usageError("--db %d: a database number is from 0 to %d", a.DB, engine.MaxDatabases-1)
	}
	if !a.Hex {
		return a.Key, nil
	}
	return hexKey("--hex", a.Key)
}

func hexKey(flag, digits string) (string, error) {
	name, err := hex.DecodeString(digits)
	if err != nil {
		return "", usageError("%s: %q is not an even number of hexadecimal digits", flag, digits)
	}
	return string(name), nil
}

// readError converts the result of a command that only reads a backup.
func readError(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return errors.New("interrupted")
	}
	return restoreError(err)
}

type keysShowCmd struct {
	oneKeyArgs `embed:""`
	At         string `placeholder:"TIME|NAME" help:"The point in time or the name of the backup (default: the current value)."`
}

// Help is shown by "cairn keys show --help".
func (keysShowCmd) Help() string {
	return `Prints the value of a key: the current one, or with --at an earlier one from the backup. It writes nothing to the cluster.

  cairn keys show 7000 user:42
  cairn keys show 7000 user:42 --at yesterday
  cairn keys show 7000 user:42 --at "2026-12-20 08:14" --identity backup.key
  cairn keys show s3://acme/cairn user:42 --at before-deploy --json

Times are local unless a zone is given: "2026-12-20T08:14:05Z", "08:14", "yesterday 12:00", "90m ago".
"yesterday" alone means this time of day. The exit code is 1 if the key does not exist at that time.
To find the time of a change, use "cairn keys history".`
}

func (c *keysShowCmd) Run(out *output, access *accessFlags) error {
	key, err := c.name()
	if err != nil {
		return err
	}
	ctx, stop := interruptible()
	defer stop()
	if c.At != "" || isBackupURL(c.Addr) {
		return readError(ctx, c.showBackup(ctx, out, access, key))
	}
	addr, a, err := access.resolveWithDBFlag(c.Addr, c.Password)
	if err != nil {
		return err
	}
	read := func(emit func(*record.Record) error) (bool, error) {
		return export.LiveKey(ctx, a.Endpoint(addr), c.DB, key, emit)
	}
	return readError(ctx, c.print(out, read, key, time.Now().Truncate(time.Millisecond)))
}

func (c *keysShowCmd) showBackup(ctx context.Context, out *output, access *accessFlags, key string) (err error) {
	src, err := c.open(ctx, access, c.Addr, c.Password)
	if err != nil {
		return err
	}
	o := c.view(c.At, out)
	o.Key, o.DB = &key, c.DB
	view, err := src.OpenView(ctx, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	return c.print(out, keyhistory.FromView(view, c.DB, key), key, view.Time)
}

func (c *keysShowCmd) print(out *output, read keyhistory.Reader, key string, at time.Time) error {
	write := keyhistory.WriteText
	if c.JSON {
		write = keyhistory.WriteJSON
	}
	found, err := write(out.stdout, read, at)
	if err == nil && !found {
		return fmt.Errorf("no key %s in database %d at %s; \"cairn keys history\" lists its changes", strconv.Quote(key), c.DB, repo.FormatTime(at))
	}
	return err
}
