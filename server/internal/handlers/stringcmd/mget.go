package stringcmd

import (
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
)

const (
	// openedBytes is the approximate size of an opened struct.
	openedBytes = 192
	// framingBytes is the most bytes that a bulk string adds to its value.
	framingBytes = len("$536870912\r\n\r\n")
	// maxStreamedValues limits the chunked values of a streamed MGET, because a detached
	// transaction finds each of them by linear search.
	maxStreamedValues = 16 << 10
)

// opened is the result of opening one of the keys of an MGET.
type opened struct {
	types.String
	err error
}

func (s *opened) chunked() bool {
	_, inline := s.Inline()
	return s.err == nil && !inline
}

func (s *opened) write(c *command.Ctx) {
	switch {
	case s.err == types.ErrWrongType:
		c.Out.Null()
	case s.err != nil:
		c.Fail(s.err)
	default:
		writeString(c, &s.String)
	}
}

func mget(c *command.Ctx) {
	begin, events := len(c.Out.Buf), c.Txn.EventCount()
	c.Out.Array(len(c.Args) - 1)
	var s opened
	for i := 1; i < len(c.Args); i++ {
		if s.String, s.err = types.OpenString(c.Txn, c.Key(i)); !s.chunked() {
			s.write(c)
			continue
		}
		if !mgetRest(c, i, s) {
			c.Out.Buf = c.Out.Buf[:begin]
			c.Txn.TruncateEvents(events)
			c.RunAgain()
		}
		return
	}
}

// mgetRest writes the values from args[from] on, the first of which is chunked. It reads all
// records first, because records cannot be read once the reply is being streamed. It returns false
// if the request belongs on a worker.
func mgetRest(c *command.Ctx, from int, first opened) bool {
	if c.Txn.Charge((len(c.Args)-from)*openedBytes) != nil {
		return true
	}
	values := make([]opened, len(c.Args)-from)
	values[0] = first
	size, chunked := int64(0), 0
	for i := range values {
		s := &values[i]
		if i > 0 {
			s.String, s.err = types.OpenString(c.Txn, c.Key(from+i))
		}
		if size += s.Len(); s.chunked() {
			chunked++
		} else if s.err == nil && c.Txn.Charge(int(s.Len())) != nil {
			return true
		}
	}
	if size > command.MaxWeight && c.TimeLimit != nil && !c.Nested() {
		return false
	}
	if chunked > maxStreamedValues {
		c.StartStreaming = nil
	}
	// A lack of memory closes the connection once part of the reply has been sent, so the buffer
	// gets its final size now.
	buffer := int(size) + len(values)*framingBytes
	if c.StartStreaming != nil {
		buffer = min(buffer, streamBuffer+longestInlineRun(values)+framingBytes)
	}
	if !c.Out.Ensure(buffer) {
		return true
	}
	for i := 0; i < len(values) && c.PartialReplyErr == nil; i++ {
		values[i].write(c)
	}
	return true
}

// longestInlineRun returns the most bytes that consecutive values without chunks add to a reply.
// They are buffered together, because a streamed reply is sent only after a chunk has been read.
func longestInlineRun(values []opened) (longest int) {
	run := 0
	for i := range values {
		if s := &values[i]; s.chunked() {
			run = 0
		} else {
			run += int(s.Len()) + framingBytes
			longest = max(longest, run)
		}
	}
	return longest
}
