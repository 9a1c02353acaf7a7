package load

import (
	"cmp"
	"context"
	"slices"
)

// DryRun is like Load, but only reads the source, counts its commands, and checks them against the
// target's databases and limits. The target may still reject some of them in a real load.
func (l *Loader) DryRun(source Records, show func(read int64)) (read, failed int64, err error) {
	stopProgress := l.startProgress(show)
	a := &applier{l: l}
	err = source(func(args []string) error { return cmp.Or(a.check(args), context.Cause(l.ctx)) })
	a.end(err)
	err = l.Close(err)
	stopProgress()
	return l.loaded.Load(), l.failed.Load(), err
}

// check is like apply, but sends nothing.
func (a *applier) check(args []string) error {
	switch {
	case args[0] == awaitRecord:
		return a.endPart(args)
	case args[0] == checkSizeRecord && len(args) == 3:
		return a.checkSize(args)
	case isBoundary(args):
		return nil
	}
	a.l.loaded.Add(1)
	return a.unwrap(args, func(name string, args []string) (err error) {
		global := slices.Contains([]string{"FUNCTION", "SCRIPT", "FLUSHALL", "FLUSHDB"}, name)
		switch _, unconfined := inNamespace(a.l.Namespace, args); {
		case name == "SELECT" && len(args) == 2:
			return a.selectDatabase(args[1])
		case a.missing != nil && !global:
			err = a.skip()
		case a.l.exceedsBulkLen(args):
			a.l.tooLong(args)
		case unconfined != nil && !global && flushedSlots(name, args) == nil && !isSyncSlots(name, args):
			a.l.fail(args, unconfined.Error())
		default:
			return nil
		}
		a.l.loaded.Add(-1)
		return err
	})
}
