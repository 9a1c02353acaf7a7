package stringcmd

import (
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
)

// setLong is Long for SET, which reads the old value only with GET or a condition.
func setLong(args [][]byte, rec engine.Record) bool {
	return slices.ContainsFunc(args[3:], func(arg []byte) bool { return command.EqualFold(arg, "get") }) || conditionLong(args, rec)
}

// conditionLong is Long for requests that may compare the current value.
func conditionLong(args [][]byte, _ engine.Record) bool {
	return slices.ContainsFunc(args[2:], func(arg []byte) bool { return len(arg) > 3 && len(arg) < 6 && command.EqualFold(arg[:2], "if") })
}

// setNeed is Need for SET.
func setNeed(args [][]byte) engine.Need {
	switch {
	case len(args) <= 3:
	case setLong(args, engine.Record{}):
		return engine.NeedValue
	case slices.ContainsFunc(args[3:], func(arg []byte) bool { return command.EqualFold(arg, "nx") }):
		return engine.NeedExistence
	}
	return engine.NeedExpiry
}

// delexNeed is Need for DELEX.
func delexNeed(args [][]byte) engine.Need {
	if len(args) > 2 {
		return engine.NeedValue
	}
	return engine.NeedExpiry
}

func alwaysLong([][]byte, engine.Record) bool { return true }

// bytesLong is Long for commands that read the range args[2] to args[3] of a string, or the whole
// string.
func bytesLong(args [][]byte, rec engine.Record) bool {
	if len(args) < 4 {
		return true
	}
	start, _ := types.ParseInt(args[2])
	end, _ := types.ParseInt(args[3])
	from, to := clampRange(start, end, int64(rec.Spread()))
	return to-from > collection.LargeReply
}
