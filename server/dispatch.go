package server

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// dispatch handles one request. It checks, in the order of Redis's processCommand: command name,
// arity, authentication, whether MULTI allows it, routing, pauses and queueing. It then locks the
// request's slots, routes it again under the locks, and runs it.
func (x *executor) dispatch(c *conn, args [][]byte) verdict {
	cmd, container := x.recent.Lookup(x.table, args)
	if cmd == nil {
		return x.unknown(c, args, container)
	}
	cmd = cmd.ForRequest(x.node, args)
	c.Dispatching(cmd)
	if c.Awaiting() != nil {
		return x.resumeAwaiting(c, cmd, args)
	}
	if c.Waits() && x.unblocked(c, cmd, args) {
		return ran
	}
	switch {
	case !cmd.ArityOK(len(args)):
		return x.reject(c, cmd, "ERR wrong number of arguments for '"+cmd.Name+"' command")
	case cmd.Flags&command.NoAuth == 0 && !c.Authenticated(x.node):
		return x.reject(c, cmd, resp.ErrNoAuth)
	case c.InMulti && cmd.Flags&(command.NoMulti|command.OwnLocks) != 0:
		return x.reject(c, cmd, resp.ErrNotInMulti)
	}
	if text := c.ACLError(x.node, cmd, args); text != "" {
		return x.reject(c, cmd, text)
	}
	if c.Messages != nil {
		if text := c.ModeError(cmd); text != "" {
			return x.reject(c, cmd, text)
		}
	}
	if text := c.PrimaryRedirect(x.node, cmd); text != "" {
		return x.redirect(c, cmd, text)
	}
	if x.node.Loading() {
		if v := x.withoutStore(c, cmd, args); v != proceed {
			return v
		}
	}
	if text := x.rejection(c, cmd); text != "" {
		return x.reject(c, cmd, text)
	}
	if !x.blocking && cmd.Weight(len(args), c.reader.Size()) > command.MaxWeight {
		return wouldBlock
	}
	if c.Enqueues(cmd) {
		return x.enqueue(c, cmd, args)
	}
	if wait := c.PauseWait(x.node, cmd); wait != nil {
		return x.pause(c, wait)
	}
	if cmd.Flags&command.Slow != 0 {
		if v := x.beforeSlow(c); v != proceed {
			return v
		}
		x.commitGroup()
	}
	if cmd.Flags&command.AfterCommit != 0 {
		x.commitGroup()
	}
	switch {
	case cmd.Name == "exec":
		return x.exec(c, cmd, args)
	case cmd.Flags&command.Unlocked != 0:
		return x.unlocked(c, cmd, args)
	case cmd.Flags&command.OwnLocks != 0:
		return x.ownLocks(c, cmd, args)
	}
	return x.locked(c, cmd, args)
}

// withoutStore handles a request while the store is being replaced. It returns proceed if the
// request needs no store. As in Redis, a redirect takes precedence over LOADING: a former primary
// replaces its store just when clients have yet to learn of its successor.
func (x *executor) withoutStore(c *conn, cmd *command.Command, args [][]byte) verdict {
	var n footprint
	switch {
	case cmd.AwaitsStore() && !c.InMulti:
		return c.suspend(x.node.Opened(), gateGrace)
	case cmd.Name == "exec":
		n = x.queueFootprint(c, cmd, args)
	case cmd.Name == "watch" || cmd.Flags&command.Loading == 0 && !cmd.IgnoresStore():
		n = x.footprint(c, cmd, args)
	default:
		return proceed
	}
	if v := x.admitOrRedirect(c, cmd, &n, checkOwner); v != proceed {
		return v
	}
	return x.reject(c, cmd, resp.ErrLoading)
}

