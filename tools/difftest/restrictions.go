package main

import (
	"cmp"
	"fmt"
	"math"
	"math/big"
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
	notProxied = strings.Fields(`client|kill client|pause client|unpause client|reply client|getredir
		client|trackinginfo config|set config|resetstat debug pfdebug pfselftest slowlog latency commandlog hotkeys
		pubsub|shardchannels pubsub|shardnumsub`)
	notInTransaction = strings.Fields("auth hello role client|id client|info client|list client|capa")
	// allShards may be in a transaction only if there is a single shard.
	allShards = strings.Fields(`dbsize keys scan randomkey flushall flushdb script wait waitaof
		function|load function|delete function|flush function|kill function|stats lastsave`)
	// allKeys use the selected database without naming a key. In a namespace, the proxy emulates them.
	allKeys = strings.Fields("dbsize keys scan randomkey flushall flushdb")
)

const (
	errUnavailable = "ERR '%s' is not available %sthrough cairn proxy; connect to a node"
	errNoDatabase  = "ERR no database is selected, because the last SELECT failed; " +
		"select another one, or check cluster-databases on the nodes"
	errCrossSlot = resp.ErrCrossSlot + "; use a hash tag, or start cairn proxy with --namespace for this user, " +
		"or with --split-transactions if it uses MULTI only to batch"
)

func listed(names []string, name string) bool {
	container, sub, _ := strings.Cut(name, "|")
	return slices.Contains(names, name) || sub != "help" && slices.Contains(names, container)
}

// isForeignCursor reports whether a cursor is a number that no scan returns, except -1.
func isForeignCursor(cursor string) bool {
	n, ok := new(big.Int).SetString(cursor, 10)
	return ok && (!n.IsInt64() || n.Int64() < -1 || n.Int64() >= int64(keys.CursorEnd))
}

// restrictions imposes the limits of a proxy on the oracle, and counts the requests of interest.
type restrictions struct {
	commands *table.Table
	proxySetup

	rejected, split, multiKey, queued, spanning, scripts int
}

func newRestrictions(setup proxySetup) *restrictions {
	return &restrictions{commands: handlers.NewTable(), proxySetup: setup}
}

func (r *restrictions) String() string {
	return fmt.Sprintf("through the proxy: %d requests across slots, %d with several keys in one slot, %d in transactions, "+
		"%d transactions across slots, %d scripts, %d expected rejections", r.split, r.multiKey, r.queued, r.spanning, r.scripts, r.rejected)
}

// restrictedConn is a connection to the oracle on which Receive returns the proxy's error for each
// request that the proxy must reject. The oracle gets an unknown command instead, which likewise
// changes no data and fails an open transaction.
type restrictedConn struct {
	conn
	*restrictions
	transaction
	replies    []wire.Value // that Receive has yet to return
	err        error        // follows the replies
	noDatabase bool         // the last SELECT has failed
}

// transaction is the state of WATCH and MULTI.
type transaction struct {
	inMulti     bool
	slots       []uint16 // of the watched and queued keys
	indivisible bool     // it does not qualify for --split-transactions
	selects     bool
}

// Send waits for the reply, because later rejections depend on the outcome of EXEC.
func (c *restrictedConn) Send(args ...string) error {
	if c.err != nil {
		return c.err
	}
	before := c.transaction
	text := c.rejection(args)
	if text != "" {
		c.rejected++
		args = []string{"REJECTED"}
	}
	var v wire.Value
	if v, c.err = c.Do(args...); c.err != nil {
		return c.err
	}
	if strings.EqualFold(args[0], "exec") && len(v.Elems) > 0 {
		if before.selects {
			c.noDatabase = false
		}
		if len(before.slots) > 1 {
			c.spanning++
		}
	}
	v.Text = cmp.Or(text, v.Text)
	c.replies = append(c.replies, v)
	return nil
}

func (c *restrictedConn) Receive() (v wire.Value, err error) {
	if len(c.replies) == 0 {
		return v, c.err
	}
	v, c.replies = c.replies[0], c.replies[1:]
	return v, nil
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
	switch name := cmd.Name; {
	case !cmd.ArityOK(len(args)):
		if name == "exec" {
			c.transaction = transaction{}
		}
	case listed(notProxied, name):
		return fmt.Sprintf(errUnavailable, name, "")
	case c.namespace && name == "randomkey":
		return fmt.Sprintf(errUnavailable, name, "in a namespace ")
	case c.noDatabase && !c.selects && (len(cmd.Keys) > 0 && cmd.Flags&table.Pubsub == 0 || listed(allKeys, name)):
		return errNoDatabase
	case c.inMulti && (listed(notInTransaction, name) || c.shards > 1 && listed(allShards, name) || c.namespace && listed(allKeys, name)):
		c.indivisible = true
		return fmt.Sprintf(errUnavailable, name, "in a transaction ")
	case name == "scan" && !c.inMulti && isForeignCursor(args[1]):
		return resp.ErrCursor
	case name == "multi":
		c.inMulti = true
	case name == "reset", name == "quit":
		c.transaction, c.noDatabase = transaction{}, false
	case c.inMulti && (name == "exec" || name == "discard"), !c.inMulti && name == "unwatch":
		c.transaction = transaction{}
	case c.inMulti && name == "watch": // an error regardless of its keys
	case !c.admitKeys(cmd, request):
		return errCrossSlot
	case name == "select":
		return c.selectDatabase(request[1])
	}
	return ""
}

// selectDatabase records a SELECT. In a transaction, the proxy rejects a missing database at once.
func (c *restrictedConn) selectDatabase(index []byte) (rejection string) {
	valid := workload.IsDatabase(string(index))
	if c.selects = c.inMulti; !valid || !c.inMulti {
		c.noDatabase = !valid
	}
	switch db, ok := resp.ParseInt(index); {
	case valid || !c.inMulti:
		return ""
	case !ok:
		return resp.ErrNotInt
	case db < math.MinInt32 || db > math.MaxInt32:
		return "ERR value is out of range, value must between -2147483648 and 2147483647"
	}
	return "ERR DB index is out of range"
}

// admitKeys reports whether the slots of a request's keys are allowed, and if so records them.
func (c *restrictedConn) admitKeys(cmd *table.Command, request [][]byte) bool {
	indexes, err := cmd.KeysOf(nil, request)
	if err != nil {
		indexes = nil // the reply is a syntax error
	}
	var slots []uint16
	for _, i := range indexes {
		slots = append(slots, keys.Slot(request[i]))
	}
	slots = slices.Compact(slots)
	divisible := len(slots) == 1 || len(slots) > 1 && workload.IsSplit(cmd.Name)
	transactional := c.inMulti || cmd.Name == "watch"
	if transactional {
		slots = slices.Compact(append(slots, c.slots...))
		c.indivisible = c.indivisible || c.inMulti && !divisible
		divisible = c.splitTransactions && c.inMulti && !c.indivisible
	}
	switch {
	case len(slots) > 1 && c.separatesSlots() && !divisible:
		return false
	case len(slots) > 1:
		c.split++
	case len(indexes) > 1:
		c.multiKey++
	}
	if transactional {
		c.slots, c.indivisible = slots, c.indivisible || !c.inMulti
		c.queued++
	}
	if cmd.Flags&table.RunsCommands != 0 {
		c.scripts++
	}
	return true
}
