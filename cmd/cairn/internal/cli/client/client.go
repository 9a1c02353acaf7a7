// Package client implements "cairn cli". It runs commands from arguments, a script or a prompt.
//
// Two invariants hold across redirections and lost connections:
//
//   - A command is sent again only after a redirection, which proves that it was not executed.
//   - A command after MULTI never runs outside a transaction, and EXEC never runs a part of the
//     queued commands, or without the keys that WATCH has accepted.
package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/replyfmt"
	"github.com/cairndb/cairn/server/wire"
)

// ErrReply means that an error reply has been printed.
var ErrReply = errors.New("a command failed")

var errQuit = errors.New("quit")

// Options configures a Client.
type Options struct {
	Endpoint wire.Endpoint
	DB       int
	RESP3    bool
	Scope    Scope
	// Timeout limits each connection attempt and each reply. If it is 0, a connection attempt has
	// wire.DialTimeout, and replies have no limit.
	Timeout        time.Duration
	Format         replyfmt.Format
	Stdout, Stderr io.Writer
	FromTerminal   bool // lines are read from a terminal
}

// A Client is one user's session with a server or cluster. It is not safe for concurrent use.
type Client struct {
	opts        Options
	addr        string           // the node that receives the next command
	links       map[string]*link // by address
	settings    settings
	tx          transaction
	written     map[*link]bool // the links that have written; true until WAIT has covered them
	standalone  bool           // the server is known not to be a cluster node
	interactive bool
}

// New returns a Client, which connects on demand.
func New(o Options) *Client {
	c := &Client{opts: o, addr: o.Endpoint.Addr, links: map[string]*link{}, written: map[*link]bool{}}
	if o.DB != 0 {
		c.settings.db = strconv.Itoa(o.DB)
	}
	if o.RESP3 {
		c.settings.protocol = "3"
	}
	return c
}

// Close closes all connections.
func (c *Client) Close() {
	for _, l := range c.links {
		c.drop(l)
	}
}

// Run runs one command and prints its reply. After SUBSCRIBE or MONITOR, it prints messages until
// ctx is done.
func (c *Client) Run(ctx context.Context, args []string) error { return c.run(ctx, newRequest(args)) }

func (c *Client) run(ctx context.Context, r request) error {
	switch {
	case r.name == "help":
		return help(c.opts.Stdout, r.args[1:])
	case r.unsupported():
		return c.reject(ctx, r, "cairn cli does not support "+displayName(r.name))
	case c.tx.open && (r.streams() || r.unsubscribes()):
		return c.reject(ctx, r, "cairn cli does not support "+displayName(r.name)+" in a transaction")
	case c.waitsElsewhere(r):
		return c.wait(ctx, r)
	}
	if where, err := c.reachOf(ctx, r); err != nil {
		c.tx.failed(r)
		return err
	} else if where != entireKeyspace {
		return c.runOnCluster(ctx, r, where)
	}
	l, v, err := c.route(ctx, r)
	if err != nil {
		if r.name == "shutdown" && l != nil && errors.Is(err, io.EOF) { // success has no reply
			return nil
		}
		return err
	}
	if err := c.print(ctx, r, v); err != nil {
		if !errors.Is(err, ErrReply) {
			c.drop(l) // further replies may follow
		}
		return err
	}
	if r.streams() || r.unsubscribes() {
		return c.printMessages(ctx, l, r)
	}
	return nil
}

// reject prints an error reply for a command that is not sent.
func (c *Client) reject(ctx context.Context, r request, reason string) error {
	if c.tx.open {
		c.tx.abort(previousErrors)
	}
	return c.print(ctx, r, wire.Value{Kind: '-', Text: "ERR " + reason})
}

