package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/changes"
	"github.com/cairndb/cairn/engine"
)

type changesCmd struct {
	target    `embed:""`
	From      string           `default:"start" placeholder:"start|now|CURSOR" help:"Begin with all existing keys, with the next change, or after a checkpoint (default: start)."`
	Match     []string         `sep:"none" placeholder:"PATTERN" help:"Follow the keys that match this glob pattern (default: all keys). Repeatable."`
	DB        []int            `name:"db" placeholder:"N" help:"Follow only this database (default: all). Repeatable."`
	Namespace remote.Namespace `placeholder:"TAG" help:"Follow the keys with the prefix {TAG}, and remove it. --match applies to the rest."`
	KeysOnly  bool             `help:"Print the names of changed keys without their values."`
	Once      bool             `help:"Exit at the first checkpoint that covers all earlier writes."`
	Resync    bool             `help:"If the cursor is too old for a shard, read its keys again instead of failing."`

	passwordFlag `embed:""`
}

// Help is shown by "cairn changes --help".
func (changesCmd) Help() string {
	return `Prints each change as a line of JSON, until Ctrl-C. It waits out failovers, restarts and slot migrations.

Apply the lines in order, and store the cursor of each "checkpoint" line. After a crash, pass the last one to --from, with the same selection. A line may be repeated, but no change is missed.

  cairn changes 7000
  cairn changes 7000 --from now --match 'user:*' --keys-only
  cairn changes 7000 --namespace acme --from "$(cat cursor)" --once`
}

func (c *changesCmd) Run(out *output, access *accessFlags) error {
	if slices.ContainsFunc(c.DB, func(db int) bool { return db < 0 || db >= engine.MaxDatabases }) {
		return usageError("--db: a database number is from 0 to %d", engine.MaxDatabases-1)
	}
	addr, a, err := access.resolveWithDBFlag(c.Addr, c.Password)
	if err != nil {
		return err
	}
	ctx, stop := interruptible()
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends a process whose output is blocked
	o := changes.Options{
		Match: c.Match, Databases: c.DB, Namespace: c.Namespace, KeysOnly: c.KeysOnly, From: c.From, Once: c.Once, Resync: c.Resync,
		Logf: func(format string, args ...any) { fmt.Fprintf(out.stderr, "cairn: "+format+"\n", args...) },
	}
	w := bufio.NewWriterSize(out.stdout, 256<<10)
	err = changes.Follow(ctx, a.Endpoint(addr), o, func(e *changes.Event) error {
		_, err := w.Write(append(e.AppendJSON(w.AvailableBuffer()), '\n'))
		if err == nil && e.Op == changes.OpCheckpoint {
			err = w.Flush()
		}
		return err
	})
	switch {
	case errors.Is(err, changes.ErrInvalidCursor):
		err = usageError("--from: %w", err)
	case errors.Is(err, changes.ErrTooOld):
		w.WriteString(`{"op":"error","reason":"too-old"}` + "\n")
	case err != nil && ctx.Err() != nil && c.Once:
		err = errors.New("interrupted before all earlier changes were printed")
	case ctx.Err() != nil:
		err = nil
	}
	if flushErr := w.Flush(); err == nil {
		err = flushErr
	}
	return err
}
