package keycmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/resp"
)

// MIGRATE sends each batch to a Cairn node as a transfer:
//
//	CAIRN.TRANSFER BEGIN timeout    fails if a replica is down; the source waits for the reply
//	RESTORE-ASKING …                for each key
//	CAIRN.TRANSFER SYNC timeout     replies when the keys are on the disks of the whole shard
//
// Other targets reject the first command, and receive only the keys. They get no keys of a
// MIGRATING slot, because its clients would be redirected to copies that a failure has left.

var transferCommands = []*command.Command{{
	Name: "cairn.transfer", Arity: 3, Flags: command.Unlocked | command.AfterCommit | command.NoScript | command.NoMulti, Run: transfer,
	Group: "server", Since: "1.0.0", Complexity: "O(1)",
	Categories: []string{"keyspace", "dangerous"},
	Summary:    "Begins a batch of migrated keys, or waits until the shard has synced it. Used internally by MIGRATE.",
	Args: []arg.Doc{
		{Name: "step", Type: "oneof", Args: []arg.Doc{arg.Token("begin", "BEGIN"), arg.Token("sync", "SYNC")}},
		arg.Integer("timeout"),
	},
}}

func transfer(c *command.Ctx) {
	millis, ok := c.IntArg(2)
	if !ok {
		return
	}
	shared, t, off := c.Node.Migrations, c.Transfer, engine.Offset(0)
	c.Transfer = nil
	begin := c.ArgIs(1, "begin")
	switch {
	case !begin && !c.ArgIs(1, "sync"):
		c.SyntaxError()
		return
	case c.Node.Store.Following():
		c.Out.Error(resp.ErrReadOnly)
		return
	case begin:
		t = shared.BeginTransfer()
	case t == nil:
		c.Out.Error("ERR CAIRN.TRANSFER SYNC without BEGIN")
		return
	default:
		off = c.Node.Store.End()
	}
	var err error
	c.Await(func(context.Context) { err = shared.SyncTransfer(t, off, migrateTimeout(millis)) }, func(c *command.Ctx) {
		if err != nil {
			c.Out.Error("TRYAGAIN " + err.Error()) // ERR would mean that the command is unknown
			return
		}
		if begin {
			c.Transfer = t
		}
		c.Out.OK()
	})
}

func restoreAsking(c *command.Ctx) {
	if !c.Node.Migrations.AdmitKey(c.Transfer, c.Key(1).Slot) {
		c.Out.Error("TRYAGAIN The transfer of this key was canceled")
		return
	}
	restore(c)
}

// targetTimeout returns the timeout for waits on the target, in milliseconds. It leaves time for
// the target's error, which names the cause, to arrive.
func (s *migrator) targetTimeout() string {
	return strconv.FormatInt(max(1, (s.timeout-min(s.timeout/4, time.Second)).Milliseconds()), 10)
}

var errNoLease = cluster.TryAgain("This node is not serving as a primary")

// beginTransfer begins a transfer if the target supports it, and records that in b.
func (s *migrator) beginTransfer(b *batch) error {
	migrating := slices.ContainsFunc(b.keys, func(k batchKey) bool { return s.c.Node.View().Migrating(k.Slot) != nil })
	if s.copy || s.to.NoTransfers && !migrating {
		return nil
	}
	refusal, err := s.status([]byte("CAIRN.TRANSFER"), []byte("BEGIN"), []byte(s.targetTimeout()))
	switch {
	case err != nil:
		return err
	case migrating && (strings.HasPrefix(refusal, "NOPERM") || strings.HasPrefix(refusal, "ERR")):
		s.recordRefusal(fmt.Sprintf("%s (%s must accept CAIRN.TRANSFER to get the keys of a MIGRATING slot)", refusal, s.addr))
		return errRefused
	case strings.HasPrefix(refusal, "NOPERM"):
		s.to.Denied.Do(func() {
			s.c.Node.Logger.Warn("the MIGRATE target denies CAIRN.TRANSFER to this user; keys may be deleted here before they are durable there", "target", s.addr)
		})
		s.to.NoTransfers = !s.to.HasLogin // the next request may log in as another user
	case strings.HasPrefix(refusal, "ERR"):
		s.to.NoTransfers = true
	case refusal != "":
		s.recordRefusal(refusal)
		return errRefused
	case !s.c.Node.Serving():
		// A successor may have raised its fence before the transfer began.
		_ = s.to.Close()
		s.to = nil
		return errNoLease
	default:
		b.transfer = true
	}
	return nil
}

// confirm waits until the keys that the target has stored are durable there. received is the result
// of reading their replies. If it returns an error for a Cairn node, no key counts as acknowledged.
func (s *migrator) confirm(b *batch, received error) error {
	if !b.transfer {
		return received
	}
	err := received
	if err == nil {
		err = s.checkStatus(s.receiveStatus())
	}
	if err != nil {
		for i := range b.keys {
			b.keys[i].acked = false
		}
	}
	return err
}
