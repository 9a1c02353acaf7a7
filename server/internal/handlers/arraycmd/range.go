package arraycmd

import (
	"cmp"
	"math"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/array"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
)

// maxRange is the maximum number of positions that ARGETRANGE returns.
const maxRange = 1_000_000

func argetrange(c *command.Ctx, a *array.Array) {
	switch r, ok := rangeArgs(c); {
	case !ok || !open(c, a):
	case r.Len() > maxRange:
		c.Out.Error("ERR range exceeds maximum of 1000000 items")
	case r.Len() > maxNullsOnLoop && onEventLoop(c):
		// Command.Long cannot predict this cost from the key's record.
		c.RunAgain()
	default:
		replyPositions(c, a, r.Len(), r)
	}
}

// maxNullsOnLoop is the maximum number of empty positions that the event loop writes for a request.
const maxNullsOnLoop = 1 << 16

func arlastitems(c *command.Ctx, a *array.Array) {
	switch count, ok := types.ParseInt(c.Args[2]); {
	case !ok:
		c.Out.Error("ERR invalid COUNT")
	case count <= 0:
		c.Out.Array(0)
	case len(c.Args) > 4:
		c.WrongArity()
	case len(c.Args) == 4 && !c.ArgIs(3, "rev"):
		c.SyntaxError()
	case open(c, a):
		n := min(uint64(count), a.Count())
		ranges := a.Newest(n)
		if len(c.Args) == 3 {
			array.Reverse(ranges)
		}
		replyPositions(c, a, n, ranges...)
	}
}

// replyPositions replies with the values at the n positions in ranges, and nulls for the gaps.
func replyPositions(c *command.Ctx, a *array.Array, n uint64, ranges ...array.Range) {
	begin := len(c.Out.Buf)
	c.Out.Array(int(n))
	c.StreamReply()
	var err error
	for i := 0; i < len(ranges) && err == nil; i++ {
		err = writePositions(c, a, ranges[i])
	}
	c.FailAtOnError(begin, err)
}

// nullsPerStep is the number of nulls after which a streamed reply can be sent.
const nullsPerStep = 1 << 13

// writePositions writes the positions in r. An iterator sends output only after an element, so
// writePositions ends the iteration before a long gap and starts a new one after the gap.
func writePositions(c *command.Ctx, a *array.Array, r array.Range) error {
	for {
		rest, written, gap := r, uint64(0), r.Len()
		err := a.Each(r, func(index uint64, value []byte) bool {
			gap = array.Range{First: r.First, Last: index}.Len() - 1 - written
			if gap > nullsPerStep {
				rest.First = index
				return false
			}
			writeNulls(c, gap)
			c.Out.Bulk(value)
			written += gap + 1
			gap = r.Len() - written
			return true
		})
		for ; gap > nullsPerStep && err == nil; gap -= nullsPerStep {
			if writeNulls(c, nullsPerStep); c.StartStreaming != nil {
				err = a.Step()
			}
		}
		if err != nil {
			return err
		}
		if writeNulls(c, gap); rest == r {
			return nil
		}
		r = rest
	}
}

func writeNulls(c *command.Ctx, n uint64) {
	for range n {
		c.Out.Null()
	}
}

// limitArg parses the value of a LIMIT option, or replies with an error.
func limitArg(c *command.Ctx, i int) (uint64, bool) {
	n, ok := c.IntArg(i)
	if ok && n <= 0 {
		c.Out.Error("ERR LIMIT must be positive")
	}
	return uint64(n), ok && n > 0
}

func arscan(c *command.Ctx, a *array.Array) {
	s := selection{limit: math.MaxUint64, withValues: true}
	var ok bool
	switch s.Range, ok = rangeArgs(c); {
	case !ok || len(c.Args) == 4:
	case len(c.Args) != 6:
		c.WrongArity()
		return
	case !c.ArgIs(4, "limit"):
		c.SyntaxError()
		return
	default:
		s.limit, ok = limitArg(c, 5)
	}
	if ok && open(c, a) {
		s.reply(c, a)
	}
}

