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
	role   string
	keys   remote.Side
	layout atomic.Pointer[layout]
}

// request is a command about one key, and its reply.
type request struct {
	key   string
	args  []string
	to    wire.Hop // the node of the latest attempt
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

// do pipelines requests to the owners of their keys, and repeats the rejected ones. A lost
// connection is permanent; see client. In a database that the side does not have, every reply is
// null.
func (c *client) do(db int, requests []*request) error {
	router := remote.Client{RetryFor: retryTimeout, NoRedirect: true}
	_, err := router.Do(c.ctx, "", remote.Idempotent, func(wire.Hop) (v wire.Value, err error) {
		if requests, err = c.attempt(db, requests); len(requests) > 0 {
			v = requests[0].reply
		}
		return v, remote.Permanent(err)
	})
	if remote.Classify(err) != remote.Final && c.ctx.Err() == nil { // retryTimeout has elapsed
		return c.rejection(requests[0])
	}
	return err
}

// attempt sends requests to the owners of their keys, and follows one redirection of each. It
// returns those that need another attempt.
func (c *client) attempt(db int, requests []*request) (rejected []*request, err error) {
	for _, r := range requests {
		r.to = wire.Hop{Addr: c.layout.Load().owner(slotOf(r.key))}
	}
	if err := c.dispatch(db, requests); err != nil {
		return nil, err
	}
	var redirected []*request
	moved := false
	for _, r := range requests {
		if to, ok := r.reply.Redirect(r.to.Addr); ok {
			r.to, redirected, moved = to, append(redirected, r), moved || !to.Ask
		}
	}
	if err = c.dispatch(db, redirected); err == nil && moved {
		_, err = c.refresh()
	}
	if err != nil {
		return nil, err
	}
	for _, r := range requests {
		switch outcome := remote.Classify(r.reply.Err()); {
		case (slices.Contains(fatalErrors, r.reply.Code()) || isUnknownCommand(r.reply)) && !optional(r.args[0], r.reply):
			return nil, c.rejection(r)
		case outcome == remote.Transient, outcome == remote.Blocked:
			rejected = append(rejected, r)
		}
	}
	return rejected, nil
}

func (c *client) rejection(r *request) error {
	return c.failure(r.to.Addr, replyError(r.args[0]+" "+excerpt(r.key), r.reply))
}

func slotOf(key string) int { return int(keys.Slot([]byte(key))) }

// dispatch sends each request once, on all nodes in parallel.
func (c *client) dispatch(db int, requests []*request) error {
	byNode := map[string][]*request{}
	for _, r := range requests {
		byNode[r.to.Addr] = append(byNode[r.to.Addr], r)
	}
	var group errgroup.Group
	for addr, requests := range byNode {
		cn, err := c.conn(addr, db)
		group.Go(func() error {
			if errors.Is(err, errNoDatabase) {
				for _, r := range requests {
					r.reply = wire.Value{Kind: '_', Null: true}
				}
				return nil
			}
			if err != nil {
				return err
			}
			if err := cn.pipeline(requests); err != nil {
				return c.failure(addr, err)
			}
			return nil
		})
	}
	return group.Wait()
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
		<-written      //nolint:errcheck // err is the cause
		return err
	}
	return <-written
}

func (cn *conn) send(requests []*request) error {
	for _, r := range requests {
		// Unlike a write, a read can be pipelined behind an ASKING that may be rejected.
		if r.to.Ask {
			if err := cn.Send("ASKING"); err != nil {
				return err
			}
		}
		if err := cn.Send(r.args...); err != nil {
			return err
		}
	}
	return cn.Flush()
}

func (cn *conn) receive(requests []*request) (err error) {
	for _, r := range requests {
		if r.to.Ask {
			if v, err := cn.Receive(); err != nil {
				return err
			} else if v.IsError() {
				return replyError("ASKING", v)
			}
		}
		if r.reply, err = cn.receiveWithin(r.allowance); err != nil {
			return err
		}
		if isUnknownCommand(r.reply) {
			cn.unknown[r.args[0]] = r.reply
		}
	}
	return nil
}
