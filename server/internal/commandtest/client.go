// Package commandtest runs commands on a node with an in-memory store, as dispatch does, but
// without a network.
package commandtest

import (
	"bufio"
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/auth"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/wire"
)

// Node is a node and its command table.
type Node struct {
	*node.Node
	Commands *command.Table
}

// StartNode returns a node with an in-memory store. Directives are given as on the command line.
func StartNode(t testing.TB, commands *command.Table, directives ...string) *Node {
	return StartNodeAt(t, commands, time.Now, directives...)
}

// StartNodeAt is StartNode with a clock that the test controls.
func StartNodeAt(t testing.TB, commands *command.Table, now func() time.Time, directives ...string) *Node {
	t.Helper()
	conf, _, err := config.Load("", directives)
	if err != nil {
		t.Fatal(err)
	}
	store, err := engine.Open("data", engine.Options{FS: vfs.NewMem(), RecordCacheBytes: -1, FreeSpaceReserve: 1, MemTableBytes: 1 << 20, CacheBytes: 8 << 20,
		Now: now, ExpireFields: types.ExpireFields})
	if err != nil {
		t.Fatal(err)
	}
	users, err := auth.LoadUsers(vfs.Default, conf, commands.ACL())
	if err != nil {
		t.Fatal(err)
	}
	n := node.New(node.Options{
		Store: store, Config: conf, Users: users, RunID: strings.Repeat("a", 40), Commands: commands.Rows(),
		Logger: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(func() {
		n.Close()
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	return &Node{n, commands}
}

// Client runs commands on a node as dispatch does, but without a network.
type Client struct {
	T       testing.TB
	Node    *node.Node
	Session *command.Session
	Txn     *engine.Txn
}

// Connect returns a new connection to n, which is closed at the end of the test.
func Connect(t testing.TB, n *Node) *Client {
	c := &Client{T: t, Node: n.Node, Session: new(command.Session), Txn: n.Store.NewTxn()}
	c.Session.Addr, c.Session.LAddr, c.Session.FD = "127.0.0.1:1000", "127.0.0.1:6379", -1
	// Use small parts, so that every comparison with Redis also covers writing in parts.
	c.Txn.WriteInParts(4 << 10)
	c.Session.Connect(n.Node, n.Commands)
	t.Cleanup(func() {
		c.Txn.Discard() // releases the locks if the test panics
		c.Session.Disconnect(n.Node)
	})
	return c
}

// Do runs one command and returns its reply, or the zero Value if there is none.
func (c *Client) Do(args ...string) wire.Value {
	c.T.Helper()
	raw := make([][]byte, len(args))
	for i, a := range args {
		raw[i] = []byte(a)
	}
	c.Session.Out.Buf = c.Session.Out.Buf[:0]
	c.dispatch(raw)
	c.Session.Memory.Hold(0)
	c.Session.FinishReply(0)
	if len(c.Session.Out.Buf) == 0 {
		return wire.Value{}
	}
	r := bufio.NewReader(bytes.NewReader(c.Session.Out.Buf))
	v, err := wire.ReadValue(r)
	if err != nil || r.Buffered() > 0 {
		c.T.Fatalf("%q: %d bytes left after the reply, %v: %q", args, r.Buffered(), err, c.Session.Out.Buf)
	}
	return v
}

func (c *Client) dispatch(args [][]byte) {
	cmd, container := c.Session.Table().Lookup(args)
	switch {
	case cmd == nil:
		c.Session.Reject(c.Node, nil, c.Session.Table().UnknownCommandIn(c.Node.Config.RedisVersion(), args, container))
	case !cmd.ArityOK(len(args)):
		c.Session.Reject(c.Node, cmd, "ERR wrong number of arguments for '"+cmd.Name+"' command")
	case cmd.Flags&command.NoAuth == 0 && !c.Session.Authenticated(c.Node):
		c.Session.Reject(c.Node, cmd, "NOAUTH Authentication required.")
	case c.Session.InMulti && cmd.Flags&command.NoMulti != 0:
		c.Session.Reject(c.Node, cmd, "ERR Command not allowed inside a transaction")
	case c.Session.Enqueues(cmd):
		c.Session.Enqueue(c.Node, cmd, args)
	default:
		c.run(cmd, args)
	}
}

func (c *Client) run(cmd *command.Command, args [][]byte) {
	needs := command.QueueNeeds{Write: cmd.Flags&command.Write != 0, World: cmd.Flags&(command.World|command.RunsCommands|command.FollowsLinks) != 0}
	if cmd.Name == "exec" {
		needs = c.Session.QueueNeeds(c.Node, nil)
	} else if idx, err := cmd.KeysOf(nil, args); err == nil {
		for _, i := range idx {
			needs.Slots = append(needs.Slots, keys.Slot(args[i]))
		}
	}
	if needs.World || needs.Scripts {
		c.Txn.LockWorld()
	} else {
		c.Txn.Lock(needs.Slots, needs.Write)
	}
	ctx := command.Ctx{Session: c.Session, Node: c.Node, Cmd: cmd, Args: args, Txn: c.Txn, AdmitNested: func(*command.Command, [][]byte) (string, bool) { return "", true }}
	ctx.Call()
	c.Txn.EndCommand()
	if err := c.Txn.Commit(); err != nil {
		c.T.Fatal(err)
	}
	if c.Session.Outcome() == command.Searching {
		<-c.Session.Awaiting()
		ctx.Txn = nil
		ctx.Finish()
	}
}

// Expect runs a command and compares the reply as wire.Value prints it.
func (c *Client) Expect(want string, args ...string) {
	c.T.Helper()
	if got := c.Do(args...); got.String() != want && !(want == "" && got.Kind == 0) {
		c.T.Errorf("%q: got %s, want %s", args, got, want)
	}
}

// SplitLine splits a line at spaces, except within double quotes.
func SplitLine(line string) (args []string) {
	for i, part := range strings.Split(line, `"`) {
		if i%2 == 1 {
			args = append(args, part)
		} else {
			args = append(args, strings.Fields(part)...)
		}
	}
	return args
}
