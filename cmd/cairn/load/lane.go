package load

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/wire"
)

// Limits of what is sent at once.
const (
	batchCommands = 512
	batchBytes    = 64 << 10
	redoTimeout   = 30 * time.Second // for a command that the cluster cannot serve now
)

// sentCommand is one on its way to a node.
type sentCommand struct {
	args []string
	db   int
	slot int       // of its keys, -1 if it has none
	conn *laneConn // on which it was sent
}

// bytes is about what the command takes.
func (c *sentCommand) bytes() (n int) {
	for _, a := range c.args {
		n += len(a) + 16
	}
	return n
}

// batch are commands that are sent and answered together.
type batch struct {
	commands []sentCommand
	bytes    int
	weight   int64  // what it takes of the loader's room
	answered func() // called when it and all before it are answered, nil for nothing
}

// lane has the commands of one node's slots, in order. One goroutine writes them and another one
// reads the replies, so that the node always has something to do. What a node refuses for the
// moment, or because another one has the slot now, is sent again before anything that follows.
type lane struct {
	l       *Loader
	addr    string
	now     *batch // being gathered
	queue   chan *batch
	sent    chan *batch
	pending sync.WaitGroup // batches that are not answered

	conns   map[string]*laneConn
	homes   map[int]string // slots that are elsewhere by now
	refused []sentCommand  // to be sent again

	// writing is held while a batch is written, which may be answered before the writer has
	// returned.
	writing sync.Mutex
	mu      sync.Mutex
	resume  sync.Cond
	flying  int  // batches that are sent and not answered
	paused  bool // nothing is sent until what was refused is served
}

// laneConn is a connection with buffers.
type laneConn struct {
	net.Conn
	r     *bufio.Reader
	w     *bufio.Writer
	loads bool // the node knows loadValue
	db    int  // that is selected
}

// choose returns the command that has the connection select another database.
func (c *laneConn) choose(db int) sentCommand {
	c.db = db
	return sentCommand{args: []string{"SELECT", strconv.Itoa(db)}, db: db, slot: -1, conn: c}
}

// loadValue is a command that stores a value as it stands in an RDB file (rdb.Entry.Bare). Those
// that follow each other are sent as one. A node that does not know the command gets RESTORE.
const loadValue = "CAIRN.LOAD"

// mostTogether is how many values are sent as one, so that the node does it at once.
const mostTogether = 256

// together is how many of the commands that begin a batch are sent as one: in a cluster, those of
// one slot.
func together(commands []sentCommand) int {
	first := &commands[0]
	if first.args[0] != loadValue || !first.conn.loads {
		return 1
	}
	for n := 1; n < min(len(commands), mostTogether); n++ {
		if c := &commands[n]; c.args[0] != loadValue || c.conn != first.conn || c.slot != first.slot {
			return n
		}
	}
	return min(len(commands), mostTogether)
}

func newLane(l *Loader, addr string) *lane {
	n := &lane{
		l: l, addr: addr, now: &batch{}, queue: make(chan *batch, 4), sent: make(chan *batch, 16),
		conns: map[string]*laneConn{}, homes: map[int]string{},
	}
	n.resume.L = &n.mu
	return n
}

// start begins to send what is queued, until the queue is closed.
func (n *lane) start() {
	n.l.wg.Go(func() {
		defer close(n.sent)
		for b := range n.queue {
			n.write(b)
		}
	})
	n.l.wg.Go(func() {
		defer n.close()
		for b := range n.sent {
			err := context.Cause(n.l.ctx)
			if err == nil {
				err = n.read(b)
			}
			if err != nil {
				n.fail(err)
				n.pause(false)
			}
			if b.answered != nil && err == nil {
				b.answered()
			}
			n.l.room.Release(b.weight)
			n.pending.Done()
		}
	})
}

func (n *lane) fail(err error) { n.l.cancel(fmt.Errorf("node %s: %w", n.addr, err)) }

func (n *lane) close() {
	for _, c := range n.conns {
		_ = c.Close()
	}
}

// add gathers a command.
func (n *lane) add(c sentCommand) error {
	n.now.commands = append(n.now.commands, c)
	n.now.bytes += c.bytes()
	if n.now.bytes < batchBytes && len(n.now.commands) < batchCommands {
		return nil
	}
	return n.flush()
}

// flush queues what was gathered.
func (n *lane) flush() error {
	b := n.now
	if len(b.commands) == 0 {
		return nil
	}
	n.now = &batch{commands: make([]sentCommand, 0, len(b.commands))}
	return n.enqueue(b)
}

func (n *lane) enqueue(b *batch) error {
	b.weight = min(int64(b.bytes), mostInFlight)
	if n.l.room.Acquire(n.l.ctx, b.weight) != nil {
		return context.Cause(n.l.ctx)
	}
	n.pending.Add(1)
	n.queue <- b // which is read to its end
	return nil
}