// rejection returns the error reply if cmd cannot be served because the node is a replica or has
// too few replicas. A cluster replica redirects writes to its primary instead of rejecting them.
func (x *executor) rejection(c *conn, cmd *command.Command) string {
	if cmd.Flags&command.Write != 0 {
		text := ""
		if !x.node.View().Enabled() {
			text = x.node.Replication.WriteRejection()
		} else if cmd.Flags&command.Unlocked != 0 { // it skips admission
			text = x.node.StandbyRejection(c.StandbyWriter)
		}
		if text != "" {
			return text
		}
	}
	return cmd.StaleError(x.node)
}

// unlocked runs a command that takes no locks. The command may start waiting or take over the
// connection.
func (x *executor) unlocked(c *conn, cmd *command.Command, args [][]byte) verdict {
	if cmd.Name == "client|unblock" { // let waiters that are being served finish first
		if c.wait = x.node.Waiters.Served(); c.wait != nil {
			return delayed
		}
	}
	if cmd.Name == "cairn.proxy|attach" && x.node.Relay != nil { // learn of all subscribers first
		if c.wait = x.node.Relay.Greeted(); c.wait != nil {
			return delayed
		}
	}
	if cmd.Flags&command.Pubsub != 0 && x.node.Relay != nil {
		if v := x.channels(c, cmd, args); v != proceed {
			return v
		}
	}
	if v := c.reserve(requestMemory(c, cmd, args) + c.outputGrowth()); v != proceed {
		return v
	}
	x.call(c, cmd, args, nil)
	if cmd.Flags&command.Repeatable != 0 && c.TakeOutcome() == command.NeedsMemory {
		return x.awaitMemory(c, cmd)
	}
	c.afterCommand(cmd)
	switch {
	case c.Awaiting() != nil:
		return c.awaitTask()
	case c.Takeover != nil:
		return ended
	}
	return ran
}

// resumeAwaiting continues a request that has started waiting.
func (x *executor) resumeAwaiting(c *conn, cmd *command.Command, args [][]byte) verdict {
	select {
	case <-c.Awaiting():
	default:
		return c.awaitTask()
	}
	if c.Spool.Size() > 0 {
		if v := x.beforeSlow(c); v != proceed {
			return v
		}
		x.commitGroup()
	}
	x.ctx = command.Ctx{Session: &c.Session, Node: x.node, Cmd: cmd, Args: args, Stats: x.stats}
	if c.Spool != nil {
		return x.finishSpooled(c)
	}
	x.ctx.Finish()
	return ran
}

// unblocked replies to a request whose wait for keys has ended, and reports whether it did.
func (x *executor) unblocked(c *conn, cmd *command.Command, args [][]byte) bool {
	if x.srv.dismissal.active.Load() {
		return x.dismiss(c, args) == ran
	}
	x.ctx = command.Ctx{Session: &c.Session, Node: x.node, Cmd: cmd, Args: args, Stats: x.stats}
	if !x.ctx.Unblocked() {
		return false
	}
	if cmd.Name == "xreadgroup" { // it may have created its consumer before it blocked
		c.barrier = x.store.End()
	}
	c.endAsking()
	return true
}

// ownLocks runs MIGRATE or CLUSTER FLUSHSLOT, which takes its own locks, blocks other requests on
// its keys and commits on its own. The commit group is empty because the command is Slow.
func (x *executor) ownLocks(c *conn, cmd *command.Command, args [][]byte) verdict {
	n := x.footprint(c, cmd, args)
	// MIGRATE may move the keys of a slot that is marked MIGRATING or IMPORTING, regardless of
	// which node owns the slot.
	n.flags |= command.Asking
	if v := x.admitOrRedirect(c, cmd, &n, slotChecks); v != proceed {
		return v
	}
	if v := x.checkWritable(c, cmd, &n); v != proceed {
		return v
	}
	if v := c.reserve(requestMemory(c, cmd, args) + c.outputGrowth()); v != proceed {
		return v
	}
	if c.wait = x.node.Migrations.Enter(); c.wait != nil {
		return delayed
	}
	defer x.node.Migrations.Leave()
	// The command mostly waits, for locks or for its target. Enter limits the number of such jobs.
	x.setWaiting(true)
	defer x.setWaiting(false)
	x.join(c)
	x.call(c, cmd, args, x.txn)
	c.afterCommand(cmd)
	if x.node.Waiters.Any() {
		x.noteWritten(&n)
	}
	c.barrier = max(c.barrier, x.txn.Barrier())
	return ran
}

