// Package command defines commands and the table that holds them, and executes their handlers.
// The package is not a stable API.
//
// A row of a [Table] ([Command]) declares a command's arity, flags, keys and documentation, and
// names its handler. The handler receives a [Ctx], parses the arguments, calls engine/types on a
// transaction and writes the reply. [Ctx.Call] adds the steps that all commands share: rollback
// after an error, statistics, logs, MONITOR and client-side caching. [Session] holds the state of
// one connection; state shared between connections is in package node.
//
// The commands themselves are in the families that package handlers assembles. Only transactions
// and the host of a script are here, because they run other commands on the session.
package command

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/stats"
	"github.com/cairndb/cairn/server/node"
)

// Channels specifies which arguments are pub/sub channels: the first Count, or all if Count is -1.
type Channels struct {
	Count    int
	Patterns bool // the arguments are channel patterns
}

// Command is one row of the command table.
type Command struct {
	Name       string // lower case; "config|get" for a subcommand
	Arity      int    // as in Redis: -N means at least N
	Flags      Flags
	Keys       []KeySpec
	Categories []string // ACL categories without '@'
	Channels   Channels
	Since      string // Cairn's version for its own commands
	Complexity string
	Group      string // the heading in the docs
	Summary    string // not copied from Redis
	Args       []arg.Doc
	Tips       []string    // for cluster clients, as in Redis
	History    [][2]string // pairs of a version and a change
	// SysCmd marks a command that is intended for debugging the server.
	SysCmd bool
	// DeprecatedSince and ReplacedBy are set for a deprecated command.
	DeprecatedSince, ReplacedBy string
	Sub                         []*Command
	Run                         func(c *Ctx)
	// Prepare does slow work that needs no locks. It runs on a worker before the handler.
	Prepare func(n *node.Node, args [][]byte)
	// GetKeys overrides Keys for commands whose keys cannot be declared.
	GetKeys func(args [][]byte) (idx []int, err error)
	// Long reports whether a request processes a large part of the value whose record is rec. If
	// so, the value counts toward the request's weight (see MaxWeight). A nil Long means false for
	// commands flagged Fast or Quick, and true for all others.
	Long func(args [][]byte, rec engine.Record) bool
	// Need returns what a request reads of its keys' records, so that dispatch fetches no more. A
	// nil Need means engine.NeedValue.
	Need func(args [][]byte) engine.Need
	// ElementNeed is what a command with the flag OneElement reads of its element.
	ElementNeed engine.Need
	// ScanMemory returns the bytes that a request needs to read the keyspace from disk.
	ScanMemory func(args [][]byte) int64
	// Probe, if set, lets the event loop fetch the sub-keys that a request for one key is about to
	// read, when recent reads have waited for the disk. rec is the key's record, of any type. Probe
	// passes the next sub-keys that are not in memory to cold, and is called again once they have
	// been fetched. It must not write or wait for the disk. It returns false to send the request to
	// a worker.
	Probe func(t *engine.Txn, k engine.Key, rec *engine.Record, args [][]byte, cold func(sub []byte)) bool
	// Undeclared reports whether a request reads keys that its arguments do not name. Such a
	// request needs access to all slots.
	Undeclared func(args [][]byte) bool
	// Implied, for a command with FollowsLinks, appends the names of further keys that a request
	// may create along with key.
	Implied func(names [][]byte, n *node.Node, key []byte) [][]byte
	// ImportsLinks reports whether a request's arguments give its key links to other keys. A
	// transaction that may follow these links runs on a worker and, outside a cluster, locks all
	// slots.
	ImportsLinks func(args [][]byte) bool
	// Costly reports whether a request must run on a worker however small its values are. Unless
	// the command has FollowsLinks, Costly applies only in EXEC and scripts, where a handler cannot
	// call RunAgain.
	Costly func(args [][]byte) bool
	// TargetDB returns the database to which a request writes its last key, and whether that may
	// differ from the session's database.
	TargetDB func(args [][]byte) (db int, ok bool)
	// KeyFlags returns the key flags of one request. It is set if the key specification has
	// variable_flags.
	KeyFlags func(args [][]byte) []string

	subs map[string]*Command // Sub, indexed by the name after "|"

	scripted *[scriptKinds]*Command // for commands that run scripts; see ForRequest

	index int // in Stats.calls

	mayGrow       bool     // see MayGrow
	uniformAccess *acl.Key // access to every key; nil if it varies by key
	soleKey       int      // argument index of the only key; 0 if there may be several

	aclTemplate acl.Request // template for this command's ACL checks
}

// MayTakeLong reports whether a request for this command can process a large part of a value.
func (c *Command) MayTakeLong() bool { return c.Long != nil || c.Flags&(Fast|Quick) == 0 }

// TakesLong reports whether a request processes a large part of the value whose record is rec.
func (c *Command) TakesLong(args [][]byte, rec engine.Record) bool {
	if c.Long != nil {
		return c.Long(args, rec)
	}
	return c.MayTakeLong()
}

// ArityOK reports whether n arguments, including the name, are valid for the command.
func (c *Command) ArityOK(n int) bool {
	return n == c.Arity || (c.Arity < 0 && n >= -c.Arity)
}

// WithComplexity sets Complexity and returns c. The With methods complete a row that a family
// builds with a function.
func (c *Command) WithComplexity(text string) *Command {
	c.Complexity = text
	return c
}

// WithTips sets Tips and returns c.
func (c *Command) WithTips(tips ...string) *Command {
	c.Tips = tips
	return c
}

// WithHistory sets History and returns c.
func (c *Command) WithHistory(entries ...[2]string) *Command {
	c.History = entries
	return c
}

// WithKeys sets Keys and returns c.
func (c *Command) WithKeys(keys ...KeySpec) *Command {
	c.Keys = keys
	return c
}

// WithChannels sets Channels and returns c.
func (c *Command) WithChannels(channels Channels) *Command {
	c.Channels = channels
	return c
}

// WithPrepare sets Prepare and returns c.
func (c *Command) WithPrepare(prepare func(n *node.Node, args [][]byte)) *Command {
	c.Prepare = prepare
	return c
}

// Calls returns a snapshot of the counters of the command on n.
func (c *Command) Calls(n *node.Node) *stats.Calls { return n.Stats.SumCalls(c.index) }
