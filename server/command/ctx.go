package command

import (
	"context"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/internal/lua"
	"github.com/cairndb/cairn/server/internal/stats"
	"github.com/cairndb/cairn/server/node"
)

// Scratch is reusable memory for one collection of each type whose handle is large.
type Scratch struct {
	Stream types.Stream
	List   types.List
	Set    types.Set
	Hash   types.Hash
	ZSet   types.ZSet
	Scored [8]types.Scored // for ZADD
}

// Ctx is the argument of a handler. It is valid only during the call.
type Ctx struct {
	*Session
	Node *node.Node
	Cmd  *Command
	Args [][]byte // Args[0] is the name as sent
	Txn  *engine.Txn

	// Slot is the slot of the key Routed, which the caller has already computed. Both may be left
	// unset, because the slot of the empty key is 0.
	Routed []byte
	Slot   uint16
	// Scratch is memory for the first collection that the command opens, or nil.
	Scratch *Scratch
	// Stats receives the command's statistics. If it is nil, the node's shared shard does.
	Stats *stats.Shard

	nested       bool // inside EXEC or a script, where commands do not block
	inScript     bool
	errorCounted bool   // the reply is a nested command's error, already counted
	tally        *tally // defers a script's statistics; nil counts immediately

	scriptCtx context.Context // ends when the calling script is killed; nil on the event loop

	monitored bool // a MONITOR client is connected
	// AdmitNested locks and checks the keys of a command that a script calls, which the request may
	// not have declared. refusal is the error reply if the command cannot run. If ok is false, the
	// script is rolled back: it fails with refusal or, if that is empty, the whole request must run
	// again.
	AdmitNested func(cmd *Command, args [][]byte) (refusal string, ok bool)
	// AfterNested, if set, is called after a nested command that may have made keys ready for
	// blocked clients. mark is the transaction's savepoint before the command.
	AfterNested func(mark int)
	// TimeLimit is set on the event loop. It aborts a script that would delay other connections for
	// too long. The script then runs again on a worker.
	TimeLimit *lua.Watchdog
	// StartStreaming, if set, causes the rest of the reply to be sent in chunks as it is written.
	StartStreaming func()
	// Clock is the time since the node started. Before the call it holds the command's start time,
	// if known; after the call, its end time.
	Clock time.Duration
	// WriteWait is how long the command has waited for the client to accept chunks of the reply. It
	// is nonzero once any chunk has been sent.
	WriteWait time.Duration
	// BytesSent is the number of reply bytes that have already been sent.
	BytesSent int
	// PartialReplyErr is an error that occurred after part of the reply had been sent.
	PartialReplyErr error

	hits, misses uint32 // see CountLookup
}

// InExec reports whether an Unlocked command runs inside EXEC.
func (c *Ctx) InExec() bool { return c.Txn != nil }

// Key returns the engine key for args[i] in the session's database.
func (c *Ctx) Key(i int) engine.Key { return c.KeyNamed(c.Args[i]) }

// KeyNamed returns the engine key for a name in the session's database.
func (c *Ctx) KeyNamed(name []byte) engine.Key {
	slot := c.Slot
	if string(name) != string(c.Routed) {
		slot = keys.Slot(name)
	}
	return engine.Key{Slot: slot, DB: c.Node.Store.DB(c.DB), Name: name}
}

// MaxString returns the maximum length, in bytes, of a string that a command may build.
func (c *Ctx) MaxString() int64 { return c.Node.Config.ProtoMaxBulkLen() }

// OneDatabase reports whether the node is in a cluster that has only database 0. Redis's error
// texts apply in that case.
func (c *Ctx) OneDatabase() bool { return c.Node.View().Enabled() && c.Node.Store.Databases() == 1 }

// Nested reports whether the command runs inside EXEC or a script, where it must not block.
func (c *Ctx) Nested() bool { return c.nested }

// UnixMicro returns the current Unix time in microseconds. Within a script or EXEC it is constant,
// and falls in the same millisecond as the time used for key expiration.
func (c *Ctx) UnixMicro() int64 {
	if !c.nested {
		return time.Now().UnixMicro()
	}
	if c.frozenMicros == 0 {
		first := c.Txn.Now() * 1000
		c.frozenMicros = min(max(time.Now().UnixMicro(), first), first+999)
	}
	return c.frozenMicros
}

// InScript reports whether a script called the command.
func (c *Ctx) InScript() bool { return c.inScript }
