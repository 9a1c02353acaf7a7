package clustercmd

import (
	"bytes"
	"fmt"
	"strconv"
	"sync"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/handlers/keycmd"
	"github.com/cairndb/cairn/server/resp"
)

// CLUSTERSCAN iterates over the keys of a cluster slot by slot (Valkey 9.1). The initial cursor is
// "0". Later cursors have the form
//
//	c1-{tag}-123    the key order, a hash tag of the slot, and the SCAN cursor within the slot
//
// so clients route them like keys. Keys are ordered by the hash of their names, which is the same
// on all nodes, so a cursor stays valid when its slot moves.

const scanOrder = "c1"

// slotTags returns a short hash tag for each slot.
var slotTags = sync.OnceValue(func() (tags [slotmap.Slots]string) {
	for n, left := 0, len(tags); left > 0; n++ {
		tag := strconv.FormatInt(int64(n), 36)
		if slot := keys.Slot([]byte(tag)); tags[slot] == "" {
			tags[slot] = tag
			left--
		}
	}
	return tags
})

func slotCursor(slot uint16, within uint64) string {
	return fmt.Sprintf("%s-{%s}-%d", scanOrder, slotTags()[slot], within)
}

// parseSlotCursor returns the slot of a cursor and the position within it. A cursor with a
// different key order restarts its slot.
func parseSlotCursor(cursor []byte) (slot uint16, within uint64, ok bool) {
	parts := bytes.Split(cursor, []byte("-"))
	if len(parts) != 3 || len(parts[1]) < 3 || parts[1][0] != '{' || parts[1][len(parts[1])-1] != '}' {
		return 0, 0, false
	}
	within, err := strconv.ParseUint(string(parts[2]), 10, 64)
	slot = keys.Slot(cursor)
	if at, _ := keys.ParseCursor(min(within, keys.CursorEnd-1)); string(parts[0]) != scanOrder || at != slot {
		within = keys.Cursor(slot, 0)
	}
	return slot, within, err == nil
}

// cursorKeys routes a request by the slot of its cursor. Any node accepts the initial cursor.
func cursorKeys(args [][]byte) ([]int, error) {
	if len(args) < 2 || string(args[1]) == "0" {
		return nil, nil
	}
	return []int{1}, nil
}

// maxScanCount limits how long one call blocks writers of its slot.
const maxScanCount = 4096

func clusterScan(c *command.Ctx) {
	if c.Node.Cluster == nil {
		c.Out.Error(resp.ErrClusterOff)
		return
	}
	only, rest, ok := onlySlot(c)
	if !ok {
		return
	}
	o, ok := keycmd.ParseScanArgs(c, rest)
	if !ok {
		return
	}
	if string(c.Args[1]) == "0" {
		keycmd.WriteScanReply(c, slotCursor(uint16(max(only, 0)), 0), nil)
		return
	}
	slot, within, ok := parseSlotCursor(c.Args[1])
	switch {
	case !ok:
		c.Out.Error(resp.ErrCursor)
		return
	case only >= 0 && only != int(slot):
		c.Out.Error("ERR the cursor belongs to a different slot than SLOT")
		return
	}
	var found [][]byte
	next, err := c.Node.Store.ScanFiltered(c.Txn, c.Node.Store.DB(c.DB), within, int(min(o.Count, maxScanCount)), int(slot), o.Filter(), func(name []byte, rec engine.Record) {
		if o.HasType(rec) && c.Memory.Charge(len(name)) == nil {
			found = append(found, bytes.Clone(name))
		}
	})
	switch {
	case err != nil:
		c.Fail(err)
	case next != 0:
		keycmd.WriteScanReply(c, slotCursor(slot, next), found)
	case only >= 0:
		keycmd.WriteScanReply(c, "0", found)
	default:
		keycmd.WriteScanReply(c, cursorAfter(c, slot), found)
	}
}

// cursorAfter returns the cursor that follows a slot. It skips this node's empty slots.
func cursorAfter(c *command.Ctx, slot uint16) string {
	for view := c.Node.View(); slot < slotmap.Slots-1; {
		if slot++; !view.Owns(slot) || c.Node.KeysServed(slot, c.DB) > 0 {
			return slotCursor(slot, 0)
		}
	}
	return "0"
}

// onlySlot extracts the SLOT option from the arguments after the cursor. slot is -1 if the option
// is absent.
func onlySlot(c *command.Ctx) (slot int, rest [][]byte, ok bool) {
	slot = -1
	for i := 2; i < len(c.Args); i += 2 {
		if i+1 == len(c.Args) || !c.ArgIs(i, "slot") {
			rest = append(rest, c.Args[i:min(i+2, len(c.Args))]...)
			continue
		}
		n, number := types.ParseInt(c.Args[i+1])
		switch {
		case slot >= 0:
			c.SyntaxError()
			return 0, nil, false
		case !number || n < 0 || n >= slotmap.Slots:
			c.Out.Error("ERR Invalid or out of range slot")
			return 0, nil, false
		}
		slot = int(n)
	}
	return slot, rest, true
}

var clusterScanCommands = []*command.Command{{
	Name: "clusterscan", Arity: -2, Flags: command.ReadOnly | command.Slow | command.RouteByFirstArg, Run: clusterScan, GetKeys: cursorKeys,
	Group: "cluster", Since: "9.1.0", Complexity: "O(1) per call, O(N) for a full iteration over N keys",
	Categories: []string{"keyspace"},
	Summary:    "Incrementally iterates over the keys of a cluster.",
	Keys:       []command.KeySpec{{Flags: []string{command.NotKey}, BeginIndex: 1, Step: 1}},
	Args: []arg.Doc{
		arg.String("cursor"),
		arg.Pattern("match-pattern").After("MATCH").Opt(),
		arg.Integer("count").After("COUNT").Opt(),
		arg.String("type").After("TYPE").Opt(),
		arg.Integer("slot").After("SLOT").Opt(),
	},
	Tips: []string{"nondeterministic_output", "request_policy:special", "response_policy:special"},
}}
