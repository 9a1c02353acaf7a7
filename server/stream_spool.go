package server

import (
	"io"
	"slices"
)

// finishSpooled completes a request that has a spool, and streams the spool's contents after the
// start of the reply. Unless the spool is empty, x must be blocking and its commit group empty.
func (x *executor) finishSpooled(c *conn) verdict {
	spool := c.Spool
	c.Spool = nil
	defer spool.Close()
	p := &replyStream{x: x, c: c, begin: len(c.Out.Buf)}
	x.ctx.BytesSent = int(spool.Size()) // for the log of large replies
	x.ctx.Finish()
	if spool.Size() == 0 || c.ReplyOff || c.ReplySkip || c.Out.Buf[p.begin] == '-' {
		return ran
	}
	x.node.UnpinStore()
	defer func() {
		x.node.PinStore()
		x.serving = x.node.Serving()
	}()
	if !x.waitToStream(c) || !p.copyFrom(spool.Reader(), spool.Size()) {
		p.abort()
		return c.abort()
	}
	return ran
}

// copyFrom adds size bytes to the reply, and sends all chunks but the last. It returns false if the
// connection must be closed.
func (p *replyStream) copyFrom(r io.Reader, size int64) bool {
	out := &p.c.Out
	for {
		at, n := len(out.Buf), int(min(size, outputBurst))
		out.Buf = slices.Grow(out.Buf, n)[:at+n]
		if _, err := io.ReadFull(r, out.Buf[at:]); err != nil {
			p.x.srv.log.Error("failed to read a reply from its temporary file; closing the connection", "client", p.c.Addr, "err", err)
			return false
		}
		if size -= int64(n); size == 0 {
			return true
		}
		if !p.send() {
			return false
		}
		p.clear()
	}
}
