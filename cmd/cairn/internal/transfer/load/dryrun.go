package load

import (
	"cmp"
	"context"
	"slices"
)

// DryRun is like Load, but only reads the source, counts its commands, and checks them against the
// target's databases and limits, and a rollback file against newer writes. The target may still
// reject some of them in a real load.
func (l *Loader) DryRun(source Records, show func(read int64)) (read, failed int64, err error) {
	stopProgress := l.startProgress(show)
	l.describeTarget()
	a := &dryApplier{l: l}
	l.restore.dryRun = true
	err = source(func(args []string) error { return cmp.Or(a.check(args), context.Cause(l.ctx)) })
	a.end(err)
	err = cmp.Or(l.Close(cmp.Or(l.restore.flush(), err)), l.restore.err())
	stopProgress()
	return l.loaded.Load(), l.failed.Load(), err
}

// dryApplier is an applier that changes nothing.
type dryApplier struct {
	applier
	// While a key is being replaced, these have its name and the number of its commands.
	replacing bool
	key       string
	commands  int64
}

// check is like apply.
func (a *dryApplier) check(args []string) error {
	switch {
	case args[0] == awaitRecord:
		return a.endPart(args)
	case args[0] == checkSizeRecord && len(args) == 3:
		return a.checkSize(args)
	case isBoundary(args):
		return a.checkBoundary(args)
	}
	a.l.loaded.Add(1)
	return a.unwrap(args, func(name string, args []string) (err error) {
		global := slices.Contains([]string{"FUNCTION", "SCRIPT", "FLUSHALL", "FLUSHDB"}, name)
		if args = a.selectKeys(name, args); args == nil {
			a.l.loaded.Add(-1)
			return nil
		}
		switch _, unconfined := a.l.confine(args); {
		case name == "SELECT" && len(args) == 2:
			return a.selectDatabase(args[1])
		case a.missing != nil && !global:
			err = a.skip()
		case a.l.exceedsBulkLen(args):
			a.l.tooLong(args)
		case unconfined != nil && !global && flushedSlots(name, args) == nil && !isSyncSlots(name, args):
			a.l.fail(args, unconfined.Error())
		case a.replacing:
			a.commands++
			return nil
		default:
			return a.checkRollback(args, 1)
		}
		a.l.loaded.Add(-1)
		return err
	})
}

// checkBoundary checks a replacement as a whole, because it changes its key once.
func (a *dryApplier) checkBoundary(args []string) error {
	commands := a.commands
	if a.replacing, a.commands = args[0] == beginRecord, 0; a.replacing {
		a.key = args[1]
	}
	if args[0] != commitRecord || commands == 0 {
		return nil
	}
	return a.checkRollback([]string{"DEL", a.key}, commands)
}

// checkRollback passes a write of a rollback file to the restorer. It stands for some commands.
func (a *dryApplier) checkRollback(args []string, commands int64) error {
	if !a.l.restore.wants(args) {
		return nil
	}
	c := sentCommand{args: args, db: a.db, slot: -1}
	if confined, err := a.l.confine(args); err == nil {
		c.args = confined
	}
	if a.l.topology.Cluster && len(args) > 1 {
		c.slot = slotOf(c.args[1])
	}
	return a.l.restore.hold(c, commands)
}
