package load

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/wire"
)

// A flush in a file deleted the keys of the server that wrote it. The target can have other keys,
// such as those of another shard's file, so the flush is not executed. Instead, a first reading
// finds the flushes, and the load omits the writes that they undo. The keys that the file writes
// after a flush start out absent, so those of the target that have the same names are replaced.
//
// Some commands cannot be emulated like that: a flush in a pipe, which is read only once, a FLUSHDB
// after keys have moved between databases, a flush in a file with scripts, whose keys are unknown,
// and SWAPDB. They run as written if the target had no keys or indexes in their databases.

// flushScope is what a flush deletes: a database, a slot, or with neither everything.
type flushScope struct{ db, slot int }

var everything = flushScope{allDatabases, -1}

// flushPlan is the result of the first reading.
type flushPlan struct {
	last      map[flushScope]int // the number of the last flush that is omitted; the first is 1
	executed  map[int]string     // by database, the name of a command that runs as written
	discarded map[int]bool       // the numbers of the flushes whose transactions are discarded
	crossed   bool               // keys have moved between databases since the last FLUSHALL
	scripted  bool               // the file runs scripts that can write
}

// logCursor follows the position in a sequence of records.
type logCursor struct {
	db, dbBeforeMulti int
	flushes           int // so far, including those in transactions that are not executed
	multi             bool
}

// advance returns the name of a record in upper case, and its scopes if it is a flush.
func (c *logCursor) advance(args []string) (name string, scopes []flushScope) {
	switch name = strings.ToUpper(args[0]); {
	case name == "SELECT" && len(args) == 2:
		c.db, _ = strconv.Atoi(args[1]) // the load ends at an invalid index
	case name == "MULTI" && !c.multi:
		c.multi, c.dbBeforeMulti = true, c.db
	case name == "DISCARD" && c.multi:
		c.multi, c.db = false, c.dbBeforeMulti
	case name == "EXEC":
		c.multi = false
	case name == "FLUSHALL":
		scopes = []flushScope{everything}
	case name == "FLUSHDB":
		scopes = []flushScope{{c.db, -1}}
	default:
		if slots := flushedSlots(name, args); slots != nil {
			for _, r := range slots.Ranges {
				for slot := max(r[0], 0); slot <= min(r[1], keys.Slots-1); slot++ {
					scopes = append(scopes, flushScope{allDatabases, slot})
				}
			}
		}
	}
	if scopes != nil {
		c.flushes++
	}
	return name, scopes
}

// swappedDatabases returns the arguments of a valid SWAPDB, or nil.
func swappedDatabases(name string, args []string) []int {
	if name != "SWAPDB" || len(args) != 3 {
		return nil
	}
	a, errA := strconv.Atoi(args[1])
	b, errB := strconv.Atoi(args[2])
	if errA != nil || errB != nil {
		return nil
	}
	return []int{a, b}
}

// planFlushes reads records. The load ends at the same error, so the plan is valid up to there.
func planFlushes(records Records) (*flushPlan, error) {
	p := &flushPlan{last: map[flushScope]int{}, executed: map[int]string{}, discarded: map[int]bool{}}
	var c logCursor
	var queued []func(executed bool) // the effects of an open transaction
	err := records(func(args []string) error {
		name, scopes := c.advance(args)
		if number := c.flushes; scopes != nil {
			queued = append(queued, func(executed bool) { p.addFlush(number, scopes, executed) })
		} else if name == "SWAPDB" || name == "MOVE" || name == "COPY" && len(args) > 4 {
			swapped := swappedDatabases(name, args)
			queued = append(queued, func(executed bool) { p.addCrossing(swapped, executed) })
		}
		p.scripted = p.scripted || name == "EVAL" || name == "EVALSHA" || name == "FCALL"
		if !c.multi {
			for _, effect := range queued {
				effect(name != "DISCARD")
			}
			queued = queued[:0]
		}
		return nil
	})
	return p, err
}

func (p *flushPlan) addFlush(number int, scopes []flushScope, executed bool) {
	if !executed {
		p.discarded[number] = true
		return
	}
	for _, scope := range scopes {
		if scope.db != allDatabases && p.crossed {
			p.executed[scope.db] = "FLUSHDB"
			continue
		}
		if p.last[scope] = number; scope == everything {
			p.crossed = false
			clear(p.executed)
		}
	}
}

