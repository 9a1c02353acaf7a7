package load

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// replay is the part of translating a sequence of commands that does not depend on the target.
type replay struct {
	// logged is set once the input is known to have been written by a server: it has a snapshot,
	// several parts, or a record of an idempotency ID. In such input, one of these signs always
	// precedes a duplicate XADD.
	logged  bool
	dialect Dialect

	multi bool       // a transaction is open
	queue [][]string // its commands
}

// endPart handles an awaitRecord, which follows a snapshot or a file of an append-only directory.
func (r *replay) endPart(record []string) error {
	if r.multi { // the next part would join the transaction
		return errors.New("the file ends in the middle of a transaction, and is not the last one")
	}
	r.logged = true
	if len(record) > 1 {
		r.dialect = Dialect(record[1])
	}
	return nil
}

// unwrap passes a command to execute, with its name in upper case. It buffers the commands of a
// transaction until its EXEC.
func (r *replay) unwrap(args []string, execute func(name string, args []string) error) error {
	switch name := strings.ToUpper(args[0]); {
	case name == "MULTI" && len(args) == 1:
		r.multi = true
	case !r.multi:
		return execute(name, args)
	case name == "EXEC":
		queue := r.queue
		r.multi, r.queue = false, nil
		for _, args := range queue {
			if err := execute(strings.ToUpper(args[0]), args); err != nil {
				return err
			}
		}
	case name == "DISCARD":
		r.multi, r.queue = false, nil
	default:
		r.queue = append(r.queue, args)
	}
	return nil
}

// endsReplacement reports whether a command is the EXEC of a transaction that rebuilds one key.
// The parts of a replacement are not sent as commands of their own, so they have no dialect.
func (r *replay) endsReplacement(args []string) bool {
	return r.multi && strings.EqualFold(args[0], "EXEC") && rebuildsKey(r.queue) && !anyDependsOnDialect(r.queue)
}

// normalize returns a write in a form that clients may send, or nil if it must be skipped. record,
// if not nil, is a command that must follow. live is set for the stream of a running server.
func (r *replay) normalize(name string, args []string, live bool) (command, record []string) {
	switch {
	case name == idmpCommand:
		r.logged = true
	case name == "XADD" && (live || r.logged) && isDuplicate(args):
		return nil, nil // the target may not know the idempotency ID, and would add the entry
	case name == "XADD" || name == "XTRIM":
		args, record = rewriteStream(args)
		r.logged = r.logged || record != nil
	case strings.HasPrefix(name, "TS.") && (live || r.logged):
		args = retentionBeforeLabels(args)
	case name == "EXPIRE" || name == "PEXPIRE":
		args = expireAsDelete(name, args)
	case name == "HEXPIRE" || name == "HPEXPIRE":
		args = expireAsDelete(name, fieldsLast(args, 1))
	case name == "HSETEX":
		args = lastExpiryOnly(fieldsLast(args, fieldWidths[name]))
	case fieldWidths[name] > 0:
		args = fieldsLast(args, fieldWidths[name])
	case (name == "RESTORE" || name == "RESTORE-ASKING") && len(args) >= 4:
		args = append([]string{"RESTORE"}, args[1:]...)
	}
	return args, record
}

// parseDatabase parses the argument of SELECT. An invalid one is fatal, because the commands that
// follow would overwrite keys of another database.
func parseDatabase(index string) (int, error) {
	db, err := strconv.Atoi(index)
	if err != nil || db < 0 {
		return 0, fmt.Errorf("SELECT %s: invalid database index", quoted(index))
	}
	return db, nil
}
