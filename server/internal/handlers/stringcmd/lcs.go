package stringcmd

import (
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
)

type lcsOptions struct {
	idx, length, withMatchLen bool
	minMatchLen               int64
}

func parseLCS(c *command.Ctx) (o lcsOptions, ok bool) {
	for i := 3; i < len(c.Args); i++ {
		switch {
		case c.ArgIs(i, "idx"):
			o.idx = true
		case c.ArgIs(i, "len"):
			o.length = true
		case c.ArgIs(i, "withmatchlen"):
			o.withMatchLen = true
		case c.ArgIs(i, "minmatchlen") && i+1 < len(c.Args):
			i++
			if o.minMatchLen, ok = c.IntArg(i); !ok {
				return o, false
			}
		default:
			c.SyntaxError()
			return o, false
		}
	}
	if o.idx && o.length {
		c.Out.Error("ERR If you want both the length and indexes, please just use IDX.")
		return o, false
	}
	return o, true
}

func lcs(c *command.Ctx) {
	var of [2]types.String
	for i := range of {
		var err error
		switch of[i], err = types.OpenString(c.Txn, c.Key(1+i)); err {
		case nil:
		case types.ErrWrongType:
			c.Out.Error("ERR The specified keys must contain string values")
			return
		default:
			c.Fail(err)
			return
		}
	}
	o, ok := parseLCS(c)
	if !ok {
		return
	}
	// Check the lengths first. They are known without reading the strings.
	if types.CheckLCS(of[0].Len(), of[1].Len(), c.MaxString()) != nil {
		c.Out.Error("ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len")
		return
	}
	const cellBytes = 4
	if err := c.Txn.Charge(int((of[0].Len() + 1) * (of[1].Len() + 1) * cellBytes)); err != nil {
		c.Fail(err)
		return
	}
	var text [2][]byte
	for i := range of {
		var err error
		if text[i], err = of[i].Bytes(); err != nil {
			c.Fail(err)
			return
		}
	}
	sequence, matches, err := types.LCS(text[0], text[1], c.MaxString())
	switch {
	case err != nil:
		c.Fail(err)
	case o.idx:
		lcsMatches(c, sequence, matches, o)
	case o.length:
		c.Out.Int(int64(len(sequence)))
	default:
		c.Out.Bulk(sequence)
	}
}

func lcsMatches(c *command.Ctx, sequence []byte, matches []types.Match, o lcsOptions) {
	kept := matches[:0]
	for _, m := range matches {
		if int64(m.Len()) >= o.minMatchLen {
			kept = append(kept, m)
		}
	}
	c.Out.Map(2)
	c.Out.BulkString("matches")
	c.Out.Array(len(kept))
	for _, m := range kept {
		if o.withMatchLen {
			c.Out.Array(3)
		} else {
			c.Out.Array(2)
		}
		for _, r := range [...]types.Range{m.A, m.B} {
			c.Out.Array(2)
			c.Out.Int(int64(r.Start))
			c.Out.Int(int64(r.End))
		}
		if o.withMatchLen {
			c.Out.Int(int64(m.Len()))
		}
	}
	c.Out.BulkString("len")
	c.Out.Int(int64(len(sequence)))
}
