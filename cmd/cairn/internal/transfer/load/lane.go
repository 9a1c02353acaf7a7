package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// Limits on batches and retries.
const (
	batchCommands = 512
	batchBytes    = 64 << 10
	retryTimeout  = 30 * time.Second // for a command that the cluster cannot serve yet

	// drainTimeout is how long a canceled load still waits for the commands in flight. A node runs
	// them even if their connection closes, possibly after discard has deleted their staging keys.
	// That remains possible on a lane that has lost a connection.
	drainTimeout = 2 * time.Second

	// maxAwaitedSelects limits the round trips that a connection spends on SELECT. Only a log that
	// interleaves databases exceeds it, and it would otherwise wait for almost every command.
	maxAwaitedSelects = 1024
)

// sentCommand is a command that is queued for a node or in flight.
type sentCommand struct {
	args []string
	db   int
	slot int       // slot of its keys, or -1 if it has none
	conn *laneConn // connection on which it was sent
	// replied, if set, receives the final reply and the slot's owner. The lane then does not count
	// the command.
	replied func(v wire.Value, node string)
	// zeros, if set, is incremented if the reply is 0. Unlike replied, it costs no allocation.
	zeros *atomic.Int64
	// selected, if set, is closed when this SELECT has succeeded. Nothing is sent until then,
	// because after a rejection it would overwrite keys of the previous database.
	selected chan struct{}
	suspect  *suspectReply // set only in lane.rejected
}

// bytes returns the approximate size of the command.
func (c *sentCommand) bytes() (n int) {
	for _, a := range c.args {
		n += len(a) + 16
	}
	return n
}

// batch is a sequence of commands that are pipelined together.
type batch struct {
	commands []sentCommand
	bytes    int
	weight   int64  // amount acquired from Loader.budget
	unsent   error  // the reason if none of the commands was sent
	answered func() // if set, called once this and all earlier batches are answered
}

// lane is an ordered pipeline for the commands of one node's slots. One goroutine writes commands
// and another reads replies, which keeps the node busy. If a node redirects a command or rejects it
// temporarily, the command is retried before any further batch is sent.
type lane struct {
	l       *Loader
	ctx     context.Context // closes the connections; see drainTimeout
	addr    string
	current *batch // the batch being filled
	queue   chan *batch
	sent    chan *batch
	pending sync.WaitGroup // counts unanswered batches

	conns      map[string]*laneConn
	movedSlots map[int]string // new owners of slots that have moved
	rejected   []sentCommand  // commands to retry
	pacer      pacer

	// writing is held while a batch is written. The replies can arrive before the write returns.
	writing  sync.Mutex
	mu       sync.Mutex
	resume   sync.Cond
	inFlight int  // batches that are sent but not answered
	paused   bool // sending is paused until the rejected commands are retried
}

// laneConn is a lane's connection to one node. The lane sets its deadlines, per batch.
type laneConn struct {
	*remote.Conn
	loads   bool // the node supports loadValue
	paces   bool // it is a cluster node that supports remote.WaitSyncCommand
	selects int  // the number of pipelined SELECT commands

	dialect   *Dialect   // the value of Loader.dialect that is in effect
	emulation *emulation // set if the node cannot select that dialect
}

// selectDB records db as the connection's database and returns the SELECT command to send.
func (c *laneConn) selectDB(db int) sentCommand {
	c.DB = db
	command := sentCommand{args: []string{"SELECT", strconv.Itoa(db)}, db: db, slot: -1, conn: c}
	if c.selects++; c.selects <= maxAwaitedSelects {
		command.selected = make(chan struct{})
	}
	return command
}

// loadValue is the command that stores a value in its RDB encoding (rdb.Entry.Bare). Consecutive
// ones are merged into one request. A node that does not support it receives RESTORE instead.
const loadValue = "CAIRN.LOAD"

// maxMerged is the maximum number of values in one request, so that the node executes it promptly.
const maxMerged = 256

// mergeCount returns how many of the leading commands are merged into one request. In a cluster,
// only commands for the same slot are merged.
func mergeCount(commands []sentCommand) int {
	first := &commands[0]
	if first.args[0] != loadValue || !first.conn.loads {
		return 1
	}
	for n := 1; n < min(len(commands), maxMerged); n++ {
		if c := &commands[n]; c.args[0] != loadValue || c.conn != first.conn || c.slot != first.slot {
			return n
		}
	}
	return min(len(commands), maxMerged)
}

