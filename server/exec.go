package server

import (
	"bytes"
	"runtime/debug"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/lua"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// verdict is why an executor has stopped running a connection's requests, and so what its driver
// does next.
type verdict uint8

const (
	// proceed: nothing stands against running the request.
	proceed verdict = iota
	// ran: the request has been answered; of several, all that have arrived.
	ran
	// wouldBlock: the next request has to wait and belongs on a worker.
	wouldBlock
	// cold: the next request runs again when conn.fetches have read its records from the disk.
	cold
	// delayed: the next request waits until conn.wait is closed.
	delayed
	// blocked: the request waits for its keys, see node.Waiters.
	blocked
	// unsent: the request may have to wait for keys, and is run again when the replies before it
	// are sent.
	unsent
	// full: the group or the rendered replies are large, or a slow command is next; they have to be
	// settled and sent first.
	full
	// ended: the connection ends once its replies are sent, or is taken over by what its session
	// names. One that is killed ends at once.
	ended
)

// again reports whether the request has not run and has to be tried again later.
func (v verdict) again() bool { return v > ran && v < ended }

// A group is committed when it holds this much. No connection runs more in a row on a loop, so that
// none holds up the others.
const (
	groupCommands = 1000
	groupBytes    = 1 << 20
	groupTime     = 10 * time.Millisecond
)

// executor runs requests on one transaction. The commands that it runs form a group until settle.
// Without blocking it never waits; with blocking it settles the group before it waits, so that
// nobody waits for the disk or for a lock while holding one.
//
// Invariant: a reply that depends on the uncommitted group is among its connection's revocable ones
// (conn.group). Those are the replies of writes, and of reads of a slot that the group has written.
type executor struct {
	srv      *Server
	node     *node.Node
	store    *engine.Store // the node's, as of enter
	txn      *engine.Txn
	blocking bool
	pool     *workers // that it belongs to, or nil
	// fetcher reads records for the requests of a loop; nil if they are left to workers.
	fetcher *engine.Fetcher
	// uncached is set when the present request has stopped at a record that is not in memory.
	uncached bool

	recent  command.Recent
	ctx     command.Ctx
	reaches func(*command.Command, [][]byte) (string, bool) // reach
	// writes: the present request holds its locks for writing.
	writes bool
	brief  *lua.Fuse // see command.Ctx, nil with blocking
	// load is what the commands of the present script weigh, see command.MaxWeight.
	load   int
	room   command.Room // see command.Ctx
	ahead  resp.Glance  // scratch of lookAhead
	keysAt []int        // of need
	keys   []keyAt
	slots  []uint16
	rest   time.Duration // since the last full quantum, see node.SlotTimes

	serving  bool // the node may serve its slots, as of the beginning of the present run
	begin    int  // where the replies of the present run begin
	commands int
	busy     time.Duration // that they took
	// now is when the last command ended, as the node's clock has it, and so when the next one of
	// the pipeline begins: reading the clock costs some percent of a small command. It is 0 where
	// something else may have taken its time since.
	now     time.Duration
	members []*conn
	stable  engine.Offset           // the store's, as last seen
	written [keys.Slots / 64]uint64 // slots that the group may have written
	wrote   []uint16                // the same, to clear

	toServe []*node.WaitQueue // of keys that the present request has written
	waking  bool              // serveWaiters is at work
	guests  []guest           // whose requests have run as part of the group
}

func (s *Server) newExecutor(blocking bool) *executor {
	x := &executor{srv: s, node: s.node, blocking: blocking}
	x.reaches = x.reach
	if !blocking {
		x.brief = command.NewBrief()
	}
	return x
}

// enter and leave enclose whatever uses the executor. enter reports whether the store is another
// one than before.
func (x *executor) enter() (replaced bool) {
	x.node.Enter()
	if x.store == x.node.Store {
		return false
	}
	replaced = x.store != nil
	x.store = x.node.Store
	x.newTxn()
	x.stable = 0
	return replaced
}

func (x *executor) newTxn() {
	x.txn = x.store.NewTxn()
	if x.blocking {
		x.txn.WriteInParts(engine.PartBytes)
	}
}

func (x *executor) leave() { x.node.Leave() }

// replacedText is for replies that depend on writes to a store that has been replaced.
const replacedText = resp.ErrMayStand + "this node follows another one now, whose data has replaced its own"

// meet gives a connection the executor's store. What waits for another one will never be known.
func (x *executor) meet(c *conn) {
	if c.store == x.store {
		return
	}
	if c.store != nil {
		c.fail(&c.unstable, replacedText)
		c.unstable, c.owed = revocable{}, false
	}
	c.store, c.barrier = x.store, 0
}

// run runs the complete requests that the reader holds. Those that have
// not run yet are still in it.
func (x *executor) run(c *conn) verdict {
	x.meet(c)
	if !c.Waits() { // a connection that waits for keys has an empty buffer, see letGo
		c.takeMail()
	}
	x.txn.ResetBarrier()
	x.begin = len(c.Out.Buf)
	x.serving = x.node.Serving()
	x.now = 0
	for n := 0; ; n++ {
		if c.killed.Load() || x.blocking && x.node.Context().Err() != nil {
			return c.cut()
		}
		if x.blocking && x.large() {
			x.settle()
		}
		replaced := x.store != x.node.Store // while a command waited outside the node
		if len(c.Out.Buf)-x.begin >= c.burst() || x.large() || n >= groupCommands && !x.blocking || replaced || c.Messages.DeferredBytes() >= outputBurst {
			c.more = true
			return full
		}
		if n%engine.PrefetchKeys == 0 {
			x.lookAhead(c)
		}
		args, ok, err := c.reader.Next()
		if err != nil {
			x.srv.protocolError(c, err)
			return ended
		}
		if !ok {
			c.more = false
			return ran
		}
		x.uncached = false
		v := x.one(c, args)
		fetched := c.fetched
		c.fetched = false
		switch {
		case v.again():
			c.reader.Unread()
			c.more = true
			// A request that one fetch has not made ready goes to a worker.
			if v == wouldBlock && x.uncached && !fetched && x.fetch(c) {
				return cold
			}
			return v
		case v != ran:
			return v
		case c.CloseAfterReply:
			return ended
		}
		if !c.reader.Limits.Authenticated {
			c.setLimits(x.node)
		}
	}
}

// lookAhead lets what the next requests of a pipeline look up be fetched from memory at once.
func (x *executor) lookAhead(c *conn) {
	x.now = 0
	g := &x.ahead
	if c.reader.Ahead(g, engine.PrefetchKeys); len(g.Keys) < 2 {
		return
	}
	db, name := x.store.DB(c.DB), g.Keys[0]
	x.txn.Prefetch(db, g.Keys)
	if !bytes.Equal(name, g.Keys[1]) {
		return
	}
	in, ok := types.LookAhead(x.txn, engine.Key{Slot: keys.Slot(name), DB: db, Name: name})
	if !ok {
		return
	}
	named := g.Firsts
	if in.Last {
		named = g.Lasts
	}
	elements := named[:0]
	for i, e := range named {
		if e != nil && bytes.Equal(g.Keys[i], name) {
			elements = append(elements, e)
		}
	}
	in.Locate(elements)
}

// large reports whether the group should be settled before it grows further.
func (x *executor) large() bool {
	if x.commands >= groupCommands || x.busy >= groupTime {
		return true
	}
	_, bytes := x.txn.Size()
	return bytes >= groupBytes
}

// one runs one request and keeps what outlives it: reply suppression, ASKING.
func (x *executor) one(c *conn, args [][]byte) (v verdict) {
	start := len(c.Out.Buf)
	if c.Waits() {
		x.node.Waiters.Back(&c.Client)
	}
	v = x.guarded(c, args)
	if c.Waits() && v == delayed {
		x.node.Waiters.Leave(&c.Client)
	}
	if v.again() || v == ended {
		return v
	}
	c.FinishReply(start)
	if len(c.Out.Buf) > start {
		c.replied()
	}
	if c.Messages != nil {
		c.told(start)
		c.EndCaching(args)
	}
	if c.Waits() {
		x.node.Waiters.Remove(&c.Client)
	}
	if len(x.toServe) > 0 && !x.waking {
		x.serveWaiters()
	}
	return v
}

// guarded turns a handler's panic into an error reply, the end of the connection and of the group.
func (x *executor) guarded(c *conn, args [][]byte) (v verdict) {
	start := len(c.Out.Buf)
	defer func() {
		if p := recover(); p != nil {
			x.srv.log.Error("a command panicked", "command", x.ctx.Cmd.Name, "panic", p, "stack", string(debug.Stack()))
			c.Out.Buf = c.Out.Buf[:start]
			x.abandon()
			c.Out.Error(resp.ErrInternal)
			c.Takeover = nil
			v = ended
		}
	}()
	return x.dispatch(c, args)
}

// call runs the handler under the locks that the transaction holds, and returns how long it took.
func (x *executor) call(c *conn, cmd *command.Command, args [][]byte, txn *engine.Txn) (took time.Duration) {
	return x.callWith(c, cmd, args, txn, nil, nil)
}

// callWith is call for a request whose keys are known, or whose reply may be sent in pieces.
func (x *executor) callWith(c *conn, cmd *command.Command, args [][]byte, txn *engine.Txn, named []keyAt, inPieces func()) (took time.Duration) {
	ctx := &x.ctx
	*ctx = command.Ctx{} // a literal with the fields would be built beside it and copied
	ctx.Session, ctx.Node, ctx.Cmd, ctx.Args, ctx.Txn = &c.Session, x.node, cmd, args, txn
	ctx.Room, ctx.Pieces, ctx.Reach, ctx.Brief, ctx.Clock = &x.room, inPieces, x.reaches, x.brief, x.now
	if len(named) > 0 {
		ctx.Routed, ctx.Slot = named[0].name, named[0].slot
	}
	x.load, x.now = 0, 0
	took = x.ctx.Call()
	if !x.blocking {
		x.now = x.ctx.Clock
	}
	x.busy += took
	return took
}

// account counts the time of a command for the slots of its keys.
func (x *executor) account(n *need, took time.Duration) {
	times := x.node.Stats.SlotTimes
	switch {
	case times == nil || len(n.keys) == 0:
	case len(n.slots) == 1:
		times.Add(&x.rest, n.slots[0], took)
	default:
		times.Divide(&x.rest, n.slots, took)
	}
}

// join makes c's replies from the present one on part of the group.
func (x *executor) join(c *conn) {
	c.owed = c.owed || x.node.Replication.NeedsAcks()
	if !c.group.joined {
		c.group = revocable{joined: true, start: len(c.Out.Buf), told: c.Messages.Told()}
		x.members = append(x.members, c)
	}
}

// lock takes the slots, or says that it would have to wait.
func (x *executor) lock(slots []uint16, write bool) bool {
	for _, slot := range slots {
		if !x.txn.TryLock(slot, write) {
			x.txn.EndCommand()
			if !x.blocking {
				return false
			}
			x.settle()
			x.txn.Lock(slots, write)
			return true
		}
	}
	return true
}

// touch records what the group writes, and joins a connection whose reply depends on
// what is not committed or not stable yet.
func (x *executor) touch(c *conn, n *need) {
	x.commands++
	depends := n.write || n.whole && len(x.wrote) > 0
	for _, slot := range n.slots {
		word, bit := slot/64, uint64(1)<<(slot%64)
		if x.written[word]&bit != 0 {
			depends = true
		} else if n.write {
			x.written[word] |= bit
			x.wrote = append(x.wrote, slot)
		}
	}
	c.barrier = max(c.barrier, x.txn.Barrier())
	if n.whole {
		c.barrier = max(c.barrier, x.store.End())
	}
	if c.barrier > x.stable {
		x.stable = x.store.Stable()
		depends = depends || c.barrier > x.stable
	}
	if r := x.node.Replication; depends || r.NeedsAcks() && !r.Acked(c.barrier) {
		x.join(c)
	}
}

// awaits reports whether the rendered replies have to wait for the disk or for replicas.
func (x *executor) awaits(c *conn) bool { return c.barrier > x.stable || x.owes(c) }

// owes reports whether they have to wait for replicas.
func (x *executor) owes(c *conn) bool { return c.owed && !x.node.Replication.Acked(c.barrier) }

// commit commits the transaction and releases its locks.
func (x *executor) commit() error {
	err := x.txn.Commit()
	if err != nil {
		x.srv.log.Error("a commit failed", "err", err)
	}
	return err
}

// settle commits the group. Its members' replies then depend only on the log, up to their barrier.
func (x *executor) settle() {
	x.now = 0
	err := x.commit()
	for _, c := range x.members {
		if err != nil {
			c.fail(&c.group, command.ErrorText(err))
		} else {
			c.barrier = max(c.barrier, x.txn.Barrier())
		}
		c.committed()
	}
	x.reset()
	x.sendHome()
}

// mayStand is the error reply for writes that are committed and whose way into the log has failed.
func mayStand(err error) string { return resp.ErrMayStand + err.Error() }

// abandon discards the group after a panic; its transaction may be in any state.
func (x *executor) abandon() {
	func() {
		defer func() {
			if p := recover(); p != nil {
				x.srv.log.Error("a transaction could not be discarded", "panic", p, "stack", string(debug.Stack()))
			}
		}()
		x.txn.Discard()
	}()
	for _, c := range x.members {
		c.fail(&c.group, resp.ErrInternal)
		c.committed()
	}
	x.newTxn()
	x.reset()
	x.toServe = x.toServe[:0]
	x.sendHome()
}

// reset empties the bookkeeping of the group.
func (x *executor) reset() {
	for _, slot := range x.wrote {
		x.written[slot/64] = 0
	}
	x.wrote = x.wrote[:0]
	clear(x.members)
	x.members = x.members[:0]
	x.commands, x.busy = 0, 0
}