func (p *flushPlan) addCrossing(swapped []int, executed bool) {
	if !executed {
		return
	}
	p.crossed = true
	for _, db := range swapped {
		p.executed[db] = "SWAPDB"
	}
}

// executeAll makes the omitted flushes run as written.
func (p *flushPlan) executeAll() {
	for scope := range p.last {
		p.executed[scope.db] = "flush, which cannot be confined in a file with scripts,"
	}
	clear(p.last)
}

// lastFlush returns the number of the last omitted flush that covers a record's data, or 0.
func (p *flushPlan) lastFlush(db int, name string, args []string) int {
	if len(p.last) == 0 {
		return 0
	}
	last := max(p.last[everything], p.last[flushScope{db, -1}])
	if len(args) > 1 && (name == beginRecord || name == checkSizeRecord) {
		return max(last, p.last[flushScope{allDatabases, slotOf(args[1])}])
	}
	if idx := keysOf(args); len(idx) > 0 {
		return max(last, p.last[flushScope{allDatabases, slotOf(args[idx[0]])}])
	}
	if change, _ := indexChange(name, args, false); name == "SWAPDB" || change != nil && !strings.Contains(name, "FT.DICT") {
		return last
	}
	return 0
}

// omits reports whether the flush with a number is left out.
func (p *flushPlan) omits(number int, scopes []flushScope) bool {
	return p.discarded[number] || number <= max(p.last[everything], p.last[scopes[0]])
}

// apply yields the records that no flush undoes. guard is called for each database of a command
// that runs as written.
func (p *flushPlan) apply(records Records, guard func(name string, db int) error, yield func([]string) error) error {
	var c logCursor
	inOmittedValue, defined := false, map[definitionID]bool{}
	return records(func(args []string) error {
		name, scopes := c.advance(args)
		undone := scopes == nil && p.lastFlush(c.db, name, args) > c.flushes
		switch {
		case inOmittedValue, undone && name == beginRecord:
			inOmittedValue = name != commitRecord && name != abortRecord
			return nil
		case undone && name == checkSizeRecord:
			return errValueSkipped
		case undone, scopes != nil && p.omits(c.flushes, scopes):
			return nil
		}
		dbs := swappedDatabases(name, args)
		if scopes != nil {
			dbs = []int{scopes[0].db}
		}
		for _, db := range dbs {
			if err := guard(name, db); err != nil {
				return err
			}
		}
		// The omitted flush would have dropped the target's definition of the same name.
		if form := replacingForms[name]; form != "" && len(args) > 1 && p.lastFlush(c.db, name, args) > 0 {
			if id := (definitionID{c.db, name, args[1]}); !defined[id] {
				defined[id], args = true, append([]string{form}, args[1:]...)
			}
		}
		return yield(args)
	})
}

// replacingForms has the forms of commands that replace a definition of the same name.
var replacingForms = map[string]string{createIndex: indexdef.Create, "FT.ALIASADD": "FT.ALIASUPDATE"}

type definitionID struct {
	db            int
	command, name string
}

// clearNames yields deletions for the keys that records write after an omitted flush, in the
// databases in which the target has keys.
func (p *flushPlan) clearNames(records Records, occupied func(db int) bool, yield func([]string) error) (failed error) {
	var c logCursor
	selected := 0
	send := func(db int, args ...string) {
		if db != selected && failed == nil {
			selected, failed = db, yield([]string{"SELECT", strconv.Itoa(db)})
		}
		if len(args) > 0 && failed == nil {
			failed = yield(args)
		}
	}
	_ = records(func(args []string) error { // the load reports an error in the file
		name, _ := c.advance(args)
		unlink := func(db int, idx ...int) {
			if last := p.lastFlush(db, name, args); last > 0 && last <= c.flushes && occupied(db) {
				for _, i := range idx {
					send(db, "UNLINK", args[i])
				}
			}
		}
		if db, key := destinationOf(name, args); key > 0 {
			unlink(c.db, 1)
			unlink(db, key)
		} else {
			unlink(c.db, writtenKeys(name, args)...)
		}
		return failed
	})
	send(0)
	return failed
}

// destinationOf returns the database and the index of the key that MOVE or COPY … DB creates. key
// is 0 for any other command.
func destinationOf(name string, args []string) (db, key int) {
	at := -1
	if name == "MOVE" && len(args) > 2 {
		at, key = 1, 1
	} else if name == "COPY" {
		at, key = indexOfOption(args, 3, "DB"), 2
	}
	if at < 0 {
		return 0, 0
	}
	db, err := parseDatabase(args[at+1])
	if err != nil {
		return 0, 0
	}
	return db, key
}