// selection describes the elements that ARSCAN or ARGREP returns.
type selection struct {
	array.Range
	filter     *grep // nil selects every element
	limit      uint64
	withValues bool
}

// maxBuffered is the size of a reply beyond which the remaining elements are first counted, and
// then read again and streamed.
const maxBuffered = 256 << 10

func (s *selection) reply(c *command.Ctx, a *array.Array) {
	begin := len(c.Out.Buf)
	rest := s.Range
	var written, pending uint64
	var err error
	if s.filter == nil && a.Covers(rest) {
		pending = min(a.Count(), s.limit)
	} else {
		err = s.each(a, rest, s.limit, func(index uint64, value []byte) {
			switch {
			case len(c.Out.Buf)-begin < maxBuffered:
				s.write(c, index, value)
				written++
			case pending == 0:
				rest.First = index
				fallthrough
			default:
				pending++
			}
		})
	}
	if err == nil {
		c.InsertHeader(begin, '*', int(written+pending))
	}
	if err == nil && pending > 0 {
		if s.filter != nil {
			s.filter.timer.stop() // this pass repeats part of the first, and cannot report an error
		}
		c.StreamReply()
		err = s.each(a, rest, pending, func(index uint64, value []byte) { s.write(c, index, value) })
	}
	c.FailAtOnError(begin, err)
}

// each calls fn for up to limit matching elements in r.
func (s *selection) each(a *array.Array, r array.Range, limit uint64, fn func(index uint64, value []byte)) error {
	var failure error
	err := a.Each(r, func(index uint64, value []byte) bool {
		selected := true
		if s.filter != nil {
			selected, failure = s.filter.matches(value)
		}
		if selected {
			fn(index, value)
			limit--
		}
		return limit > 0 && failure == nil
	})
	return cmp.Or(err, failure)
}

func (s *selection) write(c *command.Ctx, index uint64, value []byte) {
	if !s.withValues {
		writeUnsigned(c, index)
		return
	}
	c.Out.Array(2)
	writeUnsigned(c, index)
	c.Out.Bulk(value)
}

// numericOperations are the operations of AROP that parse the elements.
var numericOperations = [...]string{
	array.Sum: "sum", array.Min: "min", array.Max: "max", array.And: "and", array.Or: "or", array.Xor: "xor",
}

func arop(c *command.Ctx, a *array.Array) {
	r, ok := rangeArgs(c)
	if !ok {
		return
	}
	op := 0
	for op < len(numericOperations) && !c.ArgIs(4, numericOperations[op]) {
		op++
	}
	numeric, match := op < len(numericOperations), c.ArgIs(4, "match")
	switch {
	case !numeric && !match && !c.ArgIs(4, "used"):
		c.Out.Error("ERR unknown operation")
	case match && len(c.Args) != 6:
		c.Out.Error("ERR MATCH requires a value argument")
	case !match && len(c.Args) != 5:
		c.WrongArity()
	case !open(c, a):
	case match:
		n := int64(0)
		err := a.Each(r, func(_ uint64, value []byte) bool {
			if string(value) == string(c.Args[5]) {
				n++
			}
			return true
		})
		c.ReplyInt(n, err)
	case !numeric:
		n, err := a.CountIn(r)
		c.ReplyInt(int64(n), err)
	case min(r.Len(), a.Count()) > collection.FewElements && onEventLoop(c): // parsing is slow
		c.RunAgain()
	default:
		replyReduced(c, a, r, array.Operation(op))
	}
}

func replyReduced(c *command.Ctx, a *array.Array, r array.Range, op array.Operation) {
	if op >= array.And {
		if n, seen, err := a.ReduceBits(r, op); seen || err != nil {
			c.ReplyInt(n, err)
		} else {
			c.Out.Null()
		}
		return
	}
	switch text, err := a.Reduce(r, op); {
	case err != nil:
		c.Fail(err)
	case text == "":
		c.Out.Null()
	default:
		c.Out.BulkString(text)
	}
}