// beforeSlow ensures that a slow command runs on a worker and does not delay the replies to earlier
// requests.
func (x *executor) beforeSlow(c *conn) verdict {
	switch {
	case !x.blocking:
		return wouldBlock
	case len(c.Out.Buf) > x.begin:
		return full
	}
	return proceed
}

// reject replies with an error to a request that has not run.
func (x *executor) reject(c *conn, cmd *command.Command, text string) verdict {
	c.Reject(x.node, cmd, text)
	c.endAsking()
	return ran
}

// unknown replies to a request with an unknown command or subcommand.
func (x *executor) unknown(c *conn, args [][]byte, container *command.Command) verdict {
	if container == nil && isHTTP(args[0]) {
		x.srv.log.Warn("possible cross-protocol attack: client sent POST or Host:; closing the connection", "client", c.Addr)
		return c.abort()
	}
	return x.reject(c, nil, x.table.UnknownCommandIn(x.srv.node.Config.RedisVersion(), args, container))
}

// isHTTP detects requests that a browser can be tricked into sending (Redis:
// securityWarningCommand).
func isHTTP(name []byte) bool {
	return strings.EqualFold(string(name), "post") || strings.EqualFold(string(name), "host:")
}

// locked runs a command in the executor's transaction, under the locks of its keys' slots.
func (x *executor) locked(c *conn, cmd *command.Command, args [][]byte) verdict {
	need := x.footprint(c, cmd, args)
	if v := x.routeEarly(c, cmd, &need); v != proceed {
		return v
	}
	if v := x.checkWritable(c, cmd, &need); v != proceed {
		return v
	}
	if cmd.Prepare != nil && x.blocking {
		cmd.Prepare(x.node, args)
	}
	need.alone = true
	v := x.underLocks(c, cmd, args, &need)
	for v == cold && x.blocking {
		x.awaitReads(c)
		v = x.underLocks(c, cmd, args, &need)
	}
	if v != proceed {
		return v
	}
	return x.rerun(func(world bool) verdict {
		cmd := cmd
		if row, _ := x.table.Lookup(args); row != nil {
			cmd = row.ForRequest(x.node, args) // the function may have been replaced
		}
		need := x.footprint(c, cmd, args)
		if v := x.routeEarly(c, cmd, &need); v != proceed {
			return v
		}
		if v := x.checkWritable(c, cmd, &need); v != proceed {
			return v
		}
		need.world = need.world || world
		return x.underLocks(c, cmd, args, &need)
	})
}

