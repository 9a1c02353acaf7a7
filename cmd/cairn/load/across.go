package load

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/command"
)

// A cluster rejects commands whose keys are in several slots, which a standalone source executes.

// splits are the commands that do with several keys what they do with each, and how many arguments
// belong to a key.
var splits = map[string]int{"DEL": 1, "UNLINK": 1, "TOUCH": 1, "MSET": 2}

// across executes a command over several slots: on copies of the keys in the slot of the first one,
// which then take the place of the keys.
func (a *applier) across(args []string, idx []int) error {
	if db, ok := copiedTo(args); ok {
		return a.copyAcross(args, db)
	}
	if n := splits[strings.ToUpper(args[0])]; n > 0 {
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
	own := slices.Clone(args)
	copies := map[string]string{}
	for _, i := range idx {
		key := args[i]
		if slotOf(key) == home {
			continue
		}
		if copies[key] == "" {
			copies[key] = fmt.Sprintf("{%s}cairn-load:%d", tagFor(home), len(copies))
			if err := a.copyKey(key, a.db, copies[key]); err != nil {
				return err
			}
		}
		own[i] = copies[key]
	}
	v, err := a.l.ask(a.db, home, own...)
	if err != nil {
		return err
	}
	a.l.count(args, v)
	for key, name := range copies {
		if err := a.copyKey(name, a.db, key); err != nil {
			return err
		}
		if _, err := a.l.ask(a.db, home, "UNLINK", name); err != nil {
			return err
		}
	}
	return nil
}

// copiedTo returns the database that a COPY names.
func copiedTo(args []string) (db int, ok bool) {
	request := make([][]byte, len(args))
	for i, a := range args {
		request[i] = []byte(a)
	}
	cmd, _ := command.Lookup(request[:1])
	if cmd == nil || cmd.Name != "copy" {
		return 0, false
	}
	return cmd.Into(request)
}

// copyAcross is a COPY into another slot and database.
func (a *applier) copyAcross(args []string, db int) error {
	var missing *missingDatabase
	if err := a.l.checkDatabase(a.l.ctx, db); errors.As(err, &missing) {
		a.l.fail(args, err.Error())
		return nil
	} else if err != nil {
		return err
	}
	taken, err := a.l.ask(db, slotOf(args[2]), "EXISTS", args[2])
	if err != nil {
		return err
	}
	if taken.Int() == 0 || hasOption(args[3:], "REPLACE") {
		err = a.copyKey(args[1], db, args[2])
	}
	a.l.loaded.Add(1)
	return err
}

// copyKey makes to, in a database, what from is, in another slot.
func (a *applier) copyKey(from string, db int, to string) error {
	payload, err := a.l.ask(a.db, slotOf(from), "DUMP", from)
	if err != nil {
		return err
	}
	if payload.IsError() {
		return fmt.Errorf("DUMP %s: %s", quoted(from), payload.Text)
	}
	if payload.Null {
		_, err = a.l.ask(db, slotOf(to), "UNLINK", to)
		return err
	}
	at, err := a.l.ask(a.db, slotOf(from), "PEXPIRETIME", from)
	if err != nil {
		return err
	}
	args := []string{"RESTORE", to, "0", payload.Text, "REPLACE"}
	if at.Int() > 0 {
		args[2] = at.Text
		args = append(args, "ABSTTL")
	}
	v, err := a.l.ask(db, slotOf(to), args...)
	if err == nil {
		err = v.Err()
	}
	return err
}

// tagFor returns a hash tag of a slot.
func tagFor(slot int) string {
	for n := 0; ; n++ {
		if tag := strconv.Itoa(n); slotOf(tag) == slot {
			return tag
		}
	}
}
