package load

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// A cluster rejects commands whose keys are in several slots, which a standalone source executes.

// argsPerKey maps each command that treats its keys independently to its arguments per key.
var argsPerKey = map[string]int{"DEL": 1, "UNLINK": 1, "TOUCH": 1, "MSET": 2, "JSON.MSET": 3, "TS.MADD": 3}

// executeCrossSlot executes a command whose keys are in several slots. It copies the keys into the
// slot of the first one, executes the command on the copies, and then copies them back.
func (a *applier) executeCrossSlot(args []string, idx []int) error {
	if db, ok := targetDB(args); ok { // only COPY has both a destination database and two keys
		return a.copyCrossSlot(args, db)
	}
	if strings.EqualFold(args[0], "TS.CREATERULE") { // the rule would name the temporary copy
		a.l.fail(args, "the source and the destination of a rule must share a hash slot in a cluster")
		return nil
	}
	if n := argsPerKey[strings.ToUpper(args[0])]; n > 0 {
		name := args[0]
		if n == 2 {
			name = "SET"
		}
		for i := 1; i+n <= len(args); i += n {
			if err := a.l.send(a.db, slotOf(args[i]), append([]string{name}, args[i:i+n]...)); err != nil {
				return err
			}
		}
		return nil
	}
	home := slotOf(args[idx[0]])
	rewritten := slices.Clone(args)
	copies := map[string]string{}
	for _, i := range idx {
		key := args[i]
		if slotOf(key) == home {
			continue
		}
		if copies[key] == "" {
			copies[key] = fmt.Sprintf("{%s}cairn-load:%d", slotTags()[home], len(copies))
			if err := a.copyKey(key, a.db, copies[key]); err != nil {
				return err
			}
		}
		rewritten[i] = copies[key]
	}
	v, err := a.l.call(a.db, home, rewritten...)
	if err != nil {
		return err
	}
	a.l.count(args, v)
	for key, name := range copies {
		if err := a.copyKey(name, a.db, key); err != nil {
			return fmt.Errorf("%w; the value of %s after %s remains in %s", err, quoted(key), args[0], quoted(name))
		}
		if _, err := a.must(a.db, "UNLINK", name); err != nil {
			return err
		}
	}
	return nil
}

// targetDB returns the destination database of a MOVE, or of a COPY that specifies one.
func targetDB(args []string) (db int, ok bool) {
	request := make([][]byte, len(args))
	for i, a := range args {
		request[i] = []byte(a)
	}
	cmd, _ := commands.Lookup(request[:1])
	if cmd == nil || cmd.TargetDB == nil || len(args) < 3 {
		return 0, false
	}
	return cmd.TargetDB(request)
}

// copyCrossSlot executes a COPY into another slot and database.
func (a *applier) copyCrossSlot(args []string, db int) error {
	var missing *missingDatabase
	if err := a.l.checkDatabase(a.l.ctx, db); errors.As(err, &missing) {
		a.l.fail(args, err.Error())
		return nil
	} else if err != nil {
		return err
	}
	exists, err := a.must(a.db, "EXISTS", args[1])
	if err != nil {
		return err
	}
	destExists, err := a.must(db, "EXISTS", args[2])
	if err == nil && exists.Int() == 1 && (destExists.Int() == 0 || hasOption(args[3:], "REPLACE")) {
		err = a.copyKey(args[1], db, args[2])
	}
	a.l.loaded.Add(1)
	return err
}

// must executes a command whose first argument is its key, and treats an error reply as an error.
func (a *applier) must(db int, args ...string) (wire.Value, error) {
	v, err := a.l.call(db, slotOf(args[1]), args...)
	if err == nil && v.IsError() {
		err = fmt.Errorf("%s %s: %w", args[0], quoted(args[1]), v.Err())
	}
	return v, err
}

// copyKey replaces the key to in a database with the key from, or deletes it if from is absent.
func (a *applier) copyKey(from string, db int, to string) error {
	payload, err := a.must(a.db, "DUMP", from)
	if err != nil {
		return err
	}
	if payload.Null {
		_, err = a.must(db, "UNLINK", to)
		return err
	}
	at, err := a.must(a.db, "PEXPIRETIME", from)
	if err != nil {
		return err
	}
	if at.Int() == -2 { // without import mode, the key can expire in between
		_, err = a.must(db, "UNLINK", to)
		return err
	}
	_, err = a.must(db, restoreCommand(to, payload.Text, max(at.Int(), 0))...)
	return err
}

// slotTags returns a hash tag for each slot.
var slotTags = sync.OnceValue(func() []string {
	tags := make([]string, keys.Slots)
	for n, missing := 0, len(tags); missing > 0; n++ {
		if tag := strconv.Itoa(n); tags[slotOf(tag)] == "" {
			tags[slotOf(tag)] = tag
			missing--
		}
	}
	return tags
})
