// Package collection holds code shared by the command handlers of the collection types: cursor
// scans, the size limit of random samples, key specifications of blocking commands, and
// implementations of Command.Long.
package collection

import (
	"bytes"
	"math"
	"strconv"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/glob"
	"github.com/cairndb/cairn/server/resp"
)

// Scan is the state of an HSCAN, SSCAN or ZSCAN. As in Redis, the cursor is parsed first,
// then the key is looked up, and the options are parsed only if the key exists.
//
//	s, ok := collection.StartScan(c)   replies if the cursor is invalid
//	…                                  open the collection; s.Empty() replies if it is missing
//	if ok := s.Options(); !ok          replies if an option is invalid
//	next, err := z.Scan(s.Cursor, s.Count, func(…) {
//	    if s.Selects(member) { s.Add(member); s.Add(score) }
//	})
//	s.Reply(next, err)
type Scan struct {
	c       *command.Ctx
	Cursor  uint64
	Count   int
	pattern []byte // nil selects everything
	// NoValues is set by HSCAN's NOVALUES and ZSCAN's NOSCORES.
	NoValues bool

	found resp.Writer
	n     int
}

// StartScan parses args[2] as a cursor, or replies with an error.
func StartScan(c *command.Ctx) (s Scan, ok bool) {
	s = Scan{c: c, Count: 10, found: resp.Writer{Meter: c.Txn}}
	if s.Cursor, ok = ParseCursor(c, c.Args[2]); !ok {
		c.Out.Error(resp.ErrCursor)
	}
	return s, ok
}

// Options parses the arguments after the cursor.
func (s *Scan) Options() bool {
	c := s.c
	for i := 3; i < len(c.Args); i++ {
		more := i+1 < len(c.Args)
		switch {
		case more && c.ArgIs(i, "count"):
			i++
			n, ok := c.IntArg(i)
			if !ok {
				return false
			}
			if n < 1 {
				c.SyntaxError()
				return false
			}
			s.Count = int(min(n, math.MaxInt32))
		case more && c.ArgIs(i, "match"):
			i++
			if s.pattern = c.Args[i]; glob.MatchAll(s.pattern) {
				s.pattern = nil
			}
		case c.ArgIs(i, "novalues"):
			if c.Cmd.Name != "hscan" {
				c.Out.Error("ERR NOVALUES option can only be used in HSCAN")
				return false
			}
			s.NoValues = true
		case c.ArgIs(i, "noscores"):
			if c.Cmd.Name != "zscan" {
				c.Out.Error("ERR NOSCORES option can only be used in ZSCAN")
				return false
			}
			s.NoValues = true
		default:
			c.SyntaxError()
			return false
		}
	}
	return true
}

// Selects reports whether an element matches the pattern.
func (s *Scan) Selects(element []byte) bool {
	return s.pattern == nil || glob.Match(s.pattern, element, false)
}

// Add appends a bulk string to the reply.
func (s *Scan) Add(b []byte) {
	s.found.Bulk(b)
	s.n++
}

// Empty writes the reply for a missing key.
func (s *Scan) Empty() { s.Reply(0, nil) }

// Reply writes the next cursor and the added elements.
func (s *Scan) Reply(next uint64, err error) {
	if err != nil {
		s.c.Fail(err)
		return
	}
	w := &s.c.Out
	w.Array(2)
	w.BulkString(strconv.FormatUint(next, 10))
	w.Array(s.n)
	w.Raw(s.found.Buf)
}

// cursorBits is the width of a cursor. As in Redis, any higher bits from the client are ignored.
const cursorBits = 31

// ParseCursor parses a cursor as Redis does with strtoul: a sign is allowed, and an empty string is
// 0. Redis 8 rejects an empty string and a negative integer, but skips leading spaces.
func ParseCursor(c *command.Ctx, b []byte) (uint64, bool) {
	redis8 := c.Follows(config.Redis8)
	if redis8 {
		if n, ok := types.ParseInt(b); ok && n < 0 {
			return 0, false
		}
		b = bytes.TrimLeft(b, " \t\n\v\f\r")
	}
	b = resp.CString(b)
	if len(b) == 0 {
		return 0, !redis8
	}
	negative := b[0] == '-'
	if negative || b[0] == '+' {
		b = b[1:]
	}
	n, err := strconv.ParseUint(string(b), 10, 64)
	if negative {
		n = -n
	}
	return n & (1<<cursorBits - 1), err == nil
}
