package client

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
)

// route runs a command on the node that serves it, and updates the session. It returns the link on
// which the command was last sent, or nil if that attempt failed before sending.
func (c *Client) route(ctx context.Context, r request) (l *link, v wire.Value, err error) {
	router := remote.Client{NoRedirect: !c.tx.mayRedirect(r)}
	router.OnRedirect = func(to wire.Hop) {
		c.notify("-> Redirected to slot [%s] located at %s", human.Word(strings.Fields(v.Text)[1]), human.Word(to.Addr))
	}
	attempt := func(to wire.Hop) (wire.Value, error) {
		l, v, err = c.send(ctx, to, r)
		if err == nil && !to.Ask {
			c.addr = to.Addr
		}
		return v, err
	}
	first, seed := c.addr, c.opts.Endpoint.Addr
	v, err = router.Do(ctx, first, remote.NotIdempotent, attempt)
	if l == nil && c.links[first] == nil && first != seed {
		// The current node is unreachable, and the user's first node may know its successor. A
		// command without keys, such as FLUSHALL, was meant for the current node only.
		if c.addr = seed; r.hasKeys {
			v, err = router.Do(ctx, seed, remote.NotIdempotent, attempt)
		}
	}
	if _, redirected := v.Redirect(""); redirected && router.NoRedirect {
		fmt.Fprintln(c.opts.Stderr, "cairn: the transaction is bound to this node by an earlier command; its keys must share a slot, as {a}1 and {a}2 do")
	}
	if err != nil {
		c.tx.failed(r)
	} else {
		c.noteWrite(l, r, v)
		c.track(l, r, v)
	}
	if c.isOpen(c.tx.link) {
		c.addr = c.tx.link.addr
	}
	return l, v, err
}

// send sends a command to one node. The results are those of route.
func (c *Client) send(ctx context.Context, to wire.Hop, r request) (l *link, v wire.Value, err error) {
	l, err = c.connect(ctx, to.Addr)
	if err == nil {
		err = c.asking(ctx, l, to) // before MULTI, it applies to the whole transaction
	}
	if err == nil && c.tx.open && c.tx.link != l {
		err = c.moveTransaction(ctx, l)
	}
	if err != nil {
		return nil, v, err
	}
	if r.name == "exec" && c.tx.open && c.tx.aborted != "" {
		c.discard(ctx, l)
		return l, wire.Value{Kind: '-', Text: "EXECABORT Transaction discarded because " + c.tx.aborted + "."}, nil
	}
	v, err = c.exchange(ctx, l, r.args...)
	if _, redirected := v.Redirect(""); redirected && !c.tx.open {
		v, err = remote.MarkScriptError(r.args, v, func(args []string) (wire.Value, error) {
			if err := c.asking(ctx, l, to); err != nil {
				return wire.Value{}, err
			}
			return c.exchange(ctx, l, args...)
		})
	}
	if err != nil {
		err = fmt.Errorf("%s: %w; the command may have been executed", l.addr, err)
	}
	return l, v, err
}

// asking sends ASKING if the hop requires it.
func (c *Client) asking(ctx context.Context, l *link, to wire.Hop) error {
	if !to.Ask {
		return nil
	}
	return c.must(ctx, l, "ASKING")
}

// must sends a command of the client's own, and drops the link unless it succeeds.
func (c *Client) must(ctx context.Context, l *link, args ...string) error {
	v, err := c.exchange(ctx, l, args...)
	if err = cmp.Or(err, v.Err()); err != nil {
		c.drop(l)
		return fmt.Errorf("%s to %s: %w", args[0], l.addr, err)
	}
	return nil
}
