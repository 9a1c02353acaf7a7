package compare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

const (
	// retryTimeout bounds how long a request follows redirections and waits for a slot.
	retryTimeout = 10 * time.Second
	// sweepInterval is the pause before slots that have moved are scanned again.
	sweepInterval = 200 * time.Millisecond
	// idleCheck is less than the shortest "timeout" that a server can have.
	idleCheck = 500 * time.Millisecond
)

// fatalErrors end the comparison, because every key would get them.
var fatalErrors = []string{"NOPERM", "NOAUTH", "LOADING", "MASTERDOWN"}

// side is the source or the target.
type side struct {
	Server
	role      string
	namespace remote.Namespace
	layout    atomic.Pointer[layout]
}

// request is a command about one key, and its reply.
type request struct {
	key   string
	args  []string
	reply wire.Value
	// allowance, if set, limits the size of the reply.
	allowance *allowance
}

// client holds one goroutine's connections to the nodes of a side. It reconnects only idle
// connections, and only if the same process answers: a scan cursor is valid only for the process
// that returned it.
type client struct {
	*side
	ctx   context.Context
	conns map[string]*conn
}

// conn is a connection to one node.
type conn struct {
	*remote.Conn
	runID string // empty if INFO is denied
	used  time.Time
	// unknown holds the node's reply to each command that it lacks, to avoid sending it again.
	unknown map[string]wire.Value
}

// errNoDatabase is returned for a database that a node does not have.
var errNoDatabase = errors.New("no such database")

func newClient(ctx context.Context, s *side) *client {
	return &client{side: s, ctx: ctx, conns: map[string]*conn{}}
}

func (c *client) close() {
	for _, cn := range c.conns {
		_ = cn.Close()
	}
}

// failure adds the node to an error, and marks a rejected command with ErrDenied.
func (c *client) failure(addr string, err error) error {
	switch {
	case wire.IsReply(err, "NOAUTH"):
		return fmt.Errorf("%s %s requires a password", c.role, addr)
	case wire.IsReply(err, "NOPERM"), wire.IsReply(err, unknownCommand):
		return fmt.Errorf("%s %s: %w: %w", c.role, addr, ErrDenied, err)
	}
	return fmt.Errorf("%s %s: %w", c.role, addr, err)
}

// replyError converts an error reply, which can contain parts of a key.
func replyError(command string, v wire.Value) error {
	return fmt.Errorf("%s: %w", command, wire.ReplyError(escape(v.Text)))
}

const unknownCommand = "ERR unknown command"

func isUnknownCommand(v wire.Value) bool {
	return v.IsError() && strings.HasPrefix(v.Text, unknownCommand)
}

// conn returns the connection to a node, with db selected.
func (c *client) conn(addr string, db int) (*conn, error) {
	cn := c.conns[addr]
	if cn == nil || cn.closedWhileIdle() {
		var err error
		if cn, err = c.connect(addr, cn); err != nil {
			return nil, c.failure(addr, err)
		}
	}
	cn.used = time.Now()
	v, err := cn.Select(db)
	switch {
	case err == nil:
		return cn, nil
	case !v.IsError():
		return nil, c.failure(addr, err)
	case strings.Contains(v.Text, "out of range"), strings.Contains(v.Text, "in cluster mode"):
		return nil, c.failure(addr, errNoDatabase)
	}
	return nil, c.failure(addr, replyError("SELECT", v))
}

// closedWhileIdle detects that the server's "timeout" has closed the connection.
func (cn *conn) closedWhileIdle() bool {
	if time.Since(cn.used) < idleCheck {
		return false
	}
	_, err := cn.Do("PING")
	return err != nil
}

// connect opens the connection to a node, replacing previous unless that is nil.
func (c *client) connect(addr string, previous *conn) (*conn, error) {
	if previous != nil {
		_ = previous.Close()
	}
	wc, err := remote.Open(c.ctx, c.Dial, addr)
	if err != nil {
		return nil, err
	}
	cn := &conn{Conn: wc, unknown: map[string]wire.Value{}}
	c.conns[addr] = cn
	info, err := cn.Do("INFO", "server")
	if err != nil {
		return nil, err
	}
	cn.runID = wire.Fields(info.Text)["run_id"]
	if previous != nil && (cn.runID == "" || cn.runID != previous.runID) {
		return nil, errors.New("the connection was lost, and the server may have restarted")
	}
	return cn, nil
}

