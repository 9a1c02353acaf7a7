// Package filtercmd implements the commands for Bloom filters (BF.*) and cuckoo filters (CF.*).
package filtercmd

import (
	"errors"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
)

// Commands returns the rows of the family. The caller must not modify them.
func Commands() []*command.Command { return rows }

var (
	rows      = slices.Concat(bloomRows, cuckooRows)
	readsKey  = []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}}
	writesKey = []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}}
)

// As in Redis, several error texts of this family have no error code.
const (
	errExists          = "ERR item exists"
	errNotFound        = "ERR not found"
	errUnknownArgument = "Unknown argument received"
	errBadCapacity     = "Bad capacity"
)

const (
	// fewPages is the maximum number of buckets of a cuckoo filter that a request accesses on the
	// event loop, and fewBits the maximum number of bits of a Bloom filter that it may test.
	fewPages = 1000
	fewBits  = 2048
	// nestedItems is the maximum number of items that a request in a transaction or script may have
	// and still run on the event loop.
	nestedItems = 16
	// probedItems is the maximum number of items for which the event loop fetches pages. For a
	// request with more items, a worker reads the pages in batches.
	probedItems = 32
)

// itemsOf returns the items of a request, given its arguments.
type itemsOf func(args [][]byte) [][]byte

func afterKey(args [][]byte) [][]byte { return args[2:] }

func afterToken(args [][]byte) [][]byte {
	i := slices.IndexFunc(args[2:], func(arg []byte) bool { return command.EqualFold(arg, "items") })
	return args[2+i+1:]
}

// manyItems returns Command.Costly for a row, or nil if the command takes only one item.
func manyItems(items itemsOf, row *command.Command) func(args [][]byte) bool {
	if row.Arity > 0 {
		return nil
	}
	return func(args [][]byte) bool { return len(items(args)) > nestedItems }
}

// moveToWorker makes a request on the event loop run again on a worker, and reports whether it did.
// Command.Long does not suffice: it applies only to large values, and a small filter may have
// hundreds of layers.
func moveToWorker(c *command.Ctx) bool {
	if c.TimeLimit == nil || c.Nested() {
		return false
	}
	c.RunAgain()
	return true
}

// errorText maps an error of package bloom or cuckoo to its reply.
type errorText struct {
	err  error
	text string
}

// fail replies with the text for err, which must not be nil.
func fail(c *command.Ctx, err error, texts []errorText) {
	for _, t := range texts {
		if errors.Is(err, t.err) {
			c.Out.Error(t.text)
			return
		}
	}
	c.Fail(err)
}

// emit emits a keyspace notification with the name of the command.
func emit(c *command.Ctx) { c.Emit(engine.EventModule, c.Cmd.Name, 1) }

// finishWrite completes a write whose reply is OK. err is the write's error so far, if any.
func finishWrite(c *command.Ctx, err error, texts []errorText) {
	if err != nil {
		fail(c, err, texts)
		return
	}
	emit(c)
	c.Out.OK()
}

// replyContains replies to EXISTS or MEXISTS.
func replyContains(c *command.Ctx, contains func(items [][]byte, reply func(bool)) error) {
	begin := len(c.Out.Buf)
	if c.Cmd.Arity < 0 {
		c.Out.Array(len(c.Args) - 2)
	}
	c.FailAtOnError(begin, contains(c.Args[2:], c.Out.Bool))
}

// boundedArg parses the integer argument i, or replies with one of two errors.
func boundedArg(c *command.Ctx, i int, lo, hi int64, malformed, outOfRange string) (int64, bool) {
	n, ok := types.ParseInt(c.Args[i])
	switch {
	case !ok:
		c.Out.Error(malformed)
	case n < lo || n > hi:
		c.Out.Error(outOfRange)
	default:
		return n, true
	}
	return 0, false
}
