// Package remote manages the connections of the command-line tools to nodes, and routes and retries
// their requests. A request that may have been executed is repeated only if it is idempotent.
package remote

import (
	"context"
	"errors"
	"strconv"
	"sync"

	"github.com/cairndb/cairn/server/wire"
)

// A Dialer connects to a node, like wire.Endpoint.Dial. The connection outlives ctx.
type Dialer func(ctx context.Context, addr string) (*wire.Conn, error)

// Login returns a Dialer that authenticates as the user of a. The caller must check the node with
// a.Pin afterwards.
func Login(a wire.Access) Dialer {
	if !a.HasPassword() { // without a secret to protect, an empty node at any address can be queried
		a.Pin = nil
	}
	return Prepared(a.Dial, a.Login)
}

// Administer is like Login, but rejects the nodes of other clusters than a.Pin's. Unlike
// wire.Endpoint.Dial, it admits empty nodes, which an administrator adds and removes.
func Administer(a wire.Access) Dialer {
	return Prepared(Login(a), func(c *wire.Conn) error {
		if err := a.Pin.Check(c); !errors.Is(err, wire.ErrNoCluster) {
			return err
		}
		return nil
	})
}

// Prepared returns a Dialer that calls prepare with each new connection.
func Prepared(dial Dialer, prepare func(*wire.Conn) error) Dialer {
	return func(ctx context.Context, addr string) (*wire.Conn, error) {
		c, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		defer c.CloseOnDone(ctx)()
		if err := prepare(c); err != nil {
			_ = c.Close()
			return nil, err
		}
		return c, nil
	}
}

// Conn is a connection that is closed when its context is done.
type Conn struct {
	*wire.Conn
	DB     int  // the selected database
	Reused bool // it has been idle in a Pool, so the node may have closed it
	addr   string
	detach func() bool
	denied map[string]wire.Value // the NOPERM replies to DoOptional, by command
}

// Open connects to a node.
func Open(ctx context.Context, dial Dialer, addr string) (*Conn, error) {
	c, err := dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &Conn{Conn: c, addr: addr, detach: c.CloseOnDone(ctx)}, nil
}

// With calls fn with a new connection to a node. Canceling ctx interrupts fn.
func With(ctx context.Context, dial Dialer, addr string, fn func(*wire.Conn) error) error {
	c, err := Open(ctx, dial, addr)
	if err != nil {
		return err
	}
	defer c.Close()
	return fn(c.Conn)
}

// Addr returns the address that was dialed.
func (c *Conn) Addr() string { return c.addr }

// Close closes the connection and detaches it from its context.
func (c *Conn) Close() error {
	c.detach()
	return c.Conn.Close()
}

// Select selects db, unless it is already selected. The results are those of wire.Conn.Must.
func (c *Conn) Select(db int) (v wire.Value, err error) {
	if db != c.DB {
		if v, err = c.Must("SELECT", strconv.Itoa(db)); err == nil {
			c.DB = db
		}
	}
	return v, err
}

// DoOptional is like Do, but does not send a command again that was denied on this connection, so
// that polling does not flood the node's ACL log.
func (c *Conn) DoOptional(args ...string) (wire.Value, error) {
	if v, ok := c.denied[args[0]]; ok {
		return v, nil
	}
	v, err := c.Do(args...)
	if wire.IsReply(v.Err(), "NOPERM") {
		if c.denied == nil {
			c.denied = map[string]wire.Value{}
		}
		c.denied[args[0]] = v
	}
	return v, err
}

// Asking sends ASKING if the hop requires it. The results are those of wire.Conn.Must. It is not
// pipelined, because its rejection would hide whether the next command was executed.
func (c *Conn) Asking(to wire.Hop) (wire.Value, error) {
	if !to.Ask {
		return wire.Value{}, nil
	}
	return c.Must("ASKING")
}

// DoHop is like Do, but calls Asking first.
func (c *Conn) DoHop(to wire.Hop, args []string) (wire.Value, error) {
	if v, err := c.Asking(to); v.IsError() {
		return v, nil
	} else if err != nil {
		return v, err
	}
	return c.Do(args...)
}

// Pool keeps the idle connections of one user. It is safe for concurrent use. A nil Pool keeps none.
type Pool struct {
	mu     sync.Mutex
	idle   map[string][]*Conn
	closed bool
}

// Get is like Open, but prefers an idle connection.
func (p *Pool) Get(ctx context.Context, dial Dialer, addr string) (*Conn, error) {
	if p != nil {
		p.mu.Lock()
		if idle := p.idle[addr]; len(idle) > 0 {
			defer p.mu.Unlock()
			c := idle[len(idle)-1]
			p.idle[addr], c.Reused, c.detach = idle[:len(idle)-1], true, c.CloseOnDone(ctx)
			return c, nil
		}
		p.mu.Unlock()
	}
	return Open(ctx, dial, addr)
}

// Put keeps or closes a connection. reusable must be false if unread replies may remain.
func (p *Pool) Put(c *Conn, reusable bool) {
	if p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
	}
	if p == nil || p.closed || !reusable || !c.detach() {
		_ = c.Close()
		return
	}
	if p.idle == nil {
		p.idle = map[string][]*Conn{}
	}
	p.idle[c.addr] = append(p.idle[c.addr], c)
}

// Close closes the idle connections, and any that are returned later.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conns := range p.idle {
		for _, c := range conns {
			_ = c.Close()
		}
	}
	p.idle, p.closed = nil, true
}