// underLocks takes the locks, routes the request, and runs its handler unless the request has to
// wait. It returns proceed if the request must be retried with more locks; see rerun.
func (x *executor) underLocks(c *conn, cmd *command.Command, args [][]byte, n *footprint) verdict {
	if !x.lockAll(n) {
		x.collided = !x.blocking
		return wouldBlock
	}
	defer x.txn.EndCommand()
	if n.flags&command.FollowsLinks != 0 && !x.lockLinked(n) {
		return wouldBlock
	}
	if len(n.keys) > 2 { // before admission, which may already look up the keys
		x.prefetchKeys(n.keys)
	}
	if v := x.admitOrRedirect(c, cmd, n, allChecks); v != proceed {
		return v
	}
	if x.mayBeOvertaken(c, n) {
		if refusal, v := x.checkOvertaken(c, n); v != proceed {
			return v
		} else if refusal != "" {
			return x.reject(c, cmd, refusal)
		}
	}
	p, v := x.newReplyStream(c, n)
	if v == proceed && x.blocking {
		v = c.reserve(x.estimate(c, n))
	}
	if v != proceed {
		return v
	}
	x.touch(c, n)
	x.beginKeyCheck(c)
	x.writes = n.write
	var took time.Duration
	switch {
	case p != nil:
		took, v = x.callStreaming(p, cmd, args)
	case n.attempt || x.blocking && n.alone && x.store.DiskBound() && x.mayAttempt(c, n):
		took, v = x.attempt(c, n)
	default:
		took = x.callWith(c, cmd, args, x.txn, n.keys, nil)
	}
	if v != proceed {
		return v
	}
	switch c.TakeOutcome() {
	case command.Blocked:
		x.leaveGroup(c)
		return blocked
	case command.RetryAfterFlush:
		return unsent
	case command.NeedsMemory:
		if !x.blocking && !c.Waits() && c.NeededBytes() > x.node.ClientMemory.Largest() {
			return wouldBlock // a worker may need less, because it writes in parts
		}
		return x.awaitMemory(c, cmd)
	case command.Rerun:
		switch {
		case c.wait != nil:
			return delayed
		case !x.blocking: // retry on a worker, which can block
			return wouldBlock
		}
		return proceed
	}
	c.afterCommand(cmd)
	x.account(n, took)
	if n.write && c.arrival.mayOvertake {
		x.recordWriteTime(c, n)
	}
	if n.write && (cmd.Flags&command.NoWakeup == 0 || c.Waits()) && x.node.Waiters.Any() {
		x.noteWritten(n)
	}
	return ran
}

// footprint describes the slots that a request locks and the keys that it accesses.
type footprint struct {
	cmd          *command.Command
	args         [][]byte
	queue        []command.Queued // EXEC only
	keys         []keyAt
	slots        []uint16
	write, world bool
	adds         bool // see command.Command.MayGrow
	keyspace     bool // reads the keyspace without naming keys: SCAN, DBSIZE
	undeclared   bool // reads keys of any slot: see command.Command.Undeclared
	queuesScript bool // EXEC runs a script
	alone        bool // not part of a transaction or script
	attempt      bool // admitted on the condition that it runs as an attempt
	inScript     bool // a script has called the command
	flags        command.Flags
}

// keyAt is a request key and its slot.
type keyAt struct {
	name   []byte
	slot   uint16
	db     uint8       // the logical database
	need   engine.Need // see command.Command.Need
	queued int32       // index in footprint.queue of the command that names it
}

func (k *keyAt) in(store *engine.Store) engine.Key {
	return engine.Key{Slot: k.slot, DB: store.DB(int(k.db)), Name: k.name}
}

func (k *keyAt) is(other *keyAt) bool { return k.db == other.db && bytes.Equal(k.name, other.name) }

// request returns the command that names k, and its arguments.
func (n *footprint) request(k *keyAt) (*command.Command, [][]byte) {
	if n.queue == nil {
		return n.cmd, n.args
	}
	q := &n.queue[k.queued]
	return q.Cmd, q.Args
}

// footprint collects the keys and slots of a request.
func (x *executor) footprint(c *conn, cmd *command.Command, args [][]byte) (n footprint) {
	n.cmd, n.args, n.keys, n.slots = cmd, args, x.keys[:0], x.slots[:0]
	n.write, n.world, n.adds, n.flags = cmd.Writes(x.node, &c.Session), cmd.Flags&command.World != 0, cmd.MayGrow(), cmd.Flags
	x.addKeys(&n, c.DB, cmd, args)
	return n
}

