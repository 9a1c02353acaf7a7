package command

import (
	"slices"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/budget"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/node"
)

// Dispatch queues a transaction's commands (Session.Enqueue), and the handler of EXEC calls their
// handlers on its own engine transaction. They thus form one unit of isolation, produce one log
// record and see one clock value. Before it runs EXEC, dispatch takes the locks that
// Session.QueueNeeds returns.
var transactionCommands = []*Command{
	{Name: "multi", Arity: 1, Flags: NoScript | Loading | Stale | Fast | AllowBusy | Unlocked, Run: multi,
		Categories: []string{"transaction"}, Group: "transactions", Since: "1.2.0", Complexity: "O(1)",
		Summary: "Starts a transaction: commands are queued until EXEC."},
	{Name: "exec", Arity: 1, Flags: NoScript | Loading | Stale | SkipSlowlog, Run: exec,
		Categories: []string{"transaction"}, Group: "transactions", Since: "1.2.0", Complexity: "Depends on commands in the transaction",
		Summary: "Runs the queued commands atomically."},
	{Name: "discard", Arity: 1, Flags: NoScript | Loading | Stale | Fast | AllowBusy | Unlocked, Run: discard,
		Categories: []string{"transaction"}, Group: "transactions", Since: "2.0.0", Complexity: "O(N) where N is the number of queued commands",
		Summary: "Discards the queued commands and ends the transaction."},
	{Name: "watch", Arity: -2, Flags: NoScript | Loading | Stale | Fast | AllowBusy | NoTouch, Run: watchKeys,
		Keys:       []KeySpec{{Flags: []string{"RO"}, BeginIndex: 1, LastKey: -1, Step: 1}},
		Categories: []string{"transaction"}, Group: "transactions", Since: "2.2.0", Complexity: "O(1) for each key.",
		Summary: "Watches keys, so that the next EXEC aborts if any of them changes.",
		Args:    []arg.Doc{arg.Key("key", 0).Many()}},
	{Name: "unwatch", Arity: 1, Flags: NoScript | Loading | Stale | Fast | AllowBusy | Unlocked, Run: unwatch,
		Categories: []string{"transaction"}, Group: "transactions", Since: "2.2.0", Complexity: "O(1)",
		Summary: "Stops watching all keys."},
}

// Transactions returns the rows of MULTI, EXEC and the related commands, whose handlers are part of
// the session. The caller must not modify them.
func Transactions() []*Command { return transactionCommands }

// DBAfter returns the database that is selected after the command has run in database db.
func (q *Queued) DBAfter(n *node.Node, db int) int {
	if q.Cmd.Name == "select" {
		if to, ok := types.ParseInt(q.Args[1]); ok && to >= 0 && to < int64(n.Store.Databases()) {
			return int(to)
		}
	}
	return db
}

// QueueDB returns the database in which the next queued command will run. A failed transaction
// never runs its SELECT commands, so they do not count.
func (s *Session) QueueDB() int {
	if len(s.Queue) == 0 || s.MultiFailed {
		return s.DB
	}
	return s.queueDB
}

// Enqueues reports whether cmd is queued rather than run now.
func (s *Session) Enqueues(cmd *Command) bool {
	if !s.InMulti {
		return false
	}
	switch cmd.Name {
	case "exec", "discard", "multi", "watch", "quit", "reset":
		return false
	}
	return true
}

// Enqueue saves a copy of the command for EXEC and replies QUEUED. Nothing is saved if the
// transaction is already certain to fail. The connection is closed if its queue, measured as in
// Redis, exceeds client-query-buffer-limit.
func (s *Session) Enqueue(n *node.Node, cmd *Command, args [][]byte) {
	if !s.MultiFailed && !s.Dirty.Load() {
		q := Queued{Cmd: cmd, Args: CopyArgs(args)}
		s.queueDB = q.DBAfter(n, s.QueueDB())
		s.Queue = append(s.Queue, q)
		bytes := 0
		for _, a := range args {
			bytes += len(a)
		}
		s.queueBytes += queuedOverhead + bytes + len(args)*argOverhead
		s.queueWeight += queuedWeight + cmd.Weight(len(args), bytes)
		s.limitMemory(n)
		s.PublishState()
	}
	s.Out.Simple("QUEUED")
}

// Approximate overhead, in bytes, of a queued command, of each of its arguments and of a watched
// key.
const (
	queuedOverhead = 32
	argOverhead    = 24
	watchOverhead  = 256
)

// limitMemory closes a connection whose queue and watches exceed client-query-buffer-limit.
func (s *Session) limitMemory(n *node.Node) {
	if int64(s.queueBytes+s.watchBytes) > n.Config.ClientQueryBufferLimit() {
		n.Stats.QueryLimit.Add(1)
		s.CloseAfterReply = true
	}
}

// QueueWeight returns the weight of the transaction, excluding the values that it reads. See
// Command.Weight.
func (s *Session) QueueWeight() int { return s.queueWeight }

