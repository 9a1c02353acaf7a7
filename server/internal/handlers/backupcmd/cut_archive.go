package backupcmd

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/command"
)

// This file implements the other steps of a cluster backup: taking each shard's snapshot before the
// cut, and archiving the log up to the cut afterwards.

// archivedTimeout is how long CAIRN.CUT ARCHIVED waits. The client may retry.
const archivedTimeout = 5 * time.Second

// requireBackup reports whether backups are configured, and replies with an error if they are not.
func requireBackup(c *command.Ctx) bool {
	if c.Node.Backup == nil {
		c.Out.Error(errNoBackup)
	}
	return c.Node.Backup != nil
}

func cutSnapshot(c *command.Ctx) {
	if !requireBackup(c) {
		return
	}
	var isSnapshotNode bool
	var err error
	m := c.Node.Backup
	c.Await(func(ctx context.Context) { isSnapshotNode, err = m.BeginPart(ctx) }, func(c *command.Ctx) {
		switch {
		case err != nil:
			c.Out.Error("ERR " + command.OneLine(err.Error()))
		case isSnapshotNode:
			c.Out.Int(1)
		default:
			c.Out.Int(0)
		}
	})
}

func cutArchived(c *command.Ctx) {
	offset, ok := c.IntArg(3)
	if !ok || !requireBackup(c) {
		return
	}
	var err error
	m, term := c.Node.Backup, string(c.Args[2])
	c.Await(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, archivedTimeout)
		defer cancel()
		err = m.Archived(ctx, term, uint64(offset))
	}, func(c *command.Ctx) {
		switch {
		case err == nil:
			c.Out.OK()
		case errors.Is(err, backup.ErrOtherHistory):
			c.Out.Error("LOST " + err.Error())
		case errors.Is(err, context.DeadlineExceeded):
			c.Out.Error("TRYAGAIN the log is not archived yet: " + command.OneLine(err.Error()))
		default:
			c.Out.Error("ERR " + command.OneLine(err.Error()))
		}
	})
}

func cutName(c *command.Ctx) {
	if !requireBackup(c) {
		return
	}
	cut := new(repo.Cut)
	if err := json.Unmarshal(c.Args[2], cut); err != nil {
		c.Out.Error("ERR invalid cut: " + command.OneLine(err.Error()))
		return
	}
	var err error
	m := c.Node.Backup
	c.Await(func(ctx context.Context) { err = m.PutCut(ctx, cut) }, func(c *command.Ctx) {
		if err != nil {
			c.Out.Error("ERR " + command.OneLine(err.Error()))
			return
		}
		c.Out.OK()
	})
}
