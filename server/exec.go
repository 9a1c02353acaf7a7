package server

import (
	"bytes"
	"errors"
	"runtime/debug"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/internal/lua"
	"github.com/cairndb/cairn/server/internal/stats"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// verdict is the reason why an executor stopped running a connection's requests. It determines the
// driver's next step.
type verdict uint8

const (
	// proceed: the request may run.
	proceed verdict = iota
	// ran: the request has been answered. When run returns it, all buffered requests have been
	// answered.
	ran
	// wouldBlock: the next request has to wait, so it must run on a worker. On a worker, its
	// job must be parked; see lockQueues.
	wouldBlock
	// cold: the next request is retried once conn.fetches has read its records from disk.
	cold
	// contended: the next request found a slot locked, and is retried shortly. The commit group has
	// been committed.
	contended
	// delayed: the next request waits until conn.wait is closed.
	delayed
	// blocked: the request is blocked on its keys; see clients.Waiters.
	blocked
	// unsent: the request is retried once the preceding output is sent. This happens if the request
	// may block on keys, needs the memory of that output, or follows a message that is being sent
	// in pieces.
	unsent
	// full: the commit group or the rendered replies are large, or a slow command is next. The
	// group must be committed and the replies sent first.
	full
	// ended: once its replies are sent, the connection is closed or passed to Session.Takeover. A
	// killed connection is closed immediately.
	ended
)

// again reports whether the request has not run and must be retried later.
func (v verdict) again() bool { return v > ran && v < ended }

// A commit group is committed when it reaches any of these limits. They also bound how much one
// connection runs in a row on an event loop, so that it cannot starve the others.
const (
	groupCommands = 1000
	groupBytes    = 1 << 20
	groupTime     = 10 * time.Millisecond
)

// executor runs requests in one transaction. The commands that it runs form a commit group, which
// commitGroup commits. A non-blocking executor never waits. A blocking executor commits the group
// before it waits, so that it never holds a lock while waiting for the disk or for another lock.
//
// Invariant: every reply that depends on the uncommitted group is in its connection's revocable
// range conn.group. These are the replies to writes, and to reads of a slot that the group has
// written.
type executor struct {
	srv      *Server
	node     *node.Node
	store    *engine.Store // the node's store as of pinStore
	txn      *engine.Txn
	blocking bool
	pool     *workers // the pool that owns the executor, or nil
	turn     lockTurn // of the pool's current job
	stats    *stats.Shard
	contention
	// fetcher reads records for an event loop's requests. If nil, such requests go to workers.
	fetcher *engine.Fetcher
	// missing is the disk read that the current request needs next. If that is elementRead, element
	// is the sub-key to read.
	missing diskRead
	element subKey

	table         *command.Table
	recent        command.LookupCache
	ctx           command.Ctx
	admitScriptFn func(*command.Command, [][]byte) (string, bool) // admitScriptCommand
	rankReadyFn   func(int)                                       // rankReady
	// writes is set if the current request holds its locks for writing.
	writes    bool
	timeLimit *lua.Watchdog // see command.Ctx; nil if blocking
	scriptLocks
	// scriptWeight is the total weight of the current script's commands; see command.MaxWeight.
	scriptWeight  int
	scratch       command.Scratch // see command.Ctx
	ahead         resp.Lookahead  // scratch space for lookAhead
	keysAt        []int           // scratch space for footprint
	keys          []keyAt
	slots         []uint16
	linked        [][]byte      // scratch space for tryLockLinked
	timeRemainder time.Duration // time since the last full quantum; see stats.SlotTimes

	serving  bool // the node could serve its slots when the current run started
	begin    int  // offset of the current run's first reply
	commands int
	busy     time.Duration // total execution time of commands
	// now is the node's clock reading at the end of the last command. It is reused as the start
	// time of the next pipelined command, because reading the clock costs a few percent of a small
	// command. It is 0 if other work may have taken time since.
	now     time.Duration
	members []*conn
	stable  engine.Offset           // the store's last observed stable offset
	written [keys.Slots / 64]uint64 // bitmap of slots that the group may have written
	wrote   []uint16                // the same slots as a list, for clearing

	toServe        []*clients.WaitQueue       // wait queues of keys that the current request wrote
	readyRank      map[*clients.WaitQueue]int // their order, if the request ran several commands
	waking         bool                       // serveWaiters is running
	unblockedConns []unblockedConn            // blocked connections served as part of the group
	orphanedEvents bool                       // the group may have events of a request that has blocked
}

func (s *Server) newExecutor(blocking bool) *executor {
	x := &executor{srv: s, node: s.node, table: s.o.Commands, blocking: blocking, stats: s.node.Stats.Shared}
	x.admitScriptFn, x.rankReadyFn = x.admitScriptCommand, x.rankReady
	if !blocking {
		x.timeLimit = command.NewTimeLimit()
	}
	return x
}

// pinStore and unpinStore bracket every use of the executor. pinStore reports whether the store has
// been replaced since the last call.
func (x *executor) pinStore() (replaced bool) {
	x.node.PinStore()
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
		x.txn.OnStall(x.setWaiting)
	}
}