// flagMulti marks an open MULTI as failed, so that its EXEC is aborted.
func (s *Session) flagMulti() {
	if s.InMulti {
		s.MultiFailed = true
	}
}

// discard drops the queue and the watches.
func (s *Session) discard(n *node.Node) {
	s.Queue = nil
	s.queueBytes, s.queueWeight = 0, 0
	s.InMulti, s.MultiFailed = false, false
	s.unwatch(n)
	s.PublishState()
}

// unwatch removes all watches.
func (s *Session) unwatch(n *node.Node) {
	for _, w := range s.watched {
		n.Watches.Remove(w)
	}
	s.watched, s.watchBytes = nil, 0
	s.Dirty.Store(false)
}

// PauseWait returns the channel on which cmd must wait because clients are paused, or nil. EXEC
// counts as a write if any queued command does.
func (s *Session) PauseWait(n *node.Node, cmd *Command) <-chan struct{} {
	paused, writeOnly := n.Clients.Paused()
	if !paused || cmd.Flags&Unrestricted != 0 ||
		writeOnly && cmd.Flags&(Write|MayReplicate|CachesResult) == 0 && !(s.InMulti && cmd.Name == "exec" && s.queueWrites()) {
		return nil
	}
	return n.Clients.Resumed()
}

// queueWrites reports whether a queued command may write.
func (s *Session) queueWrites() bool {
	for _, q := range s.Queue {
		if q.Cmd.Flags&(Write|MayReplicate|CachesResult) != 0 {
			return true
		}
	}
	return false
}

// QueueNeeds describes the locks that EXEC must take: the slots of all queued commands
// (write-locked if any command writes), or the world lock. Slow is set if a queued command must not
// run on the event loop, Claims if one changes slot ownership on a cluster node, and Waits if one
// may wait for other nodes or for other clients' commands to finish.
//
// Scripts is set if a script is queued. If the script fails to lock a key that it has not declared,
// the whole transaction is rolled back and runs again. A transaction for which that is impossible
// takes the world lock.
type QueueNeeds struct {
	Slots                                      []uint16
	Write, World, Slow, Claims, Waits, Scripts bool
}

// Mixed reports whether the transaction would wait for other nodes while holding locks.
func (q *QueueNeeds) Mixed() bool { return q.Waits && (q.World || q.Scripts || len(q.Slots) > 0) }

// QueueNeeds returns the locks that EXEC must hold, appending to slots. The slots of watched keys
// are included, because EXEC checks those keys again.
func (s *Session) QueueNeeds(n *node.Node, slots []uint16) (needs QueueNeeds) {
	var buf [16]int
	revocable := true
	for _, q := range s.Queue {
		if runsScript(q) {
			needs.Scripts, needs.World = true, needs.World || !revocable
		}
		revocable = revocable && !irrevocable(q)
		needs.Write = needs.Write || q.Cmd.Writes(n, s)
		needs.World = needs.World || q.Cmd.Flags&(World|UsesIndexes) != 0
		waits := q.Cmd.WaitsForOthers(n.Cluster != nil) || n.Cluster != nil && setsClusterWide(q.Cmd, q.Args)
		needs.Waits = needs.Waits || waits
		needs.Slow = needs.Slow || waits || q.Cmd.Flags&(Slow|RunsCommands|UsesIndexes) != 0
		needs.Claims = needs.Claims || n.Cluster != nil && q.Cmd.changesClaims()
		needs.World = needs.World || q.Cmd.Undeclared != nil && q.Cmd.Undeclared(q.Args)
		idx, err := q.Cmd.KeysOf(buf[:0], q.Args)
		if err != nil {
			slots = AllArgSlots(slots, q.Args)
			continue
		}
		for _, i := range idx {
			slots = append(slots, keys.Slot(q.Args[i]))
		}
	}
	for _, w := range s.watched {
		slots = append(slots, keys.Slot([]byte(w.Name)))
	}
	needs.Slots = slots
	return needs
}

// setsClusterWide reports whether a request names a directive whose change needs a quorum.
func setsClusterWide(c *Command, args [][]byte) bool {
	return (c.Name == "config|set" || c.Name == "config|persist") &&
		slices.ContainsFunc(args[2:], func(a []byte) bool { return config.ClusterWide(string(a)) })
}

// AllArgSlots appends the slot of every argument, for a malformed request whose keys cannot be
// determined. The handler reports the same error, but may first access any argument as a key.
func AllArgSlots(slots []uint16, args [][]byte) []uint16 {
	for _, arg := range args[1:] {
		slots = append(slots, keys.Slot(arg))
	}
	return slots
}

func multi(c *Ctx) {
	if c.InMulti {
		c.Out.Error("ERR MULTI calls can not be nested")
		return
	}
	c.InMulti = true
	c.PublishState()
	c.Out.OK()
}

