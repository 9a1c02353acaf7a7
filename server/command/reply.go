package command

import (
	"slices"
	"strconv"
)

// Succeeded reports whether err is nil, and otherwise replies with it.
func (c *Ctx) Succeeded(err error) bool {
	if err != nil {
		c.Fail(err)
	}
	return err == nil
}

// ReplyOK replies with OK or the error.
func (c *Ctx) ReplyOK(err error) {
	if err != nil {
		c.Fail(err)
		return
	}
	c.Out.OK()
}

// ReplyInt replies with n or the error.
func (c *Ctx) ReplyInt(n int64, err error) {
	if err != nil {
		c.Fail(err)
		return
	}
	c.Out.Int(n)
}

// ReplyBool writes 1 or 0.
func (c *Ctx) ReplyBool(b bool) {
	if b {
		c.Out.Int(1)
	} else {
		c.Out.Int(0)
	}
}

// ReplyHelp replies to the HELP subcommand of a container command in the format that redis-cli
// displays.
func (c *Ctx) ReplyHelp(container string, lines ...string) {
	c.Out.Array(len(lines) + 3)
	c.Out.Simple(container + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:")
	for _, line := range lines {
		c.Out.Simple(line)
	}
	c.Out.Simple("HELP")
	c.Out.Simple("    Prints this help.")
}

// InsertHeader inserts an aggregate header at Buf[begin]: an array ('*') or set ('~') of n
// elements, or a map ('%') of n pairs.
func (c *Ctx) InsertHeader(begin int, prefix byte, n int) {
	if !c.Out.Proto3 {
		if prefix == '%' {
			n *= 2
		}
		prefix = '*'
	}
	var head [24]byte
	h := append(strconv.AppendInt(append(head[:0], prefix), int64(n), 10), "\r\n"...)
	if c.Out.Ensure(len(h)) {
		c.Out.Buf = slices.Insert(c.Out.Buf, begin, h...)
	}
}

// WriteSimpleSet writes a set of simple strings, each with a prefix.
func (c *Ctx) WriteSimpleSet(prefix string, names []string) {
	c.Out.Set(len(names))
	for _, n := range names {
		c.Out.Simple(prefix + n)
	}
}

// WriteField writes a map key and a string value.
func (c *Ctx) WriteField(key, text string) {
	c.Out.BulkString(key)
	c.Out.BulkString(text)
}

// WriteIntField writes a map key and an integer value.
func (c *Ctx) WriteIntField(key string, n int) {
	c.Out.BulkString(key)
	c.Out.Int(int64(n))
}

// StreamChunk is the size in bytes at which a part of a streamed reply is sent.
const StreamChunk = 256 << 10

// StreamReply allows the rest of the reply to be sent while it is being written. The reply's header
// must be final. The remainder must come, in order, from the transaction's next iterations, and
// only sub-keys may be read from here on.
func (c *Ctx) StreamReply() {
	if c.StartStreaming != nil {
		c.StartStreaming()
	}
}

// OneLine quotes s if necessary, so that it cannot be parsed as additional fields.
func OneLine(s string) string {
	if q := strconv.Quote(s); len(q) != len(s)+2 {
		return q
	}
	return s
}