func (x *executor) unpinStore() { x.node.UnpinStore() }

// replacedText is the error for replies that depend on writes to a store that has been replaced.
const replacedText = resp.ErrWriteUncertain + "this node became a replica, and its data was replaced by the primary's"

// bindStore associates c with the executor's store. Replies that were waiting on a previous store
// fail, because the outcome of their writes can no longer be determined.
func (x *executor) bindStore(c *conn) {
	if c.store == x.store {
		return
	}
	if c.store != nil {
		c.fail(x.node, &c.unstable, replacedText)
		c.unstable, c.needsAcks = revocable{}, false
	}
	c.store, c.barrier = x.store, 0
}

// run executes the complete requests buffered in c's reader. Requests that have not run remain in
// the reader.
func (x *executor) run(c *conn) verdict {
	x.bindStore(c)
	if !c.Waits() { // a blocked connection must have an empty buffer; see releaseBlocked
		c.takeMail(false)
	}
	c.setAwaitsClient(false)
	x.txn.ResetBarrier()
	x.begin = len(c.Out.Buf)
	x.serving = x.node.Serving()
	x.now = 0
	for n := 0; ; n++ {
		if c.killed.Load() || x.blocking && x.node.Context().Err() != nil {
			return c.abort()
		}
		if x.blocking && x.groupIsLarge() {
			x.commitGroup()
		}
		replaced := x.store != x.node.Store // while a command waited with the store unpinned
		if x.mustYield(c, n) || replaced {
			c.more = true
			return full
		}
		if c.InMessage() {
			if c.Waits() { // let other waiters be served while this client reads
				x.node.Waiters.Suspend(&c.Client)
			}
			c.more = true
			return unsent
		}
		if n%engine.PrefetchKeys == 0 {
			x.lookAhead(c)
		}
		args, ok, err := c.reader.NextAhead(&x.ahead)
		if !ok {
			if v := x.incomplete(c, err); v != proceed {
				return v
			}
			continue
		}
		if x.holdsLocksTooLong() {
			x.releaseLocks()
		}
		x.missing, x.collided = noRead, false
		v := x.runOne(c, args)
		if v.again() {
			return x.putBack(c, v)
		}
		c.fetched, c.collisions = noRead, 0
		c.endAttempts()
		switch {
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

// putBack returns a request that has not run to the reader, and returns the verdict for the driver.
func (x *executor) putBack(c *conn, v verdict) verdict {
	c.reader.Unread()
	c.more = true
	if v != cold && !x.collided { // the wait may be long, and these buffers are not accounted for
		if c.fetches.Discard(); c.attempts > 0 {
			c.ShrinkOutput()
		}
	}
	if v == blocked { // another client may complete the request
		c.endAttempts()
	}
	if x.collided {
		return x.afterCollision(c)
	}
	fetched := c.fetched
	c.fetched = noRead
	// Each read is tried once. If the data is still not in memory, the request goes to a worker.
	if x.missing == probedRead {
		x.missing = min(max(probedRead, fetched+1), lastProbedRead)
	}
	if v == wouldBlock && x.missing > fetched && x.fetch(c) {
		return cold
	}
	if x.collided {
		return x.afterCollision(c)
	}
	return v
}

// mustYield reports whether c, having run n requests in a row, must stop so that they are committed
// and their replies sent.
func (x *executor) mustYield(c *conn, n int) bool {
	if rendered := len(c.Out.Buf) - x.begin; rendered >= unauthenticatedBurst && rendered >= c.burst() {
		return true
	}
	return x.groupIsLarge() || n >= groupCommands && !x.blocking || c.Messages.DeferredBytes() >= outputBurst ||
		n > 0 && c.Memory.BlocksOthers() && c.input.empty() // only running frees queued input
}

// incomplete handles the case that the reader has no complete request, including any parse error.
// The verdict "proceed" means that the caller must try the reader again.
func (x *executor) incomplete(c *conn, err error) verdict {
	switch {
	case errors.Is(err, resp.ErrSkipped):
		x.rejectSkipped(c)
		return proceed
	case err != nil:
		x.srv.protocolError(c, err)
		return ended
	}
	v := x.admitInput(c)
	if v == ran && !c.input.empty() {
		c.refill()
		v = full
	}
	c.more = v != ran
	return v
}

// lookAhead prefetches the memory that the next pipelined requests will look up.
func (x *executor) lookAhead(c *conn) {
	x.now = 0
	g := &x.ahead
	if c.reader.Ahead(g, engine.PrefetchKeys); len(g.Keys) < 2 {
		return
	}
	db, name := x.store.DB(c.DB), g.Keys[0]
	repeated := bytes.Equal(name, g.Keys[1])
	if !repeated || !bytes.Equal(name, g.Keys[len(g.Keys)-1]) { // useless for a single key
		x.txn.Prefetch(db, g.Keys)
	}
	if !repeated {
		return
	}
	// Lock only in a commit group that has already begun: locking a slot also takes the world lock
	// in shared mode, which is released only when the group ends.
	slot := keys.Slot(name)
	if x.commands == 0 || !x.txn.TryLock(slot, false) {
		return
	}
	defer x.txn.EndCommand()
	in, ok := types.NewPrefetcher(x.txn, engine.Key{Slot: slot, DB: db, Name: name})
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

// maxPrefetched limits the keys prefetched for one command, so that their records stay in the CPU
// cache until the handler reads them.
const maxPrefetched = 256

// prefetchKeys prefetches the memory that a multi-key command will look up.
func (x *executor) prefetchKeys(named []keyAt) {
	var names [engine.PrefetchKeys][]byte
	for group := range slices.Chunk(named[:min(len(named), maxPrefetched)], len(names)) {
		for i := range group {
			names[i] = group[i].name
		}
		x.txn.Prefetch(x.store.DB(int(group[0].db)), names[:len(group)])
	}
}

// groupIsLarge reports whether the commit group should be committed before it grows further.
func (x *executor) groupIsLarge() bool {
	if x.commands >= groupCommands || x.busy >= groupTime {
		return true
	}
	_, bytes := x.txn.Size()
	return bytes >= groupBytes
}

// runOne runs one request and maintains the state that outlives it: reply suppression and ASKING.
func (x *executor) runOne(c *conn, args [][]byte) (v verdict) {
	start := len(c.Out.Buf)
	if c.Waits() {
		x.node.Waiters.Unsuspend(&c.Client)
	}
	v = x.dispatchWithRecover(c, args)
	if c.Waits() && v == delayed {
		x.node.Waiters.Suspend(&c.Client)
	}
	if v == blocked {
		c.Memory.Finish()
	}
	if v.again() || v == ended {
		return v
	}
	c.endReply(start, args)
	if c.Waits() {
		x.node.Waiters.Remove(&c.Client)
	}
	if len(x.toServe) > 0 && !x.waking {
		x.serveWaiters()
	}
	return v
}

// dispatchWithRecover dispatches a request and recovers from a handler panic by discarding the
// commit group, replying with an error and closing the connection.
func (x *executor) dispatchWithRecover(c *conn, args [][]byte) (v verdict) {
	start := len(c.Out.Buf)
	defer func() {
		if p := recover(); p != nil {
			name := "" // the panic may precede this executor's first handler
			if x.ctx.Cmd != nil {
				name = x.ctx.Cmd.Name
			}
			x.srv.log.Error("command panicked", "command", name, "panic", p, "stack", string(debug.Stack()))
			c.Out.Buf = c.Out.Buf[:start]
			c.Memory.End()
			x.abandon()
			c.Out.Error(resp.ErrInternal)
			x.node.Stats.CountError([]byte(resp.ErrInternal))
			c.Takeover = nil
			v = ended
		}
	}()
	if v = x.dispatch(c, args); v == delayed && x.srv.dismissal.active.Load() && c.Awaiting() == nil {
		return x.dismiss(c, args)
	}
	return v
}

// call runs the handler under the locks that the transaction holds, and returns how long it took.
func (x *executor) call(c *conn, cmd *command.Command, args [][]byte, txn *engine.Txn) (took time.Duration) {
	return x.callWith(c, cmd, args, txn, nil, nil)
}

// callWith is like call, for a request whose keys are known, or whose reply may be streamed.
func (x *executor) callWith(c *conn, cmd *command.Command, args [][]byte, txn *engine.Txn, named []keyAt, startStreaming func()) (took time.Duration) {
	ctx := &x.ctx
	*ctx = command.Ctx{} // a full composite literal would be built in a temporary and copied
	ctx.Session, ctx.Node, ctx.Cmd, ctx.Args, ctx.Txn = &c.Session, x.node, cmd, args, txn
	ctx.Scratch, ctx.StartStreaming, ctx.AdmitNested, ctx.TimeLimit, ctx.Clock = &x.scratch, startStreaming, x.admitScriptFn, x.timeLimit, x.now
	ctx.Stats, ctx.AfterNested = x.stats, x.rankReadyFn
	if len(named) > 0 {
		ctx.Routed, ctx.Slot = named[0].name, named[0].slot
	}
	x.scriptWeight, x.now, x.readyRank = 0, 0, nil
	took = x.ctx.Call()
	if !x.blocking {
		x.now = x.ctx.Clock
	}
	x.busy += took
	return took
}

// account attributes a command's execution time to the slots of its keys.
func (x *executor) account(n *footprint, took time.Duration) {
	times := x.node.Stats.SlotTimes
	switch {
	case times == nil || len(n.keys) == 0:
	case len(n.slots) == 1:
		times.Add(&x.timeRemainder, n.slots[0], took)
	default:
		times.Divide(&x.timeRemainder, n.slots, took)
	}
}

// join adds c's current and subsequent replies to the commit group.
func (x *executor) join(c *conn) {
	c.needsAcks = c.needsAcks || x.node.Replication.NeedsAcks()
	if !c.group.joined {
		c.group = revocable{joined: true, start: len(c.Out.Buf), notices: c.Messages.Mark()}
		x.members = append(x.members, c)
	}
}

// touch records the slots that the commit group writes. It joins c to the group if its reply
// depends on data that is not yet committed or stable.
func (x *executor) touch(c *conn, n *footprint) {
	x.commands++
	// A queued script can add a dependency in the middle of the reply, which is too late to join.
	depends := n.write || n.queuesScript || n.keyspace && len(x.wrote) > 0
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
	if n.keyspace {
		c.barrier = max(c.barrier, x.store.End())
	}
	if n.world && n.write { // may be a store-wide change, which no rollback file could hold
		x.node.Replication.Acks().RequireAfter(x.store.End())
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
func (x *executor) awaits(c *conn) bool { return c.barrier > x.stable || x.awaitsAcks(c) }

// awaitsAcks reports whether the rendered replies have to wait for replicas.
func (x *executor) awaitsAcks(c *conn) bool {
	return c.needsAcks && !x.node.Replication.Acked(c.barrier)
}

// commit commits the transaction and releases its locks.
func (x *executor) commit() error {
	err := x.txn.Commit()
	if err != nil {
		x.srv.log.Error("commit failed", "err", err)
	}
	return err
}

// commitGroup commits the current commit group. Afterwards, its members' replies depend only on the
// log becoming stable up to their barriers.
func (x *executor) commitGroup() {
	x.now = 0
	err := x.commit()
	for _, c := range x.members {
		if err != nil {
			c.fail(x.node, &c.group, command.ErrorText(err))
		} else {
			c.barrier = max(c.barrier, x.txn.Barrier())
		}
		c.committed()
	}
	if x.orphanedEvents && err == nil { // no reply would flush the log and release them
		x.node.PublishWhenFinal(x.store, x.txn.Barrier())
	}
	x.reset()
	x.returnUnblocked()
}

// uncertainWriteReply returns the error reply for writes that were committed but could not be made
// stable in the log.
func uncertainWriteReply(err error) string { return resp.ErrWriteUncertain + err.Error() }

// abandon discards the commit group after a panic. Its transaction may be in any state.
func (x *executor) abandon() {
	func() {
		defer func() {
			if p := recover(); p != nil {
				x.srv.log.Error("failed to discard transaction", "panic", p, "stack", string(debug.Stack()))
			}
		}()
		x.txn.Discard()
	}()
	for _, c := range x.members {
		c.fail(x.node, &c.group, resp.ErrInternal)
		c.committed()
	}
	x.newTxn()
	x.reset()
	x.toServe = x.toServe[:0]
	x.returnUnblocked()
}

// reset clears the commit group's bookkeeping.
func (x *executor) reset() {
	for _, slot := range x.wrote {
		x.written[slot/64] = 0
	}
	x.wrote = x.wrote[:0]
	clear(x.members)
	x.members = x.members[:0]
	x.commands, x.releasedAt, x.busy, x.orphanedEvents = 0, 0, 0, false
}
