package server

import (
	"slices"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
)

// A value may refer to other keys, as a time series does to the destinations of its rules. The
// linked keys are known only once the value's own slot is locked. They are added to the footprint
// before the handler runs, because a transaction cannot be restarted after its first command.

// lockLinked extends the locks of a request with the flag FollowsLinks. It returns false if it
// may not wait; see lock. It may release the locks meanwhile, so it must precede admission.
func (x *executor) lockLinked(n *footprint) bool {
	for !x.tryLockLinked(n, n.write) {
		if !x.blocking {
			return false
		}
		// Each round adds a slot, so the loop ends even if the links keep changing.
		x.txn.EndCommand()
		slices.Sort(n.slots)
		n.slots = slices.Compact(n.slots)
		if !x.lockAll(n) {
			return false
		}
	}
	return true
}

// tryLockLinked adds the slots of linked keys to n, and reports whether it has locked them all. On
// an event loop it also fails if the request needs a disk read or is costly.
func (x *executor) tryLockLinked(n *footprint, write bool) bool {
	clustered := x.node.View().Enabled() // links then stay within their slot, which is locked
	if clustered && x.blocking {
		return true
	}
	ok, weight := true, uint64(0)
	for i := range n.keys {
		cmd, args := n.request(&n.keys[i])
		if !x.blocking && cmd.Costly != nil && cmd.Costly(args) {
			return false
		}
		// MOVE carries a value's links to another database, where a later queued command may follow
		// them.
		if cmd.Flags&command.FollowsLinks == 0 && cmd.TargetDB == nil {
			continue
		}
		k := n.keys[i].in(x.store)
		if !x.blocking && !x.txn.Ready(k) {
			x.missing = max(x.missing, recordRead)
			return false
		}
		rec, _ := x.txn.Large(k)
		x.linked = types.AppendLinks(x.linked[:0], &rec)
		if cmd.Implied != nil {
			x.linked = cmd.Implied(x.linked, x.node, k.Name)
		}
		long := !x.blocking && len(x.linked) > 0 && cmd.Flags&command.Write != 0 && cmd.TakesLong(args, rec)
		for _, name := range x.linked {
			if k.Slot, k.Name = keys.Slot(name), name; clustered && k.Slot != n.keys[i].slot {
				continue
			}
			n.slots = append(n.slots, k.Slot)
			if ok = ok && x.txn.TryLock(k.Slot, write); !ok || x.blocking {
				continue
			}
			if ok = x.txn.Ready(k); ok {
				linked, _ := x.txn.Large(k)
				weight += cmd.LinkWeight(&rec, &linked, long)
				ok = weight <= command.MaxWeight
			}
		}
		clear(x.linked)
	}
	x.slots = n.slots
	if n.inScript {
		x.scriptWeight += int(weight) // limits the script's further commands; see isCheap
	}
	return ok
}

// importsLinks reports whether a queued command may create links that cannot be read before the
// transaction starts: from its arguments, or in a script.
func importsLinks(q command.Queued) bool {
	return q.Cmd.Flags&command.RunsCommands != 0 || q.Cmd.ImportsLinks != nil && q.Cmd.ImportsLinks(q.Args)
}
