package load

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// A server without replaceCommand may deny the user RENAME or the names of staging keys. The loader
// then uses a transaction (replace_transaction.go). If it cannot, no atomic replacement is
// possible, so it says so, and rebuilds the key in place.

func hasAnyPrefix(s string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s, p) })
}

// isDenial reports whether an error reply means that a command is forbidden or disabled.
func isDenial(reply string) bool { return hasAnyPrefix(reply, "NOPERM", "ERR unknown command") }

// probeStaging checks the permissions for a staging key, which does not exist yet. They can differ
// between keys. In a cluster, RENAME of one key to itself also works while the slot is migrating.
func (l *Loader) probeStaging(r *replacement) {
	if r.started || r.inPlace {
		return
	}
	for _, args := range [][]string{{"RENAME", r.staged, r.staged}, {"PERSIST", r.staged}, {"PEXPIRE", r.staged, "1"}} {
		l.probe(r, args, func(why string) { r.inPlace = r.inPlace || isDenial(why) })
	}
}

// tryInPlace sends the first write before the key is deleted, so that a target that is full or
// denies the write keeps the old value. Other errors can be caused by that value.
func (l *Loader) tryInPlace(r *replacement) {
	if r.started || !r.inPlace || r.held != nil {
		return
	}
	l.report("note: the target denies staging keys, so keys are rebuilt in place, and a failed load can leave one incomplete; " +
		"to prevent that, allow RENAME, PERSIST and PEXPIRE on *:cairn-staging:*")
	if r.deletion == nil {
		return
	}
	r.overwritten = true
	l.probe(r, r.part[0], func(why string) {
		if isDenial(why) || hasAnyPrefix(why, "OOM", "MISCONF", "NOREPLICAS") {
			r.rejection, r.overwritten = why, false
		}
	})
}

func (l *Loader) fillInPlace(r *replacement, first bool) {
	if r.overwritten = true; first && r.deletion != nil {
		l.step(r, r.deletion...)
	}
	for _, args := range r.part {
		l.step(r, args...)
	}
}

// probe sends a command that may fail, and passes its error reply, or "", to replied.
func (l *Loader) probe(r *replacement, args []string, replied func(why string)) {
	// An error has canceled l, so the next wait returns it.
	_ = l.enqueue(sentCommand{args: args, db: r.db, slot: r.slot, replied: func(v wire.Value, _ string) { replied(errorIn(v)) }})
}
