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
var argsPerKey = map[string]int{"DEL": 1, "UNLINK": 1, "TOUCH": 1, "MSET": 2, "TS.MADD": 3}

// executeCrossSlot executes a command whose keys are in several slots. It copies the keys into the
// slot of the first one, executes the command on the copies, and then copies them back.
func (a *applier) executeCrossSlot(args []string, idx []int) error {
	if db, ok := targetDB(args); ok { // only COPY has both a destination database and two keys
		return a.copyCrossSlot(args, db)
	}
	if strings.EqualFold(args[0], "TS.CREATERULE") { // the rule would name the temporary copy
		a.l.fail(args, splitRuleReason)
		return nil
	}
	if strings.EqualFold(args[0], "JSON.MSET") {
		for _, part := range SplitJSONMSet(args) {
			if err := a.l.send(a.db, slotOf(part[1]), part); err != nil {
				return err
			}
		}
		return nil
	}
	if hasOption([]string{"RENAME", "RENAMENX"}, args[0]) {
		if err := a.checkRenamedRules(args[1], args[2]); err != nil {
			return err
		}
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
	return a.executeOnCopies(args, idx)
}

// executeOnCopies is the general case of executeCrossSlot. After a failure, it keeps only the
// copies that may hold a result, and names them.
func (a *applier) executeOnCopies(args []string, idx []int) error {
	home := slotOf(args[idx[0]])
	rewritten := slices.Clone(args)
	copies := map[string]string{}
	for _, i := range idx {
		key := args[i]
		if slotOf(key) == home {
			continue
		}
		if copies[key] == "" {
			copies[key] = string(keys.StagingName(fmt.Appendf(nil, "{%s}cairn-load", slotTags()[home]), uint64(len(copies))))
			if err := a.copyKey(key, a.db, copies[key]); err != nil {
				return errors.Join(err, a.deleteCopies(copies))
			}
		}
		rewritten[i] = copies[key]
	}
	v, err := a.l.call(a.db, home, rewritten...)
	if err != nil {
		return errors.Join(err, describeCopies(copies))
	}
	a.l.count(args, v)
	for key, name := range copies {
		if err := a.copyKey(name, a.db, key); err != nil {
			return errors.Join(err, describeCopies(copies))
		}
	}
	return a.deleteCopies(copies)
}

// deleteCopies deletes the temporary copies, given by key, and names those that remain.
func (a *applier) deleteCopies(copies map[string]string) error {
	for key, name := range copies {
		if _, err := a.must(a.db, "UNLINK", name); err != nil {
			return errors.Join(err, describeCopies(copies))
		}
		delete(copies, key)
	}
	return nil
}

func describeCopies(copies map[string]string) (err error) {
	for key, name := range copies {
		err = errors.Join(err, fmt.Errorf("the value of %s, if it has one, remains in %s", quoted(key), quoted(name)))
	}
	return err
}

// targetDB returns the destination database of a MOVE, or of a COPY that specifies one.
func targetDB(args []string) (db int, ok bool) {
	request := make([][]byte, len(args))
	for i, a := range args {
		request[i] = []byte(a)
	}
	cmd, _ := CommandTable().Lookup(request[:1])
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