// write sends a batch, each command to the node that has its slot.
func (n *lane) write(b *batch) {
	n.mu.Lock()
	for n.paused {
		n.resume.Wait()
	}
	n.flying++
	n.mu.Unlock()
	err := context.Cause(n.l.ctx)
	if err == nil {
		err = n.address(b)
	}
	n.writing.Lock()
	defer n.writing.Unlock()
	n.sent <- b // before it is written: a node may answer much
	if err == nil {
		err = put(b)
	}
	if err != nil {
		n.fail(err)
	}
}

// address gives each command its connection, and has that select another database where it must.
func (n *lane) address(b *batch) (err error) {
	for i := 0; i < len(b.commands); i++ {
		c := &b.commands[i]
		if c.conn, err = n.conn(n.home(c.slot)); err != nil {
			return err
		}
		if c.conn.db != c.db {
			b.commands = slices.Insert(b.commands, i, c.conn.choose(c.db))
			i++
		}
	}
	return nil
}

func put(b *batch) error {
	var last *laneConn
	for rest := b.commands; len(rest) > 0; {
		c, n := &rest[0], together(rest)
		if c.conn != last {
			if last != nil {
				if err := last.w.Flush(); err != nil {
					return err
				}
			}
			last = c.conn
			_ = last.SetWriteDeadline(time.Now().Add(timeoutFor(b.bytes)))
		}
		if err := last.request(rest[:n]...); err != nil {
			return err
		}
		rest = rest[n:]
	}
	if last == nil {
		return nil
	}
	return last.w.Flush()
}

// request writes commands that are sent as one into the buffer.
func (c *laneConn) request(commands ...sentCommand) error {
	var scratch [24]byte
	head := func(kind byte, n int) {
		b := strconv.AppendInt(append(scratch[:0], kind), int64(n), 10)
		_, _ = c.w.Write(append(b, '\r', '\n'))
	}
	args := commands[0].args
	if args[0] == loadValue && !c.loads {
		args = restoring(args)
	}
	head('*', len(args)+(len(commands)-1)*(len(args)-1))
	for i := range commands {
		if i > 0 {
			args = commands[i].args[1:]
		}
		for _, a := range args {
			if b := c.w.AvailableBuffer(); len(a) <= cap(b)-len(scratch) {
				b = strconv.AppendInt(append(b, '$'), int64(len(a)), 10)
				_, _ = c.w.Write(append(append(append(b, '\r', '\n'), a...), '\r', '\n'))
				continue
			}
			head('$', len(a))
			_, _ = c.w.WriteString(a)
			_, _ = c.w.WriteString("\r\n")
		}
	}
	_, err := c.w.Write(nil) // the writer keeps its first error
	return err
}

// restoring makes RESTORE of a loadValue.
func restoring(args []string) []string {
	payload, expireAt := rdb.PayloadOf(args[2])
	args = []string{"RESTORE", args[1], "0", payload, "REPLACE"}
	if expireAt != 0 {
		args[2] = strconv.FormatInt(expireAt, 10)
		args = append(args, "ABSTTL")
	}
	return args
}

// reply reads one; ok says that it is a short one and no error, and then v is empty.
func (c *laneConn) reply() (v wire.Value, ok bool, err error) {
	first, err := c.r.Peek(1)
	if err != nil {
		return v, false, err
	}
	if first[0] == '+' || first[0] == ':' {
		_, err = c.r.ReadSlice('\n')
		return v, err == nil, err
	}
	v, err = wire.ReadValue(c.r)
	return v, false, err
}

// read reads the replies to a batch. When it was the last one on its way, what was refused is sent
// again.
func (n *lane) read(b *batch) error {
	done := int64(0)
	for i, many := 0, 0; i < len(b.commands); i += many {
		c := &b.commands[i]
		if c.conn == nil {
			return errors.New("the connection was lost") // the writer has told why
		}
		if many = together(b.commands[i:]); many > 1 || i%64 == 0 {
			_ = c.conn.SetReadDeadline(time.Now().Add(timeoutFor(b.bytes)))
		}
		v, ok, err := c.conn.reply()
		switch {
		case err != nil:
			return err
		case ok && c.args[0] == "SELECT":
		case ok:
			done += int64(many)
		case c.args[0] == "SELECT":
			return fmt.Errorf("SELECT %s: %s", c.args[1], v.Text)
		default:
			// Of several, each is told apart when it is sent by itself.
			if strings.HasPrefix(v.Text, "READONLY") {
				return v.Err()
			}
			if _, _, retry := elsewhere(v); retry || many > 1 {
				n.refused = append(n.refused, b.commands[i:i+many]...)
				n.pause(true)
				continue
			}
			n.l.count(c.args, v)
		}
		if len(n.refused) > 0 && n.overtakes(c) {
			return errOvertaken
		}
	}
	n.l.loaded.Add(done)
	n.mu.Lock()
	n.flying--
	last := n.flying == 0
	n.mu.Unlock()
	if !last || len(n.refused) == 0 {
		return nil
	}
	defer n.pause(false)
	n.writing.Lock() // the connections are the writer's
	defer n.writing.Unlock()
	for i := range n.refused {
		c := &n.refused[i]
		v, err := n.redo(c)
		if err != nil {
			return err
		}
		n.l.count(c.args, v)
	}
	n.refused = nil
	return nil
}

