package client

import (
	"context"
	"fmt"

	"github.com/cairndb/cairn/server/wire"
)

// WAIT and WAITAOF cover the writes of one connection, but a session has one for each node.

func (r request) waits() bool { return r.is("wait", "waitaof") }

// noteWrite updates c.written after the node at l has replied v to r.
func (c *Client) noteWrite(l *link, r request, v wire.Value) {
	if _, redirected := v.Redirect(""); r.writes && !redirected {
		c.written[l] = true
	} else if r.waits() && !c.tx.open && !v.IsError() && c.written[l] {
		c.written[l] = false
	}
}

// waitsElsewhere reports whether r has to cover writes on another link than the current one.
func (c *Client) waitsElsewhere(r request) bool {
	if !r.waits() || c.tx.open || c.opts.Scope == ThisNode {
		return false
	}
	for l, unconfirmed := range c.written {
		if l != c.links[c.addr] && (unconfirmed || c.isOpen(l)) {
			return true
		}
	}
	return false
}

// wait runs WAIT or WAITAOF on each link that has written, and prints the minimum.
func (c *Client) wait(ctx context.Context, r request) error {
	var least wire.Value
	for l, unconfirmed := range c.written {
		if !c.isOpen(l) {
			if delete(c.written, l); unconfirmed {
				return c.reject(ctx, r, "the connection to "+l.addr+" has been closed, so its writes cannot be confirmed")
			}
			continue
		}
		v, err := c.exchange(ctx, l, r.args...)
		if err != nil {
			return fmt.Errorf("%s: %w", l.addr, err)
		}
		if v.IsError() {
			return c.print(ctx, r, v)
		}
		c.written[l], least = false, minimum(least, v)
	}
	return c.print(ctx, r, least)
}

// minimum combines two integers, or arrays of them. a may be the zero Value.
func minimum(a, b wire.Value) wire.Value {
	for i := range min(len(a.Elems), len(b.Elems)) {
		b.Elems[i] = minimum(a.Elems[i], b.Elems[i])
	}
	if a.Kind == ':' && a.Int() < b.Int() {
		return a
	}
	return b
}
