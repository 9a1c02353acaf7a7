// Package command is the command table, with one file for each family of commands: a handler parses
// the arguments, calls engine/types on a transaction, and writes the reply. What connections share
// is package node's.
package command

import (
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/lua"
	"github.com/cairndb/cairn/server/node"
)

// Flags say how a command is dispatched; their names are Redis's where Redis has them.
type Flags uint64

// Command flags. The second group is Cairn's own and is not shown by COMMAND.
const (
	Write Flags = 1 << iota
	ReadOnly
	DenyOOM
	Admin
	Fast
	NoAuth
	NoScript
	Blocking
	Loading
	Stale
	NoMulti
	AllowBusy
	NoAsyncLoading
	SkipMonitor
	SkipSlowlog
	Asking
	MayReplicate
	MovableKeys
	NoMandatoryKeys
	Sentinel
	Pubsub

	// World takes the world lock (FLUSHALL, SWAPDB).
	World
	// Slow runs on a worker, never on the event loop (KEYS, SAVE, DEBUG SLEEP).
	Slow
	// Unlocked takes no transaction: connection and server commands.
	Unlocked
	// Settled runs when everything before it is committed.
	Settled
	// Quiet makes no key ready that others wait for, although it writes.
	Quiet
	// Keeps reads, but is run as a write where writes are taken, so that it can store what it has
	// found out (PFCOUNT).
	Keeps
	// Streams writes its reply in order while it walks over large values: see Ctx.inPieces.
	Streams
	// Quick takes no longer on a large value than on a small one, although Redis does not call it
	// fast.
	Quick
	// Narrow takes about as long as its smallest key has it take (SINTER).
	Narrow
	// Dense is for requests of which one argument may hold many elements (RESTORE).
	Dense
	// Copies writes each element that it goes through again, which a worker does in bulk.
	Copies
	// Here runs on the node that is asked, also where another one owns the slot of its keys (DEBUG
	// DIGEST-VALUE, by which redis-cli --cluster fix compares what two nodes have).
	Here
	// Placed is for requests whose first key is none: its slot says where they run.
	Placed
	// Nests runs other commands, each of which undoes its own writes if it fails. On the event loop
	// it runs for a moment only, see Ctx.Brief.
	Nests
	// Listening may be used in RESP2 by a connection that listens: see Session.Restricted.
	Listening
	// Audited stands in the audit log beside the Admin commands: the command disposes of all keys, or
	// sends some away, although Redis does not call it administrative (FLUSHALL).
	Audited
	// OwnLocks is given an idle transaction, takes its locks and commits by itself (MIGRATE). It is
	// Slow.
	OwnLocks
)

// KeySpec says where a command's keys are, in the terms of COMMAND's key specifications.
type KeySpec struct {
	Flags []string // "RW", "ACCESS", "UPDATE", …
	Notes string
	// BeginIndex > 0, or BeginKeyword with its StartFrom.
	BeginIndex   int
	BeginKeyword string
	StartFrom    int
	// Range: LastKey (relative, -1 the last), Step, Limit. KeyNum: when KeyNumIdx/FirstKey are used
	// instead.
	LastKey, Step, Limit int
	ByKeyNum             bool
	KeyNumIdx, FirstKey  int
}

// Channels says which arguments are channels: Count of them from the first on, -1 for all.
type Channels struct {
	Count    int
	Patterns bool // they are patterns of channels
}

// Arg describes an argument for COMMAND DOCS.
type Arg struct {
	Name, Type, Token, Summary, Since, Display string
	KeySpec                                    int // index; 0 counts only when Type is "key"
	Optional, Multiple, MultipleToken          bool
	Args                                       []Arg
}

