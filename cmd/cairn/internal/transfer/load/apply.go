package load

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/wire"
)

// Records that are instructions to the loader, not commands.
const (
	// awaitRecord waits for the replies to all earlier commands. Values are sent in batches and
	// resent one by one if a node rejects a batch, so later commands must not overtake them. An
	// optional argument is the Dialect of the later commands.
	awaitRecord = "CAIRN.AWAIT"
	// checkSizeRecord, with a key and a length in bytes, announces a string that follows in parts.
	// If the record's result is errValueSkipped, the parts are not sent.
	checkSizeRecord = "CAIRN.CHECKSIZE"
	// refetchRecord, with a key, stands for a value that must be requested from the running source.
	refetchRecord = "CAIRN.REFETCH"
)

// errValueSkipped reports that the target cannot store a value. It has been counted as a failure,
// unless the key is not selected.
var errValueSkipped = errors.New("the value was skipped")

// ignoreErr returns err, or nil if err is expected.
func ignoreErr(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}

// applier translates the commands of a source, in order, into commands for the target.
type applier struct {
	l *Loader
	// live is set for a running source. Its stream has commands that change no data, and a database
	// that the target lacks is fatal.
	live bool
	// shard is the part of a source cluster that the commands come from, or nil.
	shard *wire.Shard
	// refetcher is set for a running source.
	refetcher *refetcher
	// rereader is set for a running source.
	rereader *rereader

	replay
	value   *replacement // the key that is being replaced, or nil
	db      int
	missing error // why the target cannot select db

	observer      Observer
	namesInValues int // the reports of reportNamesInValues

	// These fields describe what the target had before the load, which a flush must spare.
	ownLibraries     []string
	listedLibraries  bool // ownLibraries is set, for a file
	librariesUnknown bool // the target denies their list
	ownIndexes       []indexdef.Definition
	sparedLibraries  bool // a flush in a file has spared ownLibraries, so later loads replace them
}

// nonDataCommands are the commands of a replication stream that change no data.
var nonDataCommands = []string{"PING", "PUBLISH", "SPUBLISH", "REPLCONF"}

// apply handles one record.
func (a *applier) apply(args []string) error {
	switch args[0] {
	case awaitRecord:
		if err := a.endPart(args); err != nil {
			return err
		}
		return a.l.awaitAll()
	case checkSizeRecord:
		if len(args) == 3 {
			return a.checkSize(args)
		}
	}
	switch {
	case isBoundary(args):
		return a.boundary(args)
	case !a.live && a.endsReplacement(args):
		return replaceKey(a.queue[0][1], a.boundary, func() error { return a.unwrap(args, a.execute) })
	}
	return a.unwrap(args, a.execute)
}

// end is called after the last record, with the error that ended the source.
func (a *applier) end(err error) {
	if a.value != nil { // only a file of commands can leave a replacement open
		a.l.leftOut("an incomplete value", a.value.name)
		a.l.discard(a.value)
	}
	if a.multi {
		if err == nil {
			a.l.failed.Add(1)
		}
		a.l.note(fmt.Sprintf("left out: a transaction of %d commands that is cut off before its EXEC", len(a.queue)))
	}
}

// execute handles the commands that concern more than their keys, and passes on the others.
func (a *applier) execute(name string, args []string) error {
	if slots := flushedSlots(name, args); slots != nil {
		if a.shard != nil && name == "TRIMSLOTS" {
			return errSlotsMoved
		}
		return a.l.wipe(slots, allDatabases)
	}
	switch {
	case name == "SELECT" && len(args) == 2:
		return a.selectDatabase(args[1])
	case a.live && slices.Contains(nonDataCommands, name):
		return nil
	case isSyncSlots(name, args):
		return nil
	case name == "FUNCTION" || name == "SCRIPT":
		return a.broadcast(args)
	case name == "FLUSHALL":
		return a.flush(allDatabases, args)
	case name == "FLUSHDB" && a.missing != nil:
		return nil
	case name == "FLUSHDB":
		return a.flush(a.db, args)
	}
	return a.write(name, args)
}

// selectDatabase sets the database of the commands that follow. A missing database matters only if
// one of those commands writes.
func (a *applier) selectDatabase(index string) error {
	db, err := parseDatabase(index)
	if err != nil {
		return err
	}
	a.db, a.missing = db, a.l.checkDatabase(a.l.ctx, db)
	if !errors.As(a.missing, new(*missingDatabase)) {
		return a.missing
	}
	return nil
}

// skip handles a write to a database that the target lacks. A file is still loaded into the other
// databases of a cluster, which usually has only one.
func (a *applier) skip() error {
	if a.live || !a.l.topology.Cluster {
		return a.missing
	}
	a.l.failed.Add(1)
	a.l.note(a.missing.Error() + "; the commands for this database are left out")
	return nil
}

// checkSize handles a checkSizeRecord.
func (a *applier) checkSize(args []string) error {
	size, err := strconv.Atoi(args[2])
	switch {
	case err != nil:
		return err
	case !a.l.Scope.Selects(args[1]):
		return errValueSkipped
	case a.missing != nil:
		return cmp.Or(a.skip(), errValueSkipped)
	case size > a.l.maxBulkLen:
		a.l.tooLong([]string{"SET", args[1]})
		return errValueSkipped
	}
	return nil
}

