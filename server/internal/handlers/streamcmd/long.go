package streamcmd

import (
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
)

// hasLargeCount reports whether the COUNT argument, or defaultCount in its absence, is too large
// for the event loop.
func hasLargeCount(args [][]byte, from int, defaultCount int64) bool {
	n := defaultCount
	for i := from; i+1 < len(args); i++ {
		if command.EqualFold(args[i], "count") {
			n, _ = types.ParseInt(args[i+1])
			break
		}
	}
	return n <= 0 || n > collection.FewElements
}

// rangeLong is Long for XRANGE and XREVRANGE.
func rangeLong(args [][]byte, rec engine.Record) bool {
	return rec.Count > collection.FewElements && hasLargeCount(args, 4, 0)
}

// readLong is Long for XREAD.
func readLong(args [][]byte, rec engine.Record) bool {
	return rec.Count > collection.FewElements && hasLargeCount(args, 1, 0)
}

// readGroupLong is Long for XREADGROUP, which may scan all pending entries with the option CLAIM.
func readGroupLong(args [][]byte, rec engine.Record) bool {
	return slices.ContainsFunc(args[1:], func(arg []byte) bool { return command.EqualFold(arg, "claim") }) || readLong(args, rec)
}

// autoclaimLong is Long for XAUTOCLAIM.
func autoclaimLong(args [][]byte, _ engine.Record) bool { return hasLargeCount(args, 6, 100) }

// pendingLong is Long for XPENDING. With IDLE it may scan all pending entries.
func pendingLong(args [][]byte, _ engine.Record) bool {
	if len(args) == 3 {
		return false
	}
	n, ok := types.ParseInt(args[min(5, len(args)-1)])
	return !ok || n > collection.FewElements || command.EqualFold(args[3], "idle")
}

// trimLong is Long for XADD and XTRIM. Trimming reads the entry counts of each stream node that it
// deletes. Approximate trimming reads only a few nodes.
func trimLong(args [][]byte, rec engine.Record) bool {
	// The maximum number of entries to trim on the event loop, assuming 100 per stream node.
	nodes := uint64(100 * collection.FewElements)
	if trimsOneByOne(args) {
		nodes = collection.FewElements
	}
	for i := 2; i+1 < len(args); i++ {
		i += idempotencyArgs(args[i])
		if i+1 >= len(args) {
			break
		}
		switch {
		case len(args[i]) == 1 && args[i][0] == '*':
			return false
		case command.EqualFold(args[i], "minid"):
			return rec.Count > nodes && (string(args[i+1]) != "~" || nodes == collection.FewElements)
		case command.EqualFold(args[i], "maxlen"):
			at := i + 1
			if (string(args[at]) == "=" || string(args[at]) == "~" && nodes == collection.FewElements) && at+1 < len(args) {
				at++
			}
			n, ok := types.ParseInt(args[at])
			return ok && n >= 0 && rec.Count > uint64(n)+nodes
		}
	}
	return false
}

// trimsOneByOne reports whether an XADD or XTRIM has to check each entry against the consumer
// groups.
func trimsOneByOne(args [][]byte) bool {
	for i := 2; i < len(args); i++ {
		switch arg := args[i]; {
		case idempotencyArgs(arg) > 0:
			i += idempotencyArgs(arg) - 1
		case len(arg) == 1 && arg[0] == '*':
			return false
		case command.EqualFold(arg, "delref"), command.EqualFold(arg, "acked"):
			return true
		}
	}
	return false
}

// idempotencyArgs returns the number of arguments of an idempotency option of XADD, including the
// option itself, or 0 for any other option. The producer chooses these arguments, so they may look
// like options.
func idempotencyArgs(option []byte) int {
	switch {
	case command.EqualFold(option, "idmp"):
		return 3
	case command.EqualFold(option, "idmpauto"):
		return 2
	}
	return 0
}

// cfgsetLong is Long for XCFGSET, which deletes all idempotency keys.
func cfgsetLong(_ [][]byte, rec engine.Record) bool { return rec.Bytes > 1<<20 }