// queueFootprint collects the keys of the commands that EXEC would run.
func (x *executor) queueFootprint(c *conn, cmd *command.Command, args [][]byte) footprint {
	n := footprint{cmd: cmd, args: args, queue: c.Queue, keys: x.keys[:0], slots: x.slots[:0]}
	db := c.DB
	for i, q := range c.Queue {
		from := len(n.keys)
		x.addKeys(&n, db, q.Cmd, q.Args)
		db = q.DBAfter(x.node, db)
		for k := range n.keys[from:] {
			n.keys[from+k].queued = int32(i)
		}
		n.flags |= q.Cmd.Flags & (command.Write | command.Asking | command.DenyOOM | command.FollowsLinks | command.UsesIndexes | command.WritesAllKeys)
		n.adds = n.adds || q.Cmd.MayGrow()
	}
	return n
}

// addKeys adds the keys that a command names in a logical database.
func (x *executor) addKeys(n *footprint, db int, cmd *command.Command, args [][]byte) {
	at, err := cmd.KeysOf(x.keysAt[:0], args)
	x.keysAt = at
	if err != nil {
		n.slots = command.AllArgSlots(n.slots, args)
		x.slots = n.slots
		return
	}
	if cmd.Undeclared != nil && cmd.Undeclared(args) {
		n.world, n.undeclared = true, true
	}
	// Commands that read no data, such as INFO, wait for neither the disk nor replicas, because
	// they are used to diagnose failures of both.
	n.keyspace = n.keyspace || len(at) == 0 && cmd.Flags&command.Unlocked == 0 && cmd.Flags&(command.ReadOnly|command.Write) != 0
	if cmd.Flags&command.UsesIndexes != 0 { // inside EXEC or a script
		n.world, n.keyspace = true, true
	}
	need := engine.NeedValue
	if cmd.Need != nil {
		need = cmd.Need(args)
	}
	for _, i := range at {
		slot := keys.Slot(args[i])
		n.keys = append(n.keys, keyAt{name: args[i], slot: slot, db: uint8(db), need: need})
		n.slots = append(n.slots, slot)
	}
	if cmd.TargetDB != nil && len(at) > 0 {
		if to, ok := cmd.TargetDB(args); ok && to < x.store.Databases() {
			there := n.keys[len(n.keys)-1]
			there.db = uint8(to)
			n.keys = append(n.keys, there)
		}
	}
	x.keys, x.slots = n.keys, n.slots
}

// routeEarly routes a write before checkWritable, so that a replica, whose store rejects writes,
// redirects it to the primary.
func (x *executor) routeEarly(c *conn, cmd *command.Command, n *footprint) verdict {
	if !n.write || !x.node.View().Enabled() {
		return proceed
	}
	return x.admitOrRedirect(c, cmd, n, slotChecks)
}

// checkWritable checks that the store accepts writes, before any lock is taken. If it does not,
// checkWritable replies to the request.
func (x *executor) checkWritable(c *conn, cmd *command.Command, n *footprint) verdict {
	if n.world && !x.blocking {
		return wouldBlock
	}
	if !n.write {
		return proceed
	}
	ok, err := x.admitWrite(n.adds)
	switch {
	case errors.Is(err, engine.ErrReplica):
		return x.rerouteWrite(c, cmd, n)
	case errors.Is(err, engine.ErrCorrupt) && (cmd.Name == "flushall" || cmd.Name == "cluster|flushslot"):
		return proceed // only these commands can remove the file that stalls the store
	case err != nil:
		return x.reject(c, cmd, command.ErrorText(err))
	case !ok:
		return wouldBlock
	case x.overLimit(n.flags):
		return x.reject(c, cmd, resp.ErrOOM)
	case n.adds:
		return x.awaitIndexing(c, n)
	}
	return proceed
}

// awaitIndexing delays a write to a key whose index has too much queued work.
func (x *executor) awaitIndexing(c *conn, n *footprint) verdict {
	for i := range n.keys {
		if wait := x.node.Search.Admit(int(n.keys[i].db), n.keys[i].name); wait != nil {
			return c.delayUntil(wait)
		}
	}
	return proceed
}