func discard(c *Ctx) {
	if !c.InMulti {
		c.Out.Error("ERR DISCARD without MULTI")
		return
	}
	c.discard(c.Node)
	c.Out.OK()
}

func watchKeys(c *Ctx) {
	if c.InMulti {
		c.Out.Error("ERR WATCH inside MULTI is not allowed")
		return
	}
	for _, name := range c.Args[1:] {
		if err := watchKey(c, name); err != nil {
			c.Fail(err)
			return
		}
	}
	c.limitMemory(c.Node)
	c.PublishState()
	c.Out.OK()
}

func watchKey(c *Ctx, name []byte) error {
	k := clients.WatchKey{DB: c.DB, Name: string(name)}
	if c.watched[k] != nil {
		return nil
	}
	w := &clients.Watch{WatchKey: k, Client: &c.Client}
	r, ok, err := c.Txn.Get(w.Key(c.Node.Store))
	if err != nil {
		return err
	}
	w.Existed, w.ExpireAt = ok, r.ExpireAt
	if c.watched == nil {
		c.watched = make(map[clients.WatchKey]*clients.Watch)
	}
	c.watched[k] = w
	c.watchBytes += watchOverhead + len(name)
	c.Node.Watches.Add(w)
	return nil
}

func unwatch(c *Ctx) {
	c.unwatch(c.Node)
	c.PublishState()
	c.Out.OK()
}

func exec(c *Ctx) {
	switch {
	case !c.InMulti:
		c.Out.Error("ERR EXEC without MULTI")
		return
	case c.MultiFailed:
		c.discard(c.Node)
		c.Out.Error("EXECABORT Transaction discarded because of previous errors.")
		return
	}
	changed, err := watchesChanged(c)
	queue, bytes, weight := c.Queue, c.queueBytes, c.queueWeight
	watched, watchBytes := c.watched, c.watchBytes
	undo := undoPoint{reply: len(c.Out.Buf), writes: c.Txn.Mark(), events: c.Txn.EventCount(), db: c.DB, messages: c.Messages.Mark()}
	retryable := len(watched) == 0 && !slices.ContainsFunc(queue, irrevocable) // for lack of memory
	if !retryable {
		c.Memory.Begin(budget.Final)
	}
	c.discard(c.Node)
	switch {
	case err != nil:
		c.Fail(err)
	case changed:
		c.Out.NullArray()
	default:
		runQueue(c, queue)
	}
	if c.outcome == Rerun {
		c.rollBack(&undo)
		// The watched keys are still locked, so no other client has changed them since the check.
		c.watched, c.watchBytes = watched, watchBytes
		for _, w := range watched {
			c.Node.Watches.Add(w)
		}
	}
	if c.outcome == Rerun || retryable && c.Memory.Err() != nil {
		c.InMulti, c.Queue, c.queueBytes, c.queueWeight = true, queue, bytes, weight
		c.PublishState()
	}
}

func runsScript(q Queued) bool { return q.Cmd.Flags&RunsCommands != 0 }

// irrevocable reports whether a rollback may leave effects of a queued command.
func irrevocable(q Queued) bool {
	switch q.Cmd.Name {
	case "ping", "echo", "time", "select", "publish", "spublish":
		return false
	}
	return q.Cmd.Flags&Unlocked != 0
}

// watchesChanged reports whether a watched key changed or expired since WATCH, or may have changed
// on another node.
func watchesChanged(c *Ctx) (bool, error) {
	if c.Dirty.Load() {
		return true, nil
	}
	view := c.Node.View()
	for _, w := range c.watched {
		if w.ExpireAt != 0 && w.ExpireAt < c.Txn.ExpiryNow() || view.Enabled() && w.MayHaveChangedElsewhere(view) {
			return true, nil
		}
		if !w.Swapped.Load() {
			continue
		}
		if _, exists, err := c.Txn.Get(w.Key(c.Node.Store)); err != nil || exists {
			return exists, err
		}
	}
	return false, nil
}

func runQueue(c *Ctx, queue []Queued) {
	c.Out.Array(len(queue))
	q := *c
	q.nested, q.frozenMicros = true, 0
	if slices.ContainsFunc(queue, runsScript) && !slices.ContainsFunc(queue, irrevocable) {
		q.tally = new(tally) // so that a rerun does not count commands twice
		defer func() { q.tally.end(c, c.outcome == Rerun) }()
	}
	mark := c.Txn.Mark()
	for i := range queue {
		q.Cmd, q.Args = queue[i].Cmd, queue[i].Args
		if text := c.aclErrorInExec(c.Node, q.Cmd, q.Args); text != "" {
			c.shard().Of(q.Cmd.index).Rejected.Add(1)
			c.Node.Stats.CountError([]byte(text))
			q.Out.Error(text)
			continue
		}
		c.Txn.Fold(mark)
		if q.Call(); c.Memory.Err() != nil || c.outcome == Rerun {
			return
		}
	}
}