// printMessages prints the replies after the first. UNSUBSCRIBE has one for each channel.
func (c *Client) printMessages(ctx context.Context, l *link, r request) error {
	if r.streams() {
		c.notify("Reading messages... (press Ctrl-C to stop)")
	}
	for n := 2; r.streams() || n < len(r.args); n++ {
		v, err := l.receive(ctx)
		if err == nil {
			err = c.print(ctx, r, v)
		}
		if err == nil && r.streams() && len(v.Elems) > 0 && v.Elems[0].Text == "sunsubscribe" {
			err = errors.New("the node no longer serves the channel's slot")
		}
		if err != nil {
			c.drop(l)
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("%s on %s has ended: %w", displayName(r.name), l.addr, err)
		}
	}
	return nil
}

func (c *Client) print(ctx context.Context, r request, v wire.Value) error {
	const chunk = 16 << 10 // Ctrl-C stops a long output between chunks
	for text := c.opts.Format(r.args, v); text != ""; {
		n, err := io.WriteString(c.opts.Stdout, text[:min(len(text), chunk)])
		if err != nil {
			return err
		}
		if text = text[n:]; text != "" && ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	if containsError(v) {
		return ErrReply
	}
	return nil
}

func containsError(v wire.Value) bool {
	return v.IsError() || slices.ContainsFunc(v.Elems, containsError)
}

// notify prints a remark that only a user at the prompt needs.
func (c *Client) notify(format string, args ...any) {
	if c.interactive {
		fmt.Fprintf(c.opts.Stderr, format+"\n", args...)
	}
}

// truncatedLine is the length to which Linux silently cuts a line if the terminal is in canonical
// mode: when the output is piped, or the editor does not support the terminal.
const truncatedLine = 4095

var arrayHeader = regexp.MustCompile(`^\*\d+$`)

func (c *Client) runLine(ctx context.Context, line string) error {
	r, err := parseLine(line)
	switch {
	case c.opts.FromTerminal && len(line) == truncatedLine:
		return c.reject(ctx, r, "the terminal may have truncated this line at 4 KiB; pass it as arguments or in a file")
	case err != nil:
		return c.reject(ctx, r, err.Error())
	case len(r.args) == 0:
		return nil
	case r.name == "quit", r.name == "exit":
		return errQuit
	case arrayHeader.MatchString(line) && !c.interactive: // each value would run as a command
		return errors.New("the input is in the Redis protocol (RESP); import it with cairn load")
	case r.name == "clear" && c.interactive:
		_, err := io.WriteString(c.opts.Stdout, "\x1b[H\x1b[2J")
		return err
	}
	err = c.run(ctx, r)
	// The rest of a script would run in the wrong database, unguarded, or outside its transaction.
	if errors.Is(err, ErrReply) && !c.interactive && !c.tx.open && r.is("select", "watch", "multi") {
		return fmt.Errorf("%s failed", displayName(r.name))
	}
	return err
}

// maxLine limits a line of a script.
const maxLine = 64 << 20

// RunScript runs one command per line. It continues after an error reply, and then returns ErrReply
// at the end. It stops at any other error.
func (c *Client) RunScript(ctx context.Context, script io.Reader) (result error) {
	if _, err := c.connect(ctx, c.addr); err != nil {
		return err
	}
	lines, number := bufio.NewScanner(script), 1
	lines.Buffer(nil, maxLine)
	for ; lines.Scan() && lines.Err() == nil; number++ { // a read error leaves a partial line
		err := c.runLine(ctx, strings.TrimPrefix(lines.Text(), "\ufeff"))
		if errors.Is(err, errQuit) {
			break
		} else if errors.Is(err, ErrReply) {
			result = err
		} else if err != nil {
			return fmt.Errorf("stopped at line %d: %w", number, err)
		}
	}
	switch err := lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return fmt.Errorf("stopped at line %d: it is longer than %d MiB", number, maxLine>>20)
	case err != nil:
		return fmt.Errorf("stopped at line %d: %w", number, err)
	case c.tx.open:
		return errors.New("the input ended without EXEC; the transaction was discarded")
	}
	return result
}
