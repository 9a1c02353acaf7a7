// Package arraycmd implements the commands for sparse arrays.
package arraycmd

import (
	"bytes"
	"math"
	"strconv"
	"sync"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/array"
	"github.com/cairndb/cairn/server/command"
)

// Commands returns the rows of the family. The caller must not modify them.
func Commands() []*command.Command { return rows }

const errIndex = "ERR invalid array index"

// handles holds closed handles, so that a command on a small array allocates nothing.
var handles = sync.Pool{New: func() any { return new(array.Array) }}

// withHandle adapts a handler that needs a handle. The handler opens it, because the commands
// differ in whether they check the key's type or their arguments first.
func withHandle(run func(c *command.Ctx, a *array.Array)) func(c *command.Ctx) {
	return func(c *command.Ctx) {
		a := handles.Get().(*array.Array)
		run(c, a)
		if !a.Dirty() { // otherwise the transaction still refers to it
			handles.Put(a)
		}
	}
}

// open opens the command's key, or replies with an error.
func open(c *command.Ctx, a *array.Array) bool { return c.Succeeded(a.Open(c.Txn, c.Key(1))) }

// parseUnsigned parses a number as Redis's string2ull does: a canonical integer must not be
// negative, and any other text is read like C's strtoull, up to the first zero byte.
func parseUnsigned(b []byte) (uint64, bool) {
	if n, ok := parseDigits(b); ok {
		return n, true
	}
	if n, ok := types.ParseInt(b); ok {
		return uint64(n), n >= 0
	}
	b, _, _ = bytes.Cut(b, []byte{0})
	b = bytes.TrimLeft(b, " \t\n\v\f\r")
	negative := len(b) > 0 && b[0] == '-'
	if negative || len(b) > 0 && b[0] == '+' {
		b = b[1:]
	}
	n, err := strconv.ParseUint(string(b), 10, 64)
	if negative {
		n = -n
	}
	return n, err == nil
}

// parseDigits parses the usual form of an index, which may have leading zeros, and cannot overflow.
func parseDigits(b []byte) (n uint64, ok bool) {
	for _, c := range b {
		if c -= '0'; c > 9 {
			return 0, false
		}
		n = n*10 + uint64(c)
	}
	return n, len(b) > 0 && len(b) < 20
}

func parseIndex(b []byte) (uint64, bool) {
	n, ok := parseUnsigned(b)
	return n, ok && n <= array.MaxIndex
}

// indexOf returns an index that has already been validated.
func indexOf(b []byte) uint64 {
	n, _ := parseUnsigned(b)
	return n
}

// checkIndexes validates every stride-th of the arguments, or replies with an error.
func checkIndexes(c *command.Ctx, args [][]byte, stride int) bool {
	for i := 0; i < len(args); i += stride {
		if _, ok := parseIndex(args[i]); !ok {
			c.Out.Error(errIndex)
			return false
		}
	}
	return true
}

// rangeArgs parses the bounds that follow the key, or replies with an error.
func rangeArgs(c *command.Ctx) (array.Range, bool) {
	return array.Range{First: indexOf(c.Args[2]), Last: indexOf(c.Args[3])}, checkIndexes(c, c.Args[2:4], 1)
}

// writeUnsigned writes an integer, or a big number if n exceeds an int64.
func writeUnsigned(c *command.Ctx, n uint64) {
	if n > math.MaxInt64 {
		c.Out.BigNumber(strconv.FormatUint(n, 10))
	} else {
		c.Out.Int(int64(n))
	}
}

// onEventLoop reports whether the command is running on the event loop, where it delays other
// clients, and can be rerun on a worker instead.
func onEventLoop(c *command.Ctx) bool { return c.TimeLimit != nil && !c.Nested() }
