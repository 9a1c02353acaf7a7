package command

import (
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
)

// What takes long goes to a worker, so that the event loop answers everybody else meanwhile. One
// rule decides for all commands: what a request has to look at is weighed, in bytes, and the loop
// runs what weighs no more than MaxWeight. These count:
//
//	the request   its bytes, and argumentWeight for each argument, because an argument is an
//	              element or a key to look up
//	the values    the bytes of those that the command goes through, as Long says, and
//	              elementWeight for each element (argumentWeight if the command Copies them)
//
// A transaction weighs as much as all that it has queued.

const (
	// MaxWeight is what the event loop runs at once: some milliseconds of work.
	MaxWeight = 1 << 20
	// argumentWeight is about how many bytes can be copied in the time in which an element is
	// written.
	argumentWeight = 1 << 10
	// elementWeight is about how many bytes can be copied in the time in which an element is read.
	elementWeight = 64
	// denseWeight is that of a byte of a request with the flag Dense.
	denseWeight = 64
	// queuedWeight is that of a queued command, whatever its arguments.
	queuedWeight = 2 << 10
)

// Weight is what a request weighs that has so many arguments and takes so many bytes, without the
// values that it reads.
func (c *Command) Weight(args, bytes int) int {
	if c.Flags&Dense != 0 {
		bytes *= denseWeight
	}
	return bytes + args*argumentWeight
}

// ValueWeight is what a value weighs for a request that goes through all of it, given its record.
func (c *Command) ValueWeight(rec *engine.Record) uint64 {
	bytes := rec.Spread()
	switch {
	case bytes == 0 || rec.Type == keys.TypeString:
		return bytes
	case c.Flags&Copies != 0:
		return bytes + rec.Count*argumentWeight
	}
	return bytes + rec.Count*elementWeight
}

// These are the functions of Command.Long: they decide by what a request asks for. Malformed
// arguments may be judged either way.

const (
	// fewElements is up to how many elements the event loop handles.
	fewElements = 500
	// largeReply is up to how many bytes of a value the event loop reads at once.
	largeReply = 1 << 20
)

func manyElements(count []byte) bool {
	n, ok := types.ParseInt(count)
	return !ok || n < -fewElements || n > fewElements
}

// setLong is Long for SET, which reads what was there only if it is asked for it.
func setLong(args [][]byte, rec engine.Record) bool {
	return slices.ContainsFunc(args[3:], func(arg []byte) bool { return equalFold(arg, "get") }) || conditionLong(args, rec)
}

// conditionLong is Long for requests that may compare the present value.
func conditionLong(args [][]byte, _ engine.Record) bool {
	return len(args) == 3 && originalName(args[0]) == "delifeq" || slices.ContainsFunc(args[2:], func(arg []byte) bool { return len(arg) > 3 && len(arg) < 6 && equalFold(arg[:2], "if") })
}

func alwaysLong([][]byte, engine.Record) bool { return true }

// countLong is Long for rows whose argument at i, if there is one, says how many elements are
// wanted.
func countLong(i int) func(args [][]byte, _ engine.Record) bool {
	return func(args [][]byte, _ engine.Record) bool { return i < len(args) && manyElements(args[i]) }
}

// scanLong is Long for HSCAN and its like: COUNT says about how many elements are looked at, where
// not all are.
func scanLong(args [][]byte, rec engine.Record) bool {
	return optionLong(args, 3, "count", 1, false) || types.ScannedWhole(rec) && elementsLong(0, int64(rec.Count), rec)
}

// mpopLong is Long for LMPOP and its like.
func mpopLong(args [][]byte, _ engine.Record) bool { return optionLong(args, 3, "count", 1, false) }

// limitLong is Long for ranges by score and by member, which may have any number of elements
// without LIMIT.
func limitLong(args [][]byte, _ engine.Record) bool { return optionLong(args, 4, "limit", 2, true) }

// optionLong judges by the number that stands so many places behind a word, which is looked for
// from args[from] on; without is for requests that lack it.
func optionLong(args [][]byte, from int, word string, behind int, without bool) bool {
	for i := from; i+behind < len(args); i++ {
		if equalFold(args[i], word) {
			n, ok := types.ParseInt(args[i+behind])
			return !ok || n < 0 || n > fewElements
		}
	}
	return without
}

// elementsLong reports whether the elements from (inclusive) to (exclusive) of a collection are
// many, or take much.
func elementsLong(from, to int64, rec engine.Record) bool {
	return to-from > fewElements || rec.Spread()/max(rec.Count, 1)*uint64(to-from) > largeReply
}

// rankLong is Long for rows whose arguments at 2 and 3 are the first and the last element that are
// wanted.
func rankLong(args [][]byte, rec engine.Record) bool {
	start, ok := types.ParseInt(args[2])
	stop, ok2 := types.ParseInt(args[3])
	from, to := elementRange(start, stop, int64(rec.Count))
	return ok && ok2 && elementsLong(from, to, rec)
}

// zrangeLong is Long for ZRANGE.
func zrangeLong(args [][]byte, rec engine.Record) bool {
	for _, a := range args[4:] {
		if equalFold(a, "byscore") || equalFold(a, "bylex") {
			return limitLong(args, rec)
		}
	}
	return rankLong(args, rec)
}

// ltrimLong is Long for LTRIM, which looks at what goes or at what stays, whichever is less.
func ltrimLong(args [][]byte, rec engine.Record) bool {
	start, _ := types.ParseInt(args[2])
	stop, _ := types.ParseInt(args[3])
	from, to := elementRange(start, stop, int64(rec.Count))
	return elementsLong(0, min(to-from, int64(rec.Count)-(to-from)), rec)
}

// listIndexLong: no index takes long to find.
func listIndexLong(_ [][]byte, rec engine.Record) bool { return elementsLong(0, 1, rec) }

// bytesLong is Long for rows that read a string from args[2] to args[3], or all of it.
func bytesLong(args [][]byte, rec engine.Record) bool {
	if len(args) < 4 {
		return true
	}
	start, _ := types.ParseInt(args[2])
	end, _ := types.ParseInt(args[3])
	from, to := clampRange(start, end, int64(rec.Spread()))
	return to-from > largeReply
}

// renameLong is Long for RENAME: within a slot the value stays where it is.
func renameLong(args [][]byte, _ engine.Record) bool { return keys.Slot(args[1]) != keys.Slot(args[2]) }
