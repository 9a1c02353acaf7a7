package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/replyfmt"
	"github.com/cairndb/cairn/cmd/cairn/internal/proxy"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
)

// A link is a connection to one node. A goroutine reads from it all the time, so that an idle
// connection that the node has closed is replaced before a command's outcome depends on it.
type link struct {
	addr    string
	conn    *wire.Conn
	replies chan wire.Value // closed after err is set
	err     error
	// needsLogin means that the settings could not be applied. The link serves only one command.
	needsLogin bool
	// missed holds the commands that have changed the session's settings on other links.
	missed []request
}

func (l *link) read() {
	defer close(l.replies)
	for {
		v, err := l.conn.Receive()
		if l.err = err; err != nil {
			return
		}
		if v.Kind != '|' { // attributes precede a reply
			l.replies <- v
		}
	}
}

func (l *link) receive(ctx context.Context) (wire.Value, error) {
	select {
	case <-ctx.Done():
		return wire.Value{}, context.Cause(ctx)
	case v, ok := <-l.replies:
		switch {
		case ok:
			return v, nil
		case errors.Is(l.err, io.EOF):
			return v, fmt.Errorf("the node closed the connection (%w)", l.err)
		}
		return v, l.err
	}
}

// connect returns the link to a node, and opens it if necessary.
func (c *Client) connect(ctx context.Context, addr string) (*link, error) {
	if l := c.links[addr]; l != nil {
		if c.resume(ctx, l) {
			return l, nil
		}
		c.drop(l)
	}
	return c.open(ctx, c.opts.Endpoint, addr)
}

// resume applies the settings that an idle link has missed, and reports whether it is usable.
func (c *Client) resume(ctx context.Context, l *link) bool {
	if l.needsLogin || !c.isAlive(l) {
		return false
	}
	for _, r := range l.missed {
		// An embedded proxy has fixed credentials, and must read from primaries.
		if l.addr == clusterAddr && !r.is("select", "client|setname") || c.must(ctx, l, r.args...) != nil {
			return false
		}
	}
	l.missed = nil
	return true
}

func (c *Client) open(ctx context.Context, e wire.Endpoint, addr string) (*link, error) {
	conn, needsLogin, err := c.dial(ctx, e, addr)
	if err != nil {
		return nil, err
	}
	l := &link{addr: addr, conn: conn, replies: make(chan wire.Value), needsLogin: needsLogin}
	c.links[addr] = l
	go l.read()
	return l, nil
}

// dial returns a connection that has the session's settings, unless needsLogin is set.
func (c *Client) dial(ctx context.Context, e wire.Endpoint, addr string) (conn *wire.Conn, needsLogin bool, err error) {
	timeout, settings, pin, name := cmp.Or(c.opts.Timeout, wire.DialTimeout), c.settings, e.Pin, addr
	if addr == clusterAddr { // the proxy reads from primaries, checks the pin, and may wait for a shard
		timeout, settings.readOnly, pin, name = timeout+proxy.DefaultRetryFor, false, nil, "the cluster"
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no answer within %v", timeout))
	defer cancel()
	pin.ExpectEmpty(c.opts.Endpoint.Addr) // the user may reset that node
	if e.Pin = pin; settings.ownLogin {
		e.User, e.Password, e.Source = "", "", nil
	}
	conn, err = remote.Prepared(e.DialUnchecked, func(conn *wire.Conn) error {
		err := c.prepare(conn, settings.commands(), pin)
		if needsLogin = wire.IsReply(err, "NOAUTH"); needsLogin {
			// The user's next command may be AUTH, which every later connection repeats.
			return exceptNoCluster(pin.Observe(conn))
		}
		return err
	})(ctx, addr)
	if errors.Is(err, net.ErrClosed) {
		err = cmp.Or(context.Cause(ctx), err)
	}
	if err != nil {
		return nil, false, fmt.Errorf("failed to connect to %s: %w", name, err)
	}
	return conn, needsLogin, nil
}

// prepare applies the session's settings to a new connection, and checks that the node responds and
// belongs to the session's cluster.
func (c *Client) prepare(conn *wire.Conn, setup [][]string, pin *wire.Pin) error {
	conn.Timeout = 0 // contexts limit the waits
	if err := conn.SetDeadline(time.Time{}); err != nil {
		return err
	}
	for _, args := range setup {
		if _, err := conn.Must(args...); err != nil {
			return err
		}
	}
	if len(setup) == 0 && c.opts.Endpoint.Password == "" { // the node has not replied yet
		// A node that is loading or busy rejects PING, but serves other commands.
		v, err := conn.Must("PING")
		if err != nil && (!v.IsError() || v.Code() == "NOAUTH" || v.Code() == "DENIED" || wire.IsReply(err, "ERR max ")) {
			return err
		}
	}
	if err := pin.Check(conn); !wire.IsReply(err, "") { // the user may lack the permission for CLUSTER
		return exceptNoCluster(err)
	}
	return nil
}

// exceptNoCluster ignores an empty node, which the user may have just reset.
func exceptNoCluster(err error) error {
	if errors.Is(err, wire.ErrNoCluster) {
		return nil
	}
	return err
}

// isAlive consumes the input of an idle link. Anything but a push message means that it is closing.
func (c *Client) isAlive(l *link) bool {
	for {
		select {
		case v := <-l.replies:
			if v.Kind != '>' {
				return false
			}
			c.showPush(v)
		default:
			return true
		}
	}
}

func (c *Client) showPush(v wire.Value) {
	c.notify("-> Push message:\n%s", strings.TrimSuffix(replyfmt.Text(nil, v), "\n"))
}

func (c *Client) isOpen(l *link) bool { return l != nil && c.links[l.addr] == l }

// drop closes a link, and waits for its goroutine.
func (c *Client) drop(l *link) {
	_ = l.conn.Close()
	for range l.replies {
	}
	delete(c.links, l.addr)
	if c.tx.link == l {
		c.tx.abort("its connection was lost")
	}
}

// exchange sends a command and returns its first reply. It drops the link after an error.
func (c *Client) exchange(ctx context.Context, l *link, args ...string) (v wire.Value, err error) {
	if timeout := c.opts.Timeout; timeout > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no answer within %v", timeout))
		defer cancel()
	}
	defer l.conn.CloseOnDone(ctx)()
	l.conn.Send(args...)
	// If the write fails, so does the read, unless the node has explained why it closed the link.
	_ = l.conn.Flush()
	for {
		if v, err = l.receive(ctx); err != nil {
			c.drop(l)
			return v, cmp.Or(context.Cause(ctx), err)
		}
		// In RESP3, the replies to SUBSCRIBE and its relatives are push messages.
		if v.Kind != '>' || len(v.Elems) > 0 && strings.EqualFold(v.Elems[0].Text, args[0]) {
			return v, nil
		}
		c.showPush(v)
	}
}
