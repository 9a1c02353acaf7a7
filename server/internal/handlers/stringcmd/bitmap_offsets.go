package stringcmd

import (
	"strconv"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
)

// bitOffsets are the arguments of BITRANGEINTARRAY.
type bitOffsets struct {
	start, end, unit int64
	bit              byte
	limit            int64 // -1 for none
}

func parseBitOffsets(c *command.Ctx) (o bitOffsets, ok bool) {
	o = bitOffsets{unit: 8, bit: 1, limit: -1}
	if o.start, ok = c.IntArg(2); !ok {
		return o, false
	}
	if o.end, ok = c.IntArg(3); !ok {
		return o, false
	}
	for i := 4; i < len(c.Args); i++ {
		switch {
		case c.ArgIs(i, "byte"):
			o.unit = 8
		case c.ArgIs(i, "bit"):
			o.unit = 1
		case c.ArgIs(i, "zeros"):
			o.bit = 0
		case c.ArgIs(i, "limit") && i+1 < len(c.Args):
			i++
			if o.limit, ok = c.IntArg(i); !ok {
				return o, false
			}
			if o.limit < 0 {
				c.Out.Error("ERR LIMIT can't be negative")
				return o, false
			}
		default:
			c.SyntaxError()
			return o, false
		}
	}
	return o, true
}

// bitrangeintarray counts the matches first, so that a reply of any length can be streamed.
func bitrangeintarray(c *command.Ctx) {
	o, ok := parseBitOffsets(c)
	if !ok {
		return
	}
	s, err := types.OpenString(c.Txn, c.Key(1))
	if err != nil {
		c.Fail(err)
		return
	}
	from, to := clampRange(o.start, o.end, s.Len()*8/o.unit)
	from, to = from*o.unit, to*o.unit
	if o.limit >= 0 {
		if to, err = o.limitEnd(&s, from, to); err != nil {
			c.Fail(err)
			return
		}
	}
	n, err := s.CountBits(from, to)
	if err != nil {
		c.Fail(err)
		return
	}
	if o.bit == 0 {
		n = to - from - n
	}
	begin := len(c.Out.Buf)
	c.Out.Array(int(n))
	c.StreamReply()
	var line [24]byte
	err = s.EachBit(o.bit, from, to, func(off int64) bool {
		c.Out.Raw(append(strconv.AppendInt(append(line[:0], ':'), off, 10), '\r', '\n'))
		return true
	})
	if err != nil {
		c.Out.Buf = c.Out.Buf[:begin]
		c.Fail(err)
	}
}

// limitEnd returns the end of the range that contains at most limit matching bits. The range ends
// after the last match or, if the unit is BYTE, after that match's byte, so that the next range can
// start there.
func (o *bitOffsets) limitEnd(s *types.String, from, to int64) (int64, error) {
	if o.limit == 0 {
		return from, nil
	}
	left := o.limit
	end := to
	err := s.EachBit(o.bit, from, to, func(off int64) bool {
		if left--; left == 0 {
			end = (off/o.unit + 1) * o.unit
		}
		return left > 0
	})
	return end, err
}
