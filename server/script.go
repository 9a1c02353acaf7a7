package server

import (
	"slices"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// Errors for scripts in cluster mode. The texts match Redis.
const (
	errNotLocal   = "ERR Script attempted to access a non local key in a cluster node"
	errScriptDown = "ERR Script attempted to execute a command while the cluster is down"
)

// admitScriptCommand is the equivalent of dispatch for a command called by a script, and is invoked
// through command.Ctx. It runs under the locks that the script already holds. It locks an
// additional slot only if that slot is free, because its holder may be waiting for ours. If that
// fails, or the command has to wait for something else (c.wait), ok is false and the script is
// retried. If it returns both a refusal and !ok, the script is aborted and its writes are
// discarded: where scripts may write to several slots, they are all-or-nothing.
func (x *executor) admitScriptCommand(cmd *command.Command, args [][]byte) (rejection string, ok bool) {
	c := x.ctx.Session.Conn.(*conn)
	c.wait = nil
	// Preserve the keys and slots of the script's own request.
	keys, slots := slices.Grow(x.keys, fewKeys), slices.Grow(x.slots, fewKeys)
	defer func() { x.keys, x.slots = keys, slots }()
	x.keys, x.slots = keys[len(keys):], slots[len(slots):]
	n := x.footprint(c, cmd, args)
	n.inScript = true
	switch {
	case n.write && !x.writes:
		return x.handleReadOnlyWrite(c)
	case n.world && !x.txn.HasWorld():
		return "", false
	}
	if !x.tryLock(n.slots, x.writes) || !x.blocking && !x.isCheap(&n) || n.flags&command.FollowsLinks != 0 && !x.tryLockLinked(&n, x.writes) {
		if x.blocking {
			x.missedSlots = slices.Clone(n.slots)
		}
		return "", false
	}
	view := x.node.View()
	switch redirect, v := x.admit(c, cmd, &n, x.scriptChecks(view, keys, &n)); {
	case v != proceed:
		return "", false
	case redirect != "":
		return notLocal(redirect), !view.CrossSlot()
	case x.mayBeOvertaken(c, &n):
		if refusal, v := x.checkOvertaken(c, &n); refusal != "" || v != proceed {
			return refusal, false
		}
	}
	if n.write && c.arrival.mayOvertake {
		x.recordWriteTime(c, &n)
	}
	x.touch(c, &n)
	if n.write && cmd.Flags&command.NoWakeup == 0 && x.node.Waiters.Any() {
		x.noteWritten(&n)
	}
	return "", true
}

// scriptLocks is an executor's record of the slots that a script needs but has not declared.
type scriptLocks struct {
	missedSlots []uint16 // of the command that the last attempt failed to lock
	rerunSlots  []uint16 // missed by any attempt; the next one locks them in advance
}

// maxSlotReruns limits the attempts with additional slots, because a script may choose different
// keys each time.
const maxSlotReruns = 3

// rerun repeats a request whose script was rolled back for lack of a lock, until attempt returns a
// verdict other than proceed. The world lock is the last resort, because it delays all clients.
func (x *executor) rerun(attempt func(world bool) verdict) verdict {
	defer func() { x.scriptLocks = scriptLocks{} }()
	for n := 0; ; n++ {
		world := len(x.missedSlots) == 0 || n >= maxSlotReruns
		x.rerunSlots, x.missedSlots = append(x.rerunSlots, x.missedSlots...), nil
		if v := attempt(world); v != proceed {
			return v
		}
	}
}

// fewKeys is the capacity reserved for the keys of a typical script command.
const fewKeys = 4

// isCheap reports whether a script on the event loop may also run this command there, judging by
// the command and its arguments.
func (x *executor) isCheap(n *footprint) bool {
	size := 0
	for _, arg := range n.args {
		size += len(arg)
	}
	x.scriptWeight += n.cmd.Weight(len(n.args), size)
	return n.cmd.Flags&command.Slow == 0 && x.scriptWeight <= command.MaxWeight && (n.cmd.Costly == nil || !n.cmd.Costly(n.args))
}

// handleReadOnlyWrite handles a write by a script that is running read-only because the node did
// not accept writes when it started.
func (x *executor) handleReadOnlyWrite(c *conn) (rejection string, ok bool) {
	if text := x.node.StandbyRejection(c.StandbyWriter); text != "" {
		return text, true
	}
	if _, err := x.store.TryAdmitWrite(); err != nil {
		return command.ErrorText(err), true
	}
	return "", false
}

// scriptChecks returns the admission checks that a script's command still needs. The keys declared
// by the script's request were already checked, under locks that have been held ever since.
func (x *executor) scriptChecks(view *cluster.View, named []keyAt, n *footprint) checks {
	needed := checkDisk | checkKeyConflicts
	if len(n.keys) > 0 && (len(named) == 0 || named[0].slot != n.keys[0].slot || severalSlots(n.keys) || n.undeclared) {
		needed |= checkOwner | checkDecided
	}
	// The script has held no lock so far. Since it was admitted, writes may therefore have been
	// paused, or its slots may have moved to another node.
	if len(named) == 0 && !x.txn.HasWorld() {
		needed |= checkFence
	}
	if hasOpenSlot(view, n) && !allDeclared(n.keys, named) {
		needed |= checkPresence
	}
	return needed
}

// notLocal converts a redirect, which only clients can follow, to the error returned to a script.
func notLocal(redirect string) string {
	switch redirect {
	case resp.ErrClusterDown, resp.ErrSlotUnserved, resp.ErrSuperseded:
		return errScriptDown
	case resp.ErrSlotMoving:
		return redirect
	}
	return errNotLocal
}

// allDeclared reports whether the script's request declared all of keys. If so, they existed
// locally at admission, or the slot was not open yet.
func allDeclared(keys, named []keyAt) bool {
	return !slices.ContainsFunc(keys, func(k keyAt) bool {
		return !slices.ContainsFunc(named, func(n keyAt) bool { return n.is(&k) })
	})
}
