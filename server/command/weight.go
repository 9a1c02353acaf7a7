package command

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Long-running requests go to a worker so that the event loop keeps serving other connections. One
// rule covers all commands: each request is assigned a weight, in bytes, that estimates its work,
// and the event loop runs only requests that weigh at most MaxWeight. The weight is the sum of:
//
//	the request   its size, plus argumentWeight per argument, because each argument is an
//	              element or a key to look up
//	the values    the size of each value for which Long reports true, plus elementWeight per
//	              element (argumentWeight if the command has the flag CopiesElements)
//	the links     argumentWeight per linked key (see FollowsLinks) and, for a write for which
//	              Long reports true, the weight of the values at both ends
//
// The weight of a transaction is the sum of its queued commands.

const (
	// MaxWeight is the maximum weight that runs on the event loop: a few milliseconds of work.
	MaxWeight = 1 << 20
	// argumentWeight is roughly the number of bytes that can be copied in the time it takes to
	// write one element.
	argumentWeight = 1 << 10
	// elementWeight is roughly the number of bytes that can be copied in the time it takes to read
	// one element.
	elementWeight = 64
	// denseWeight is the weight of each byte of a request with the flag Dense.
	denseWeight = 64
	// queuedWeight is the fixed weight of a queued command, in addition to its arguments.
	queuedWeight = 2 << 10
)

// Weight returns the weight of a request with the given argument count and size, excluding the
// values that it reads.
func (c *Command) Weight(args, bytes int) int {
	if c.Flags&Dense != 0 {
		bytes *= denseWeight
	}
	return bytes + args*argumentWeight
}

// ValueWeight returns the weight of processing the entire value whose record is rec.
func (c *Command) ValueWeight(rec *engine.Record) uint64 {
	bytes := rec.Spread()
	switch {
	case rec.ID == 0 || rec.Type == keys.TypeString:
		return bytes
	case c.Flags&CopiesElements != 0:
		return bytes + rec.Count*argumentWeight
	}
	return bytes + rec.Count*elementWeight
}

// LinkWeight returns the weight of following one link. A long request may process both values.
func (c *Command) LinkWeight(from, to *engine.Record, long bool) uint64 {
	if !long {
		return argumentWeight
	}
	return argumentWeight + c.ValueWeight(from) + c.ValueWeight(to)
}

// Element returns the only field or member that a request reads, if there is one; see OneElement.
func (c *Command) Element(args [][]byte) (element []byte, ok bool) {
	if c.Flags&OneElement == 0 || len(args) != max(c.Arity, -c.Arity) {
		return nil, false
	}
	if c.Group == "sorted-set" { // a score may precede the member
		return args[len(args)-1], true
	}
	return args[2], true
}