// Command is one row of the table.
type Command struct {
	Name       string // lower case; "config|get" for a subcommand
	Arity      int    // as Redis: negative means at least
	Flags      Flags
	Keys       []KeySpec
	Categories []string // ACL categories without '@'
	Channels   Channels
	Since      string // a version below 1 marks a command of Cairn's own
	Complexity string
	Group      string // the heading in the docs
	Summary    string // our own words
	Args       []Arg
	Tips       []string    // for cluster clients, as in Redis
	History    [][2]string // a version, and what it has changed
	// SysCmd says that the command is meant for debugging the server.
	SysCmd bool
	// DeprecatedSince is set for a deprecated command, with what takes its place.
	DeprecatedSince, ReplacedBy string
	Sub                         []*Command
	Run                         func(c *Ctx)
	// Prepare does beforehand, on a worker, what takes long and needs no lock.
	Prepare func(n *node.Node, args [][]byte)
	// GetKeys overrides Keys for commands whose keys cannot be declared.
	GetKeys func(args [][]byte) (idx []int, err error)
	// Long reports whether a request goes through much of the value that rec heads, which then
	// counts in what the request weighs (see MaxWeight). Where it is nil, those of commands with
	// the flag Fast or Quick do not, and others do.
	Long func(args [][]byte, rec engine.Record) bool
	// Undeclared reports whether a request reads keys that nothing tells of: then it needs all
	// there are.
	Undeclared func(args [][]byte) bool
	// Into returns the database to which a request brings its last key, and whether that may be
	// another one than the session's.
	Into func(args [][]byte) (db int, ok bool)
	// KeyFlags are the flags of the keys of one request, for rows whose key specification says
	// variable_flags.
	KeyFlags func(args [][]byte) []string

	subs map[string]*Command // Sub by the name behind "|"

	scripted *[scriptKinds]*Command // of a command that runs a script: see As

	index int // in Stats.calls

	adds     bool     // see Adds
	plainUse *acl.Key // what is done with every key, nil where keys are used differently
	soleKey  int      // where the one key is of a command that never has another one, else 0

	question acl.Request // what all requests ask of their users' rights
}

// MayTakeLong reports whether any request goes through much of a value.
func (c *Command) MayTakeLong() bool { return c.Long != nil || c.Flags&(Fast|Quick) == 0 }

// TakesLong reports whether a request goes through much of a value, given its record.
func (c *Command) TakesLong(args [][]byte, rec engine.Record) bool {
	if c.Long != nil {
		return c.Long(args, rec)
	}
	return c.MayTakeLong()
}

// Room has memory for a collection of each of the types that need much.
type Room struct {
	stream types.Stream
	list   types.List
	set    types.Set
	hash   types.Hash
	zset   types.ZSet
	scored [8]types.Scored // of ZADD
}

// Ctx is what a handler gets: valid during the call only.
type Ctx struct {
	*Session
	Node *node.Node
	Cmd  *Command
	Args [][]byte // Args[0] is the name as sent
	Txn  *engine.Txn

	// Slot is that of the key Routed, which the caller has computed already. Both may be unset:
	// the slot of the empty key is 0.
	Routed []byte
	Slot   uint16
	// Room is memory for the first collection that the command opens, or nil.
	Room *Room

	nested   bool // inside EXEC or a script, where nothing waits
	inScript bool
	told     bool   // the reply is the error of a script's command, which is counted
	tally    *tally // of a script's command, nil when it counts at once

	monitored bool // somebody sees the request
	// Reach locks and checks what a script's command is about to touch, which its request may not
	// have named. It returns why the command can't be run, as an error reply. When it is not ok,
	// the whole request has to run again; with a refusal, it ends with that and is undone.
	Reach func(cmd *Command, args [][]byte) (refusal string, ok bool)
	// Brief is set on the event loop: it ends a script that takes longer than others can wait for.
	// The script runs again, on a worker.
	Brief *lua.Fuse
	// Pieces, if it is set, has what is written from now on sent in pieces.
	Pieces func()
	// Clock is the time since the node's start: when the command begins, if that is known, and when
	// it has ended.
	Clock time.Duration
	// Away is how long the command has waited for its client to take a part of the reply, not 0 if
	// a part has been sent.
	Away time.Duration
	// Gone is how many bytes of the reply have been sent.
	Gone int
	// Torn is the error that a command met when a part of its reply had been sent.
	Torn error
}

// inPieces lets the rest of the reply be sent while it is written. Its header stands; what follows
// comes, in order, from the transaction's next walks, and nothing but sub-keys is read any more.
func (c *Ctx) inPieces() {
	if c.Pieces != nil {
		c.Pieces()
	}
}

// InExec reports whether an Unlocked command runs inside EXEC.
func (c *Ctx) InExec() bool { return c.Txn != nil }