// writtenKeys returns the indexes of the keys that a command can create or change.
func writtenKeys(name string, args []string) []int {
	if cmd, _ := CommandTable().Lookup([][]byte{[]byte(name), []byte(args[min(1, len(args)-1)])}); cmd == nil || cmd.Flags&command.Write == 0 {
		return nil
	}
	idx := keysOf(args)
	if name == "BITOP" || strings.HasSuffix(name, "STORE") || strings.HasSuffix(name, "MERGE") {
		return idx[:min(len(idx), 1)]
	}
	return idx
}

// confine returns records that change no keys of the target other than those they name. reopen, if
// not nil, returns another reading of the same input. The first one also finds the commands that
// cannot be replayed, before anything is loaded.
func confine(records Records, reopen func() Records, left *LeftOut) Records {
	return func(yield func([]string) error) error {
		p := new(flushPlan)
		if reopen != nil {
			var err error
			if p, err = planFlushes(reopen()); errors.As(err, new(*loss.Error)) {
				return err
			}
			if left.interrupted != nil && left.interrupted() != nil {
				return left.interrupted()
			}
		}
		if left.Occupied == nil {
			return records(yield)
		}
		if left.Loss.Accepts(loss.Replace) {
			p = new(flushPlan)
		}
		if p.scripted && len(p.last) > 0 && !left.skipsScripts {
			p.executeAll()
		}
		var indexes []indexdef.Definition // listed before the input can create any
		if mayExecute := reopen == nil || len(p.executed) > 0; mayExecute && left.indexes != nil {
			indexes = left.indexes()
		}
		atStart := sync.OnceValue(left.Occupied)
		occupied := func(db int) bool { return atStart()(db) }
		guard := func(name string, db int) error {
			if occupied(db) {
				return left.Loss.Check(loss.Replace, "the input's %s would also affect keys that the target already has", name)
			}
			flushesSlots := name == "CLUSTER" || name == "TRIMSLOTS" // which keeps indexes
			if !flushesSlots && slices.ContainsFunc(indexes, func(d indexdef.Definition) bool { return db == allDatabases || db == d.DB }) {
				return left.Loss.Check(loss.Replace, "the input's %s would also affect search indexes that the target already has", name)
			}
			return nil
		}
		for db, name := range p.executed {
			if err := guard(name, db); err != nil {
				return err
			}
		}
		started := false
		return p.apply(records, guard, func(args []string) error {
			// The first record follows the verification of the file, and precedes all writes.
			if !started && !left.Export {
				if started = true; occupied(allDatabases) && len(p.last) > 0 {
					if err := p.clearNames(reopen(), occupied, yield); err != nil {
						return err
					}
				}
			}
			return yield(args)
		})
	}
}

// describeTarget connects the input, if it is a file, to the target.
func (l *Loader) describeTarget() {
	if l.Input != nil {
		l.Input.Occupied, l.Input.interrupted = l.occupiedDatabases, func() error { return context.Cause(l.ctx) }
		l.Input.skipsScripts, l.Input.scope = l.isConfined(), l.Scope
		l.Input.indexes = func() (all []indexdef.Definition) {
			if !l.isConfined() { // a confined flush deletes only keys
				all, _ = l.listIndexes() // it may be denied
			}
			return all
		}
	}
}

// FollowsOthers declares that an offline load has read other files before this one.
func (in *Input) FollowsOthers() {
	in.Left.Occupied = func() func(int) bool { return func(int) bool { return true } }
}

// occupiedDatabases implements LeftOut.Occupied. A node that denies the check counts as occupied.
func (l *Loader) occupiedDatabases() func(db int) bool {
	var used []int
	for _, addr := range l.Primaries() {
		err := withConn(l.ctx, l.endpoint, addr, func(conn *wire.Conn) error {
			dbs, err := conn.Databases()
			if err != nil || l.Scope.IsZero() {
				used = append(used, dbs...)
				return err
			}
			return scanKeys(conn, l.Scope.Target(), dbs, func(db int, names []string) error {
				if len(names) > 0 && !slices.Contains(used, db) {
					used = append(used, db)
				}
				return nil
			})
		})
		if err != nil {
			return func(int) bool { return true }
		}
	}
	return func(db int) bool { return db == allDatabases && len(used) > 0 || slices.Contains(used, db) }
}
