package load

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/cairndb/cairn/server/wire"
)

// A key is replaced whole or not at all. A source encloses the commands that delete and rebuild a
// key in records (replaceKey). The applier groups those commands into parts, and sends each part as
// one replaceCommand. The node applies a part atomically, and keeps the value in a staging key
// until the last part. For servers without that command, see replace_rename.go.

const (
	beginRecord  = "CAIRN.BEGIN" // with the key
	commitRecord = "CAIRN.COMMIT"
	abortRecord  = "CAIRN.ABORT" // the value could not be read completely

	replaceCommand = "CAIRN.REPLACE"
	replaceHeader  = 4 // its name, the key and two IDs
)

// replaceKey calls build, which yields commands that replace a key, and makes them atomic. The
// command that sets the key's expiry must be the last.
func replaceKey(key string, yield func([]string) error, build func() error) error {
	if err := yield([]string{beginRecord, key}); err != nil {
		return err
	}
	if err := build(); err != nil {
		return cmp.Or(err, yield([]string{abortRecord}))
	}
	return yield([]string{commitRecord})
}

// isBoundary reports whether a record starts or ends a replacement.
func isBoundary(args []string) bool {
	return len(args) == 2 && args[0] == beginRecord || len(args) == 1 && (args[0] == commitRecord || args[0] == abortRecord)
}

// rebuildsKey reports whether a transaction only deletes a key and fills it again.
func rebuildsKey(queue [][]string) bool {
	if len(queue) < 2 || len(queue[0]) != 2 || !hasOption([]string{"DEL", "UNLINK"}, queue[0][0]) {
		return false
	}
	for i, args := range queue[1:] {
		allowed := []string{"HSET", "HMSET", "RPUSH", "LPUSH", "SADD", "ZADD", "GEOADD", "JSON.SET"}
		if i > 0 && i == len(queue)-2 {
			allowed = append(allowed, "EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT")
		}
		if len(args) < 3 || args[1] != queue[0][1] || !hasOption(allowed, args[0]) {
			return false
		}
	}
	return true
}

// replacement is a value on its way to the target.
type replacement struct {
	valueParts
	name     string // of the key on the source
	db, slot int
	firstID  int64 // the oldest ID that its staging key can have

	// rejection is the first error reply. A lane sets it, so it may be used only while no part is
	// in flight.
	rejection string
	failed    bool // the failure has been reported, and further commands are dropped

	renameState
}

// boundary handles a record for which isBoundary is true.
func (a *applier) boundary(args []string) error {
	r := a.value
	a.value = nil
	if args[0] == beginRecord {
		a.value = &replacement{name: args[1], key: a.l.Scope.Key(args[1]), db: a.db, slot: -1}
		if a.l.topology.Cluster {
			a.value.slot = slotOf(a.value.key)
		}
	}
	switch {
	case r == nil || r.commands == 0 || r.failed:
		return nil
	case args[0] != commitRecord:
		a.l.discard(r)
		return nil
	case r.soleCommand() != nil:
		return a.l.send(r.db, r.slot, r.soleCommand())
	}
	return a.l.sendPart(r, true)
}

// extend adds a command to a replacement.
func (l *Loader) extend(r *replacement, args []string) error {
	if r.failed {
		return nil
	}
	if l.exceedsBulkLen(args) {
		l.tooLong(args)
		l.discard(r)
		return nil
	}
	if l.imports != nil {
		l.imports.expiries.observe(args)
	}
	return r.add(args, func() error { return l.sendPart(r, false) })
}

// sendPart sends the buffered commands. Only one part of a value is in flight at a time, so that a
// redirection cannot reorder them. The next part is read meanwhile.
func (l *Loader) sendPart(r *replacement, last bool) error {
	from := r.id
	if from != 0 {
		if err := l.awaitPart(r); err != nil || r.failed {
			return err
		}
	}
	if !l.ReplacesKeys() {
		return l.stageForRename(r, last)
	}
	to := int64(0)
	if !last {
		to = cmp.Or(from, newStagingID()) + 1
		r.firstID = cmp.Or(r.firstID, to)
	}
	whole := from == 0 && last
	err := l.enqueue(sentCommand{args: r.request(to), db: r.db, slot: r.slot, replied: func(v wire.Value, _ string) {
		switch r.rejection = errorIn(v); {
		case r.rejection == "" && last:
			l.loaded.Add(int64(r.commands))
		case whole:
			l.reportRejection(r)
		}
	}})
	switch {
	case whole:
		return err
	case err != nil || last:
		return cmp.Or(l.awaitPart(r), err)
	}
	return l.flush()
}

// newStagingID returns a random ID that leaves space for the IDs of the later parts.
func newStagingID() int64 { return 1 + rand.Int64N(1<<62) }

// awaitPart waits for the part in flight, and discards the value if that part has failed.
func (l *Loader) awaitPart(r *replacement) error {
	err := l.awaitReplies()
	if err == nil && r.rejection != "" {
		l.reportRejection(r)
	}
	if err != nil || r.rejection != "" {
		l.discard(r)
	}
	return err
}

func (l *Loader) reportRejection(r *replacement) {
	l.failed.Add(1)
	l.note(describeRejection(r.key, r.rejection))
}

func describeRejection(key, why string) string {
	return fmt.Sprintf("failed to replace a key: %s (%s)", why, quoted(key))
}

// ReplacesKeys reports whether all primaries support replaceCommand, and therefore also the chunks
// of rdb.File.Chunks.
func (l *Loader) ReplacesKeys() bool {
	l.probeReplace.Do(func() { l.replaces = l.allPrimaries(supportsReplace) })
	return l.replaces
}

// allPrimaries reports whether every primary can be reached and passes a test.
func (l *Loader) allPrimaries(test func(*wire.Conn) (bool, error)) bool {
	return !slices.ContainsFunc(l.Primaries(), func(addr string) bool {
		passed := false
		err := withConn(l.ctx, l.endpoint, addr, func(conn *wire.Conn) (err error) {
			passed, err = test(conn)
			return err
		})
		return err != nil || !passed
	})
}

// supportsReplace works even if the user may not run COMMAND: a node checks the number of arguments
// before the permissions.
func supportsReplace(conn *wire.Conn) (bool, error) {
	v, err := conn.Do("COMMAND", "INFO", replaceCommand)
	if !isDenial(errorIn(v)) {
		return len(v.Elems) == 1 && !v.Elems[0].Null, err
	}
	v, err = conn.Do(replaceCommand)
	return wire.IsReply(v.Err(), "ERR wrong number of arguments"), err
}