// errOvertaken: a node has refused a command and served the next one of the same key.
var errOvertaken = errors.New("the cluster has changed in the midst of the load, so that the commands of a key have changed their order: load again")

// overtakes reports whether a command that was executed follows a refused one of the same key.
func (n *lane) overtakes(c *sentCommand) bool {
	mine := keysOf(c.args)
	return slices.ContainsFunc(n.refused, func(r sentCommand) bool {
		return r.slot == c.slot && r.db == c.db && slices.ContainsFunc(keysOf(r.args), func(i int) bool {
			return slices.ContainsFunc(mine, func(j int) bool { return r.args[i] == c.args[j] })
		})
	})
}

func (n *lane) pause(on bool) {
	n.mu.Lock()
	n.paused = on
	n.mu.Unlock()
	n.resume.Broadcast()
}

// elsewhere reads a reply that says that the command was not executed: because another node has the
// slot (addr; asking for a slot that moves), or because it cannot be served now (addr is empty).
func elsewhere(v wire.Value) (addr string, asking, retry bool) {
	if !v.IsError() {
		return "", false, false
	}
	words := strings.Fields(v.Text)
	if len(words) == 0 {
		return "", false, false
	}
	switch words[0] {
	case "MOVED", "ASK":
		if len(words) == 3 {
			return words[2], words[0] == "ASK", true
		}
	case "TRYAGAIN", "CLUSTERDOWN", "LOADING":
		return "", false, true
	}
	return "", false, false
}

// redo sends one command while no other is on its way, following redirects and waiting while the
// cluster cannot serve it.
func (n *lane) redo(c *sentCommand) (wire.Value, error) {
	deadline := time.Now().Add(redoTimeout)
	addr, asking := n.home(c.slot), false
	for {
		v, err := n.one(addr, asking, c)
		if err != nil {
			return v, err
		}
		next, ask, retry := elsewhere(v)
		if !retry {
			return v, nil
		}
		if time.Now().After(deadline) { // the commands that follow would each wait as long
			return v, fmt.Errorf("unavailable for %v: %w", redoTimeout, v.Err())
		}
		if next == "" {
			select {
			case <-time.After(100 * time.Millisecond):
			case <-n.l.ctx.Done():
				return v, context.Cause(n.l.ctx)
			}
			continue
		}
		addr, asking = next, ask
		if n.l.imports != nil { // a slot migration need not carry keys that have expired
			n.l.imports.expose("slots have moved within the target")
		}
		if !ask && c.slot >= 0 {
			n.homes[c.slot] = next
		}
	}
}

func (n *lane) one(addr string, asking bool, c *sentCommand) (v wire.Value, err error) {
	conn, err := n.conn(addr)
	if err != nil {
		return v, err
	}
	var requests []sentCommand
	if conn.db != c.db {
		requests = append(requests, conn.choose(c.db))
	}
	if asking {
		requests = append(requests, sentCommand{args: []string{"ASKING"}})
	}
	requests = append(requests, *c)
	_ = conn.SetDeadline(time.Now().Add(timeoutFor(c.bytes())))
	for _, r := range requests {
		if err := conn.request(r); err != nil {
			return v, err
		}
	}
	if err := conn.w.Flush(); err != nil {
		return v, err
	}
	for range requests { // the last reply counts, unless there was no way to it
		if v.IsError() {
			_, err = wire.ReadValue(conn.r)
		} else {
			v, err = wire.ReadValue(conn.r)
		}
		if err != nil {
			return v, err
		}
	}
	return v, nil
}

// home is the node that has a slot, as far as the lane knows.
func (n *lane) home(slot int) string {
	if addr, moved := n.homes[slot]; moved {
		return addr
	}
	return n.addr
}

// timeoutFor is how long a node may take for so many bytes.
func timeoutFor(size int) time.Duration {
	return replyTimeout + time.Duration(size/slowestNode)*time.Second
}

// conn returns the lane's connection to a node.
func (n *lane) conn(addr string) (*laneConn, error) {
	if c := n.conns[addr]; c != nil {
		return c, nil
	}
	c, err := n.l.Dial(addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(n.l.ctx, func() { _ = c.Close() })
	loads, err := loadsValues(c)
	if err == nil && n.l.imports != nil {
		err = n.l.imports.join(c, addr)
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	lc := &laneConn{
		Conn: c.Conn, r: bufio.NewReaderSize(c.Conn, 16<<10), w: bufio.NewWriterSize(c.Conn, 64<<10),
		loads: loads,
	}
	n.conns[addr] = lc
	return lc, nil
}
