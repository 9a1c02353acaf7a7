package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
	table "github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/handlers"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/workload"
)

// These are the generated commands that "cairn proxy" must reject. The lists are independent of its
// routing table, so that any other rejection is a difference. A container's name stands for all
// subcommands but HELP.
var (
	notProxied = strings.Fields(`client|kill client|list client|pause client|unpause client|reply client|getredir
		client|trackinginfo config|set config|resetstat debug pfdebug pfselftest slowlog latency commandlog hotkeys
		pubsub|shardchannels pubsub|shardnumsub`)
	notInTransaction = strings.Fields("auth hello role client|id client|info client|capa")
	// allShards may be in a transaction only if there is a single shard.
	allShards = strings.Fields(`dbsize keys scan randomkey flushall flushdb script wait waitaof
		function|load function|delete function|flush function|kill`)
)

func listed(names []string, name string) bool {
	container, sub, _ := strings.Cut(name, "|")
	return slices.Contains(names, name) || sub != "help" && slices.Contains(names, container)
}

// restrictions imposes the limits of a proxy on the oracle, and counts the requests of interest.
type restrictions struct {
	commands *table.Table
	sharded  bool

	rejected, split, multiKey, queued, scripts int
}

func newRestrictions(shards int) *restrictions {
	return &restrictions{commands: handlers.NewTable(), sharded: shards > 1}
}

func (r *restrictions) String() string {
	return fmt.Sprintf("through the proxy: %d requests across slots, %d with several keys in one slot, %d in transactions, %d scripts, %d expected rejections",
		r.split, r.multiKey, r.queued, r.scripts, r.rejected)
}

// restrictedConn is a connection to the oracle on which Receive returns the proxy's error for each
// request that the proxy must reject. The oracle gets an unknown command instead, which likewise
// changes no data and fails an open transaction.
type restrictedConn struct {
	conn
	*restrictions
	pending []string // the error, or "", for each request whose reply is unread
	inMulti bool
	slots   []uint16 // of the watched and queued keys
}

func (c *restrictedConn) Send(args ...string) error {
	text := c.rejection(args)
	c.pending = append(c.pending, text)
	if text != "" {
		c.rejected++
		args = []string{"REJECTED"}
	}
	return c.conn.Send(args...)
}

func (c *restrictedConn) Receive() (wire.Value, error) {
	text := c.pending[0]
	c.pending = c.pending[1:]
	v, err := c.conn.Receive()
	if text != "" {
		v.Text = text
	}
	return v, err
}

// rejection returns the proxy's error for the next request, or "" if it must serve the request.
func (c *restrictedConn) rejection(args []string) string {
	request := make([][]byte, len(args))
	for i, a := range args {
		request[i] = []byte(a)
	}
	cmd, _ := c.commands.Lookup(request)
	if cmd == nil {
		return ""
	}
	const unavailable = "ERR '%s' is not available %sthrough cairn proxy; connect to a node"
	switch name := cmd.Name; {
	case !cmd.ArityOK(len(args)):
		if name == "exec" {
			c.inMulti, c.slots = false, nil
		}
	case listed(notProxied, name):
		return fmt.Sprintf(unavailable, name, "")
	case c.inMulti && (listed(notInTransaction, name) || c.sharded && listed(allShards, name)):
		return fmt.Sprintf(unavailable, name, "in a transaction ")
	case name == "multi":
		c.inMulti = true
	case name == "reset", c.inMulti && (name == "exec" || name == "discard"), !c.inMulti && name == "unwatch":
		c.inMulti, c.slots = false, nil
	case c.inMulti && name == "watch": // an error regardless of its keys
	case !c.admitKeys(cmd, request):
		return resp.ErrCrossSlot
	}
	return ""
}

// admitKeys reports whether the slots of a request's keys are allowed, and if so records them.
func (c *restrictedConn) admitKeys(cmd *table.Command, request [][]byte) bool {
	indexes, err := cmd.KeysOf(nil, request)
	if err != nil {
		return true // the reply is a syntax error
	}
	var slots []uint16
	for _, i := range indexes {
		slots = append(slots, keys.Slot(request[i]))
	}
	transactional := c.inMulti || cmd.Name == "watch"
	if transactional {
		slots = append(slots, c.slots...)
	}
	switch slots = slices.Compact(slots); {
	case len(slots) > 1 && c.sharded && (transactional || !workload.IsSplit(cmd.Name)):
		return false
	case len(slots) > 1:
		c.split++
	case len(indexes) > 1:
		c.multiKey++
	}
	if transactional {
		c.slots = slots
		c.queued++
	}
	if cmd.Flags&table.RunsCommands != 0 {
		c.scripts++
	}
	return true
}