func newLane(l *Loader, addr string) *lane {
	n := &lane{
		l: l, ctx: l.ctx, addr: addr, current: &batch{}, queue: make(chan *batch, 4), sent: make(chan *batch, 16),
		conns: map[string]*laneConn{}, movedSlots: map[int]string{},
	}
	n.resume.L = &n.mu
	return n
}

// start starts the goroutines that send queued batches and read the replies. They exit when the
// queue is closed.
func (n *lane) start() {
	ctx, abort := context.WithCancel(context.WithoutCancel(n.l.ctx))
	n.ctx = ctx
	n.l.wg.Go(func() {
		<-n.l.ctx.Done()
		_ = wake.Sleep(ctx, drainTimeout) // ends early if the reader has exited
		abort()
	})
	n.l.wg.Go(func() {
		defer close(n.sent)
		for b := range n.queue {
			n.write(b)
		}
	})
	n.l.wg.Go(func() {
		defer abort()
		defer n.close()
		var answered []func() // they wait for the rejected commands of their batches
		for b := range n.sent {
			err := cmp.Or(ctx.Err(), b.unsent)
			if err == nil {
				err = n.read(b)
			}
			if err != nil {
				n.fail(err)
				abort()
				n.pause(false)
			}
			if b.answered != nil {
				answered = append(answered, b.answered)
			}
			for ; len(answered) > 0 && len(n.rejected) == 0 && n.l.ctx.Err() == nil; answered = answered[1:] {
				answered[0]()
			}
			n.l.budget.Release(b.weight)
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

// add appends a command to the current batch, and flushes the batch if it is full.
func (n *lane) add(c sentCommand) error {
	n.current.commands = append(n.current.commands, c)
	n.current.bytes += c.bytes()
	if n.current.bytes < batchBytes && len(n.current.commands) < batchCommands {
		return nil
	}
	return n.flush()
}

// flush queues the current batch unless it is empty.
func (n *lane) flush() error {
	b := n.current
	if len(b.commands) == 0 {
		return nil
	}
	n.current = &batch{commands: make([]sentCommand, 0, len(b.commands))}
	return n.enqueue(b)
}

func (n *lane) enqueue(b *batch) error {
	b.weight = min(int64(b.bytes), maxInFlight)
	if n.l.budget.Acquire(n.l.ctx, b.weight) != nil {
		return context.Cause(n.l.ctx)
	}
	n.pending.Add(1)
	n.queue <- b // the writer always drains the queue
	return nil
}

// write sends each command of a batch to the owner of its slot.
func (n *lane) write(b *batch) {
	n.mu.Lock()
	for n.paused {
		n.resume.Wait()
	}
	n.inFlight++
	n.mu.Unlock()
	err := context.Cause(n.l.ctx)
	if err == nil {
		err = cmp.Or(n.assignConns(b), context.Cause(n.l.ctx)) // dialing can outlast the load
	}
	if b.unsent = err; err == nil {
		n.pace(b)
	}
	n.writing.Lock()
	defer n.writing.Unlock()
	n.sent <- b // before writing, because large replies could block the node
	if err == nil {
		err = writeBatch(n.ctx, b)
	}
	if err != nil {
		n.fail(err)
	}
}

// assignConns assigns a connection to each command, and inserts SELECT commands where needed.
func (n *lane) assignConns(b *batch) (err error) {
	for i := 0; i < len(b.commands); i++ {
		c := &b.commands[i]
		if c.conn, err = n.conn(n.owner(c.slot)); err != nil {
			return err
		}
		if c.conn.DB != c.db {
			b.commands = slices.Insert(b.commands, i, c.conn.selectDB(c.db))
			i++
		}
	}
	return nil
}

func writeBatch(ctx context.Context, b *batch) error {
	var last *laneConn
	for rest := b.commands; len(rest) > 0; {
		c, n := &rest[0], mergeCount(rest)
		if c.conn != last {
			if last != nil {
				if err := last.Flush(); err != nil {
					return err
				}
			}
			last = c.conn
			_ = last.SetWriteDeadline(time.Now().Add(timeoutFor(b.bytes)))
		}
		if err := last.request(rest[:n]...); err != nil {
			return err
		}
		if rest = rest[n:]; c.selected != nil {
			if err := last.Flush(); err != nil {
				return err
			}
			select {
			case <-c.selected:
				last = nil // renews the deadline
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
	}
	if last == nil {
		return nil
	}
	return last.Flush()
}

// request buffers commands as one request.
func (c *laneConn) request(commands ...sentCommand) error {
	args := c.translate(commands[0].args)
	c.Begin(len(args) + (len(commands)-1)*(len(args)-1))
	err := c.SendArgs(args...)
	for i := 1; i < len(commands) && err == nil; i++ {
		err = c.SendArgs(commands[i].args[1:]...)
	}
	return err
}

// translate returns a command in a form that the node supports.
func (c *laneConn) translate(args []string) []string {
	if args[0] == loadValue && !c.loads {
		return asRestore(args)
	}
	if c.emulation != nil {
		return c.emulation.translate(args)
	}
	return args
}

// asRestore converts a loadValue command to RESTORE.
func asRestore(args []string) []string {
	payload, expireAt := rdb.PayloadOf(args[2])
	args = []string{"RESTORE", args[1], "0", payload, "REPLACE"}
	if expireAt != 0 {
		args[2] = strconv.FormatInt(expireAt, 10)
		args = append(args, "ABSTTL")
	}
	return args
}

// read reads the replies to a batch. If no other batch is in flight afterwards, it retries the
// rejected commands.
func (n *lane) read(b *batch) error {
	done := int64(0)
	for i, merged := 0, 0; i < len(b.commands); i += merged {
		c := &b.commands[i]
		if merged = mergeCount(b.commands[i:]); merged > 1 || i%64 == 0 {
			_ = c.conn.SetReadDeadline(time.Now().Add(timeoutFor(b.bytes)))
		}
		v, ok, err := c.receive()
		switch {
		case err != nil:
			return err
		case ok && c.selected != nil:
			close(c.selected)
		case ok && c.args[0] == "SELECT":
		case ok:
			done += int64(merged)
		case c.args[0] == "SELECT":
			return fmt.Errorf("SELECT %s: %s", c.args[1], v.Text)
		default:
			outcome := remote.Classify(v.Err())
			if outcome == remote.ReadOnly {
				return v.Err()
			}
			if remote.MayBeScriptError(c.args, v) {
				c.suspect = &suspectReply{Value: v}
			}
			// Merged commands are idempotent, and are retried one by one to find those that fail.
			if outcome == remote.Transient || merged > 1 {
				n.rejected = append(n.rejected, b.commands[i:i+merged]...)
				n.pause(true)
				continue
			}
			n.finish(c, v)
		}
		if len(n.rejected) > 0 && n.l.ctx.Err() == nil {
			n.checkOrder(c)
		}
	}
	n.l.loaded.Add(done)
	n.mu.Lock()
	n.inFlight--
	last := n.inFlight == 0
	n.mu.Unlock()
	if !last || len(n.rejected) == 0 {
		return nil
	}
	defer n.pause(false)
	n.writing.Lock() // the writer owns the connections
	defer n.writing.Unlock()
	for i := range n.rejected {
		c := &n.rejected[i]
		v, err := n.resend(c)
		if err != nil {
			return err
		}
		n.finish(c, v)
	}
	n.rejected = nil
	return nil
}

// receive reads the reply to c. If acked is set, it was a success and has been discarded.
func (c *sentCommand) receive() (v wire.Value, acked bool, err error) {
	if c.zeros != nil {
		head, err := c.conn.Reader().Peek(len(":0"))
		if err != nil {
			return v, false, err
		}
		if string(head) == ":0" {
			c.zeros.Add(1)
		}
	}
	if c.replied == nil {
		return c.conn.ReceiveAck()
	}
	v, err = c.conn.Receive()
	return v, false, err
}

// finish handles the final reply to a command.
func (n *lane) finish(c *sentCommand, v wire.Value) {
	if c.zeros != nil && v.Text == "0" {
		c.zeros.Add(1)
	}
	if c.replied != nil {
		c.replied(v, n.owner(c.slot))
	} else {
		n.l.count(c.args, v)
	}
}

// errOvertaken reports that a node rejected a command but executed a later one for the same key.
var errOvertaken = errors.New("the cluster changed during the load, which reordered the commands of a key: repeat the load")

// checkOrder fails the load if the executed command c shares a key with an earlier, rejected
// command. A late EXISTS affects only a keyCounter.
func (n *lane) checkOrder(c *sentCommand) {
	keyIndexes := keysOf(c.args)
	for _, r := range n.rejected {
		overtaken := r.args[0] != "EXISTS" && r.slot == c.slot && r.db == c.db && slices.ContainsFunc(keysOf(r.args), func(i int) bool {
			return slices.ContainsFunc(keyIndexes, func(j int) bool { return r.args[i] == c.args[j] })
		})
		if overtaken && r.suspect != nil {
			r.suspect.overtaken = true
		} else if overtaken {
			n.fail(errOvertaken) // the remaining replies are still awaited
			return
		}
	}
}

func (n *lane) pause(on bool) {
	n.mu.Lock()
	n.paused = on
	n.mu.Unlock()
	n.resume.Broadcast()
}

// sendWithRetry sends one command while no other is in flight. It follows redirections, and retries
// while the cluster cannot serve the command. A timeout is fatal, because each later command would
// wait as long.
func (n *lane) sendWithRetry(c *sentCommand) (wire.Value, error) {
	return n.retry(c.slot, func(to wire.Hop) (wire.Value, error) {
		v, err := n.roundTrip(to, c)
		if err != nil {
			return v, err
		}
		return n.markScriptError(to, c, v)
	})
}

// retry is like sendWithRetry, but calls send for each attempt.
func (n *lane) retry(slot int, send func(to wire.Hop) (wire.Value, error)) (wire.Value, error) {
	client := remote.Client{RetryFor: retryTimeout, OnRedirect: func(to wire.Hop) {
		if n.l.imports != nil { // a slot migration need not carry keys that have expired
			n.l.imports.markUnprotected("slots have moved within the target")
		}
		if !to.Ask && slot >= 0 {
			n.movedSlots[slot] = to.Addr
		}
	}}
	return client.Do(n.l.ctx, n.owner(slot), remote.NotIdempotent, send)
}

func (n *lane) roundTrip(to wire.Hop, c *sentCommand) (wire.Value, error) {
	conn, err := n.conn(to.Addr)
	if err = cmp.Or(context.Cause(n.l.ctx), err); err != nil {
		return wire.Value{}, err
	}
	_ = conn.SetDeadline(time.Now().Add(timeoutFor(c.bytes())))
	if v, err := conn.Select(c.db); v.IsError() {
		return v, nil
	} else if err != nil {
		return v, err
	}
	return conn.DoHop(to, conn.translate(c.args))
}

// owner returns the last known owner of a slot.
func (n *lane) owner(slot int) string {
	if addr, moved := n.movedSlots[slot]; moved {
		return addr
	}
	return n.addr
}

// timeoutFor returns how long a node may take to process size bytes.
func timeoutFor(size int) time.Duration {
	return replyTimeout + time.Duration(size/minThroughput)*time.Second
}

// conn returns the lane's connection to a node, with the loader's dialect.
func (n *lane) conn(addr string) (c *laneConn, err error) {
	if c = n.conns[addr]; c == nil {
		if c, err = n.dial(addr); err != nil {
			return nil, err
		}
	}
	if d := n.l.dialect.Load(); d != c.dialect {
		if err := c.setDialect(d); err != nil {
			_ = c.Close()
			delete(n.conns, addr)
			return nil, err
		}
	}
	return c, nil
}

func (n *lane) dial(addr string) (*laneConn, error) {
	c, err := remote.Open(n.ctx, n.l.endpoint.Dial, addr)
	if err != nil {
		return nil, err
	}
	loads, err := supports(c.Conn, loadValue)
	paces := false
	if err == nil && loads && n.l.topology.Cluster {
		paces, err = supports(c.Conn, remote.WaitSyncCommand)
	}
	if err == nil && n.l.imports != nil {
		err = n.l.imports.join(c.Conn, addr)
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	c.Timeout = 0
	lc := &laneConn{Conn: c, loads: loads, paces: paces}
	n.l.used.Store(addr, nil)
	n.conns[addr] = lc
	return lc, nil
}
