package client

import (
	"cmp"
	"context"

	"github.com/cairndb/cairn/server/wire"
)

const previousErrors = "of previous errors"

// transaction mirrors the node's state from WATCH or MULTI until EXEC.
type transaction struct {
	link *link // holds the watched keys and the queue; it may have been dropped
	open bool  // MULTI has succeeded
	// bound is set by an error or a request that anchors. Until then, the transaction can move.
	bound   bool
	queued  int
	keyless []queuedRequest // repeated after a move; they may also change the settings
	aborted string          // if set, the reason why EXEC must not run
}

type queuedRequest struct {
	request
	index int // in the reply to EXEC
}

func (t *transaction) abort(reason string) { t.aborted = cmp.Or(t.aborted, reason) }

// mayRedirect reports whether r may run on another node than the transaction's.
func (t *transaction) mayRedirect(r request) bool {
	return r.name != "exec" && (!t.bound || !t.open && r.name != "watch")
}

// failed records a command that has got no reply. The user may already have pasted the commands that
// follow it, so the transaction continues until EXEC, which then fails.
func (t *transaction) failed(r request) {
	switch {
	case r.is("exec", "discard") && t.open:
		*t = transaction{}
	case r.is("multi", "watch") || t.open:
		t.open = t.open || r.name == "multi"
		t.abort(previousErrors)
	}
}

// track updates the session after the node at l has replied v to r.
func (c *Client) track(l *link, r request, v wire.Value) {
	t := &c.tx
	switch _, redirected := v.Redirect(""); {
	case r.name == "exec" && t.open:
		keyless := t.keyless
		*t = transaction{}
		for _, q := range keyless {
			if q.index < len(v.Elems) && !v.Elems[q.index].IsError() {
				c.remember(l, q.request)
			}
		}
	case redirected && r.name == "watch":
		t.abort("its keys are on different nodes")
	case v.IsError():
		t.bound = t.bound || t.open // a move would make the node forget the error
	case r.is("discard", "reset"), r.name == "unwatch" && !t.open:
		*t = transaction{}
		c.remember(l, r)
	case t.open:
		if !r.hasKeys {
			t.keyless = append(t.keyless, queuedRequest{r, t.queued})
		}
		t.bound = t.bound || r.anchors
		t.queued++
	case r.name == "multi":
		t.link, t.open = l, true
	case r.name == "watch":
		t.link, t.bound = l, true
	default:
		c.remember(l, r)
	}
}

// moveTransaction opens the transaction on another link. Either it has no keys yet, or it is aborted
// and only keeps the remaining commands from running.
func (c *Client) moveTransaction(ctx context.Context, to *link) error {
	from := c.tx.link
	c.tx.link = to
	if c.isOpen(from) {
		c.discard(ctx, from)
	}
	if err := c.must(ctx, to, "MULTI"); err != nil {
		return err
	}
	for _, q := range c.tx.keyless {
		if err := c.must(ctx, to, q.args...); err != nil {
			return err
		}
	}
	return nil
}

func (c *Client) discard(ctx context.Context, l *link) {
	_ = c.must(ctx, l, "DISCARD") // a failure closes the link, which has the same effect
}