// broadcast sends a command to every primary.
func (a *applier) broadcast(args []string) error {
	if a.l.isConfined() {
		return a.l.addLibraries(args)
	}
	if strings.EqualFold(args[0], "FUNCTION") {
		var err error
		if args, err = a.confineFunction(args); err != nil || args == nil {
			return err
		}
	}
	if a.shard != nil || a.sparedLibraries {
		args = idempotentFunction(args)
	}
	switch err := a.l.callAll(0, args...); {
	// The same command from another source primary has already deleted the library.
	case a.shard != nil && wire.IsReply(err, "ERR Library not found"):
	case wire.IsReply(err, ""):
		a.l.fail(args, errors.Unwrap(err).Error())
	default:
		return err
	}
	return nil
}

// flush empties a database, or all of them. A primary of a source cluster flushes only its slots.
func (a *applier) flush(db int, args []string) error {
	a.observe(args)
	switch {
	case a.shard != nil || a.l.isConfined():
		return a.l.wipe(a.shard, db)
	case len(a.ownIndexes) > 0:
		return a.l.flushExcept(db, a.ownIndexes)
	case a.l.topology.Cluster:
		return a.l.callAll(max(db, 0), args...)
	}
	return a.l.send(max(db, 0), -1, args)
}

// write sends a command for the selected database, in a form that the target accepts.
func (a *applier) write(name string, args []string) error {
	if args = a.selectKeys(name, args); args == nil {
		return nil
	}
	if a.missing != nil {
		return a.skip()
	}
	if change, repeated := indexChange(name, args, a.live || a.logged); change != nil {
		if !a.l.Scope.IsZero() {
			a.l.fail(change, errScopeSearch.Error())
			return nil
		}
		return a.l.changeIndex(a.db, change, repeated)
	}
	if a.shard != nil && len(args) > 1 && firstKeyOnly(name) && !a.shard.Has(slotOf(args[1])) {
		return errSlotsMoved
	}
	if args = a.rereader.filter(a.db, name, args); args == nil {
		return nil
	}
	if a.refetcher != nil && a.value == nil {
		if names := a.refetcher.affected(name, args); names != nil {
			return a.refetch(args, names)
		}
		if name == "SWAPDB" && len(a.refetcher.ahead) > 0 {
			a.l.fail(args, "documents that were read with JSON.GET may be from the wrong database")
		}
	}
	return a.translate(name, args)
}

// translate is the part of write that follows its checks.
func (a *applier) translate(name string, args []string) error {
	if DependsOnDialect(name) {
		if err := a.l.useDialect(a.dialect); err != nil {
			return err
		}
	}
	args, idmpRecord := a.normalize(name, withTextJSON(name, args), a.live)
	switch {
	case args == nil:
		return nil
	case idmpRecord != nil:
		if err := a.route(args); err != nil {
			return err
		}
		return a.route(idmpRecord)
	case name == loadValue && len(args) == 3 && a.needsConversion(args[2]):
		payload, expireAt := rdb.PayloadOf(args[2])
		return a.convert(args, payload, expireAt)
	case (name == "RESTORE" || name == "RESTORE-ASKING") && len(args) >= 4:
		if a.needsConversion(args[3]) {
			return a.convert(args, args[3], restoreExpiry(args))
		}
	}
	return a.route(args)
}

// needsConversion reports whether the target does not read a payload's version, or the payload
// names keys that the scope applies to.
func (a *applier) needsConversion(payload string) bool {
	return !a.l.acceptsPayload(payload) || a.namesKeys(payload)
}

// convert stores a payload for which needsConversion is true.
func (a *applier) convert(args []string, payload string, expireAt int64) error {
	build := func() (sendErr error) {
		send := func(args []string) error {
			sendErr = a.route(args)
			return sendErr
		}
		var err error
		if a.namesKeys(payload) {
			err = seriesCommands(args[1], payload, expireAt, send)
		} else {
			err = rdb.Convert(args[1], payload, expireAt, a.l.rdbVersion, send)
		}
		if err != nil && sendErr == nil {
			a.l.fail(args, err.Error())
			a.l.discard(a.value)
		}
		return sendErr
	}
	if a.value != nil {
		return build()
	}
	return replaceKey(args[1], a.boundary, build)
}

// route sends a command to the owner of its keys.
func (a *applier) route(original []string) error {
	args, err := a.l.confine(original)
	if err != nil {
		if a.l.fail(original, err.Error()); a.value != nil {
			a.l.discard(a.value)
		}
		return nil
	}
	a.reportNamesInValues(original)
	if a.observe(args); a.value != nil {
		return a.l.extend(a.value, args)
	}
	if (a.live || a.l.Input.IsLog()) && a.observer.RejectsLikeSource(a.db, args) {
		return a.l.sendRejectable(a.db, args)
	}
	if !a.l.topology.Cluster {
		return a.l.send(a.db, -1, args)
	}
	if firstKeyOnly(args[0]) && len(args) > 1 {
		return a.l.send(a.db, slotOf(args[1]), args)
	}
	idx := keysOf(args)
	if len(idx) == 0 {
		return a.l.send(a.db, -1, args)
	}
	slot := slotOf(args[idx[0]])
	if !slices.ContainsFunc(idx, func(i int) bool { return slotOf(args[i]) != slot }) {
		return a.l.send(a.db, slot, args)
	}
	return a.executeCrossSlot(args, idx)
}
