package proxy

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
)

// A script can write and then return any error, including one that looks like a rejection. A node
// marks such an error with remote.ScriptErrorCode.

// attemptScript is like attempt, but does not take a script's own error for a rejection.
func (s *session) attemptScript(o *op) error {
	o.link.load(o.script)
	err := s.attempt(o)
	if failure, ok := errors.AsType[retryError](err); !ok || failure.cause != nil || !o.failedInScript() {
		return err
	}
	o.reply = errorReply(o.rejection)
	o.finishScript()
	return nil
}

// failedInScript reports whether o.rejection came from a script rather than from the node.
func (o *op) failedInScript() bool { return errorCode(o.rejection) == remote.ScriptErrorCode }

// wasDenied reports whether the reply to a script shows that the node has not compiled it. The
// denial of a command in the script names the script.
func (o *op) wasDenied() bool {
	var text string
	if o.state != done {
		text, _ = o.link.peekError()
	} else if o.reply.isError() {
		text = string(o.reply.text())
	}
	code := errorCode(text)
	return (code == "NOPERM" || code == "CROSSSLOT") && !strings.Contains(text, " script: ")
}

// finishScript treats an apparent rejection as the script's result.
func (o *op) finishScript() {
	o.reply = errorReply(withoutRedirection(strings.TrimPrefix(string(o.reply.text()), remote.ScriptErrorCode+" ")))
	o.state = done
	o.accept()
}

// withoutRedirection changes the code of a script's error if libraries would follow it.
func withoutRedirection(text string) string {
	if code := errorCode(text); code == "MOVED" || code == "ASK" {
		return "ERR " + text
	}
	return text
}

// prepareScript sets o.script. It also keeps scripts that may publish from running concurrently in
// different slots, which could reorder their messages. That includes functions and unknown scripts.
func (s *session) prepareScript(r *route, o *op) error {
	known, isNew := s.scripts.observe(r, o.args)
	o.defines, o.script = known, s.scripts.neededBy(r, o.args)
	// A round's scripts are loaded before it is sent, so an earlier EVALSHA would find this one.
	if isNew && s.roundReferences(known) {
		if err := s.runRound(); err != nil {
			return err
		}
	}
	if known = cmp.Or(known, o.script); known != nil && !known.publishes || s.publisherSlot == o.slot {
		return nil
	}
	s.publisherSlot = o.slot
	return s.runRound()
}

// roundReferences reports whether a waiting request names a script by its SHA-1.
func (s *session) roundReferences(sc *script) bool {
	return s.round != nil && slices.ContainsFunc(s.round.ops, func(o op) bool {
		return o.effect&runsScript != 0 && o.script == nil && s.scripts.find(o.args[1]) == sc
	})
}