// overLimit reports whether maxdisk forbids a command with these flags. It may commit the group,
// so it must precede locking.
func (x *executor) overLimit(flags command.Flags) bool {
	if !x.store.OverLimit() || flags&command.DenyOOM == 0 {
		return false
	}
	x.commitGroup() // earlier requests of the pipeline may have deleted keys
	return x.store.OverLimit()
}

// writableNow reports, without blocking, whether the store admits a write. For adds, see
// command.Command.MayGrow.
func (x *executor) writableNow(adds bool) (ok bool, err error) {
	if adds {
		return x.store.TryAdmitWrite()
	}
	return x.store.TryAdmitDelete()
}

// rerouteWrite handles a write that the store rejected because it is a replica. The node may have
// been a primary when the write was routed, so the write is routed again to the new primary, or
// waits until there is one. A cluster client must never receive READONLY for a key, because it
// would treat that as an error.
func (x *executor) rerouteWrite(c *conn, cmd *command.Command, n *footprint) verdict {
	view := x.node.View()
	if !view.Enabled() || view.Self().Primary != "" && len(n.keys) == 0 {
		return x.reject(c, cmd, resp.ErrReadOnly)
	}
	if v := x.routeEarly(c, cmd, n); v != proceed {
		return v
	}
	// Routing admits some requests, such as MIGRATE, for the slots of other nodes. On a replica
	// they must not call waitAtGate, which would let them retry immediately and end up here again.
	if view = x.node.View(); view.Self().Primary != "" && len(n.keys) > 0 {
		if slot := n.keys[0].slot; view.Owner(slot) != nil {
			return x.redirect(c, cmd, moved+endpoint(c, slot, view.Owner(slot)))
		}
	}
	redirect, v := x.waitAtGate(c) // the node is a primary again
	if redirect != "" {
		return x.redirect(c, cmd, redirect)
	}
	return v
}

// ready reports whether the records of all keys can be read without disk I/O and the request is
// cheap enough for the event loop; see command.MaxWeight.
func (x *executor) ready(n *footprint) bool {
	if x.blocking {
		return true
	}
	if len(n.keys) == 1 { // common case
		return x.readyOne(n)
	}
	weight := uint64(0)
	for rest := n.keys; len(rest) > 0; {
		of := 1 // number of keys named by the same request
		for of < len(rest) && rest[of].queued == rest[0].queued {
			of++
		}
		for i := range rest[:of] {
			if !x.txn.ReadyFor(rest[i].in(x.store), rest[i].need) {
				return false
			}
		}
		weight += x.weigh(n, rest[:of])
		rest = rest[of:]
	}
	return weight <= command.MaxWeight
}

// readyOne is like ready, for a request with one key.
func (x *executor) readyOne(n *footprint) bool {
	key := n.keys[0].in(x.store)
	cmd, args := n.request(&n.keys[0])
	if !x.txn.ReadyFor(key, n.keys[0].need) {
		return x.elementReady(key, cmd, args)
	}
	if !cmd.MayTakeLong() || n.keys[0].need != engine.NeedValue {
		return true
	}
	rec, _ := x.txn.Large(key)
	return cmd.ValueWeight(&rec) <= command.MaxWeight || !n.takesLong(cmd, args, rec)
}

// takesLong is like Command.TakesLong, for one of the footprint's requests. In EXEC or a script it
// is also true for any command that sets Costly: such a handler may discover only while running
// that it needs a worker, and by then it cannot move to one.
func (n *footprint) takesLong(cmd *command.Command, args [][]byte, rec engine.Record) bool {
	return cmd.Costly != nil && (n.queue != nil || n.inScript) || cmd.TakesLong(args, rec)
}

// weigh returns the number of value bytes that a request processes, given its keys.
func (x *executor) weigh(n *footprint, named []keyAt) (weight uint64) {
	cmd, args := n.request(&named[0])
	if !cmd.MayTakeLong() || named[0].need != engine.NeedValue {
		return 0
	}
	least := uint64(math.MaxUint64)
	for i := range named {
		rec, _ := x.txn.Large(named[i].in(x.store))
		size := cmd.ValueWeight(&rec)
		if size > 0 && !n.takesLong(cmd, args, rec) {
			size = 0
		}
		weight += size
		least = min(least, size)
	}
	if cmd.Flags&command.CostBySmallestKey != 0 {
		return least * uint64(len(named))
	}
	return weight
}