// call sends one command to a node. An error reply is returned as a value.
func (c *client) call(addr string, db int, args ...string) (wire.Value, error) {
	cn, err := c.conn(addr, db)
	if err != nil {
		return wire.Value{}, err
	}
	v, err := cn.Do(args...)
	if err != nil {
		return v, c.failure(addr, err)
	}
	return v, nil
}

// must is like call, but returns an error reply as an error.
func (c *client) must(addr string, db int, args ...string) (wire.Value, error) {
	v, err := c.call(addr, db, args...)
	if err == nil && v.IsError() {
		err = c.failure(addr, replyError(args[0], v))
	}
	return v, err
}

// do pipelines requests to the owners of their keys, on all nodes in parallel, and then repeats the
// rejected ones in order. In a database that the side does not have, every reply is null.
func (c *client) do(db int, requests []*request) error {
	byNode := map[string][]*request{}
	for _, r := range requests {
		addr := c.owner(r.key)
		byNode[addr] = append(byNode[addr], r)
	}
	var group errgroup.Group
	for addr, requests := range byNode {
		group.Go(c.attempt(wire.Hop{Addr: addr}, db, requests...))
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for _, r := range requests {
		if outcome := remote.Classify(r.reply.Err()); outcome == remote.Transient || outcome == remote.Blocked {
			if err := c.repeat(db, r); err != nil {
				return err
			}
		}
	}
	return nil
}

// repeat sends a request until a node serves it. A lost connection is permanent; see client.
func (c *client) repeat(db int, r *request) error {
	router := remote.Client{RetryFor: retryTimeout}
	addr := c.owner(r.key)
	_, err := router.Do(c.ctx, addr, remote.Idempotent, func(to wire.Hop) (wire.Value, error) {
		addr = to.Addr
		err := c.attempt(to, db, r)()
		if err == nil && r.reply.Code() == "MOVED" {
			_, err = c.refresh()
		}
		return r.reply, remote.Permanent(err)
	})
	if remote.Classify(err) != remote.Final && c.ctx.Err() == nil { // retryTimeout has elapsed
		return c.rejection(addr, r)
	}
	return err
}

func (c *client) rejection(addr string, r *request) error {
	return c.failure(addr, replyError(r.args[0]+" "+excerpt(r.key), r.reply))
}

func (c *client) owner(key string) string { return c.layout.Load().owner(slotOf(key)) }

func slotOf(key string) int { return int(keys.Slot([]byte(key))) }

// attempt connects to a node, and returns a function that sends the requests once. The functions
// for different nodes may run concurrently.
func (c *client) attempt(to wire.Hop, db int, requests ...*request) func() error {
	cn, err := c.conn(to.Addr, db)
	return func() error {
		if errors.Is(err, errNoDatabase) {
			for _, r := range requests {
				r.reply = wire.Value{Kind: '_', Null: true}
			}
			return nil
		}
		if err != nil {
			return err
		}
		if _, err = cn.Asking(to); err == nil {
			err = cn.pipeline(requests)
		}
		if err != nil {
			return c.failure(to.Addr, err)
		}
		for _, r := range requests {
			if (slices.Contains(fatalErrors, r.reply.Code()) || isUnknownCommand(r.reply)) && !optional(r.args[0], r.reply) {
				return c.rejection(to.Addr, r)
			}
		}
		return nil
	}
}

// pipeline writes and reads concurrently, because a server may stop reading until its large
// replies are consumed.
func (cn *conn) pipeline(requests []*request) error {
	sent := make([]*request, 0, len(requests))
	for _, r := range requests {
		var answered bool
		if r.reply, answered = cn.unknown[r.args[0]]; !answered {
			sent = append(sent, r)
		}
	}
	written := make(chan error, 1)
	go func() { written <- cn.send(sent) }()
	err := cn.receive(sent)
	if err != nil {
		_ = cn.Close() // unblocks the writer
		<-written
		return err
	}
	return <-written
}

func (cn *conn) send(requests []*request) error {
	for _, r := range requests {
		if err := cn.Send(r.args...); err != nil {
			return err
		}
	}
	return cn.Flush()
}

func (cn *conn) receive(requests []*request) (err error) {
	for _, r := range requests {
		if r.reply, err = cn.receiveWithin(r.allowance); err != nil {
			return err
		}
		if isUnknownCommand(r.reply) {
			cn.unknown[r.args[0]] = r.reply
		}
	}
	return nil
}
