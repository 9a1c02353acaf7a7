package applications

import (
	"bufio"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/server/wire"
)

// clients is the number of connections of a workload.
const clients = 16

var errWrongReply = errors.New("wrong reply")

// client sends commands and checks RESP2 replies in the read buffer. Decoding them into values
// would take CPU time from the server, which shares the machine.
//
// Commands are pipelined until a reply is read. After an error, reads return zero values.
type client struct {
	number int
	rng    *rand.Rand
	conn   *wire.Conn
	in     *bufio.Reader
	unsent bool
	first  string // the first command of the current pipeline, for error messages
	err    error
	// proxied is set if a failover or a slot migration may abort a transaction that follows WATCH.
	proxied bool
}

// newRow returns a row whose clients call step repeatedly, with the number of their earlier calls.
// step returns the number of completed operations, or 0 if the client is done.
func newRow(name string, connections int, d time.Duration, step func(c *client, i int) int) checked.Row {
	return checked.Row{Name: name, Clients: connections, Duration: d, Session: func(number int, rng *rand.Rand, conn *wire.Conn) checked.Step {
		c, i := &client{number: number, rng: rng, conn: conn, in: conn.Reader()}, -1
		return func() (int, error) {
			i++
			units := step(c, i)
			return units, c.err
		}
	}}
}

// own returns a random number below n that no other client draws. With a single writer per item,
// the client can predict each reply exactly. n is at least the number of clients.
func (c *client) own(n int) int {
	return c.rng.IntN((n-c.number+clients-1)/clients)*clients + c.number
}

func (c *client) chance(percent int) bool { return c.rng.IntN(100) < percent }

func (c *client) fail(err error) {
	if c.err == nil && err != nil {
		c.err = fmt.Errorf("pipeline starting with %s: %w", c.first, err)
	}
}

func (c *client) wrong(format string, args ...any) {
	c.fail(fmt.Errorf("%w: %s", errWrongReply, fmt.Sprintf(format, args...)))
}

func (c *client) send(args ...string) {
	if !c.unsent {
		c.unsent, c.first = true, args[0]
	}
	c.fail(c.conn.Send(args...))
}

// line reads a line of the given RESP type. The result is valid until the next read.
func (c *client) line(kind byte) []byte {
	if c.err == nil && c.unsent {
		c.unsent = false
		c.fail(c.conn.Flush())
		c.fail(c.conn.SetReadDeadline(time.Now().Add(c.conn.Timeout)))
	}
	if c.err != nil {
		return nil
	}
	line, err := c.in.ReadSlice('\n')
	if c.fail(err); err != nil || len(line) < 3 || line[0] != kind {
		c.wrong("got %.200q, want type %c", line, kind)
		return nil
	}
	return line[1 : len(line)-2]
}

// header reads an integer, or the length of a string or an array.
func (c *client) header(kind byte) int {
	n, err := strconv.Atoi(string(c.line(kind)))
	if err != nil {
		c.wrong("%v", err)
	}
	return n
}

// take consumes n bytes, which must fit into the read buffer and are valid until the next read.
func (c *client) take(n int) []byte {
	if c.err != nil {
		return nil
	}
	b, err := c.in.Peek(n)
	c.fail(err)
	_, _ = c.in.Discard(len(b)) // the bytes are buffered
	return b
}

// bulk reads a string that is not null and fits into the read buffer.
func (c *client) bulk() string {
	n := c.header('$')
	if n < 0 || n+2 > c.in.Size() {
		c.wrong("got a string of length %d", n)
	}
	if b := c.take(n + 2); c.err == nil {
		return string(b[:n])
	}
	return ""
}

// parseID returns the number of an ID in a reply.
func (c *client) parseID(s string) int {
	i, ok := parseID(s)
	if !ok {
		c.wrong("got %q, want an ID", s)
	}
	return i
}

func (c *client) wantHeader(kind byte, want int) {
	if got := c.header(kind); got != want {
		c.wrong("got %c%d, want %c%d", kind, got, kind, want)
	}
}

func (c *client) wantInt(want int)     { c.wantHeader(':', want) }
func (c *client) wantArray(length int) { c.wantHeader('*', length) }

func (c *client) wantStatus(want string) {
	if got := c.line('+'); string(got) != want {
		c.wrong("got %q, want %q", got, want)
	}
}

func (c *client) wantBulk(want string) {
	c.wantHeader('$', len(want))
	for want != "" && c.err == nil {
		n := min(len(want), max(c.in.Buffered(), 1))
		if got := c.take(n); string(got) != want[:n] {
			c.wrong("got %.200q, want %.200q", got, want[:n])
		}
		want = want[n:]
	}
	c.take(2)
}

// wantScore compares numerically, because servers format scores differently.
func (c *client) wantScore(want int) {
	got := c.bulk()
	if score, err := strconv.ParseFloat(got, 64); err != nil || score != float64(want) {
		c.wrong("got score %q, want %d", got, want)
	}
}