// enqueue queues a request for EXEC, unless routing already rejects it.
func (x *executor) enqueue(c *conn, cmd *command.Command, args [][]byte) verdict {
	if x.node.View().Enabled() {
		n := x.footprint(c, cmd, args)
		if v := x.routeQueued(c, cmd, &n); v != proceed {
			return v
		}
	}
	if cmd.Flags&command.Write != 0 {
		if text := x.node.StandbyRejection(c.StandbyWriter); text != "" {
			return x.reject(c, cmd, text)
		}
		_, err := x.writableNow(cmd.MayGrow())
		if view := x.node.View(); errors.Is(err, engine.ErrReplica) && view.Enabled() && view.Self().Primary == "" {
			err = nil // EXEC is routed again
		}
		if err != nil {
			return x.reject(c, cmd, command.ErrorText(err))
		}
		if x.overLimit(cmd.Flags) {
			return x.reject(c, cmd, resp.ErrOOM)
		}
	}
	if wait := c.PauseWait(x.node, cmd); wait != nil {
		return x.pause(c, wait)
	}
	if v := x.admitQueued(c, cmd, args); v != proceed {
		return v
	}
	c.Enqueue(x.node, cmd, args)
	return ran
}

// exec runs a transaction under the locks of all queued commands.
func (x *executor) exec(c *conn, cmd *command.Command, args [][]byte) verdict {
	if v := x.tryExec(c, cmd, args, false); v != proceed {
		return v
	}
	return x.rerun(func(world bool) verdict { return x.tryExec(c, cmd, args, world) })
}

// tryExec makes one attempt at a transaction; see underLocks. If world is set, it locks all slots.
func (x *executor) tryExec(c *conn, cmd *command.Command, args [][]byte, world bool) verdict {
	costly := func(q command.Queued) bool { return q.Cmd.Costly != nil && q.Cmd.Costly(q.Args) }
	if !x.blocking && (c.QueueWeight() > command.MaxWeight || slices.ContainsFunc(c.Queue, costly)) {
		return wouldBlock
	}
	queued := c.QueueNeeds(x.node, x.slots[:0])
	if queued.Slow {
		if v := x.beforeSlow(c); v != proceed {
			return v
		}
		x.commitGroup()
	}
	if queued.Claims {
		if wait := x.node.Cluster.FormationPending(); wait != nil {
			return c.suspend(wait, gateGrace)
		}
	}
	for _, q := range c.Queue {
		if v := x.announce(c, q.Cmd, q.Args); v != proceed {
			return v
		}
	}
	if queued.Mixed() {
		return x.reject(c, cmd, resp.ErrMixedExec)
	}
	n := x.queueFootprint(c, cmd, args)
	// queued.Slots also includes the slots of the watched keys.
	n.slots = queued.Slots
	n.write, n.world, n.queuesScript = queued.Write, queued.World || n.world || world, queued.Scripts
	if n.flags&command.FollowsLinks != 0 && slices.ContainsFunc(c.Queue, importsLinks) {
		if !x.blocking { // the linked values cannot be weighed
			return wouldBlock
		}
		n.world = n.world || !x.node.View().Enabled()
	}
	x.slots = n.slots
	if v := x.routeEarly(c, cmd, &n); v != proceed {
		return v
	}
	if v := x.checkWritable(c, cmd, &n); v != proceed {
		return v
	}
	for _, q := range c.Queue { // the replication link may have failed since they were queued
		if text := q.Cmd.StaleError(x.node); text != "" {
			return x.reject(c, cmd, text)
		}
	}
	return x.underLocks(c, cmd, args, &n)
}
