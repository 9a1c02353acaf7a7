package proxy

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/resp"
)

// A script can write and then return any error, including one that looks like a rejection. A node
// marks such an error with scriptErrorCode. With an older node, the proxy relies on the reply to a
// probe: the same command with the same keys, but without a script. A probe is routed like the
// request, and needs the same permissions.

const scriptErrorCode = "SCRIPTERROR"

// probe returns a retryError if the op's node currently rejects it.
func (s *session) probe(o *op) error {
	n, _ := resp.ParseInt(o.args[2])
	args := slices.Clone(o.args[:3+min(max(n, 0), int64(len(o.args)-3))])
	args[1] = bytes.Repeat([]byte{' '}, 40) // an empty script, an unknown SHA-1 or an invalid name
	if err := s.attempt(&op{args: args, link: o.link, ask: o.ask}); err != nil {
		return err
	}
	if _, err := o.link.status(); err != nil {
		s.drop(o.link)
		return retryError{cause: err}
	}
	return nil
}

// attemptScript is like attempt. While the slot is unsettled, it probes first, because a rejection
// cannot be confirmed once the node has started to serve the slot.
func (s *session) attemptScript(o *op) error {
	o.link.load(o.script)
	if !o.link.isAttached() && (o.rejection != "" || s.cluster.isUnsettled(o.slot, clock())) {
		if err := s.probe(o); err != nil {
			return err
		}
	}
	err := s.attempt(o)
	if failure, ok := errors.AsType[retryError](err); !ok || failure.cause != nil {
		return err
	}
	if s.confirmRejection(o) {
		if o.link.isAttached() {
			return err
		}
		// The next probe finds the node. An address from a script must never get credentials.
		return retryError{rejection: resp.ErrSlotMoving}
	}
	o.reply = errorReply(o.rejection)
	o.finishScript()
	return nil
}

// confirmRejection reports whether o.rejection came from the node rather than from the script.
func (s *session) confirmRejection(o *op) bool {
	if o.link.isAttached() {
		return errorCode(o.rejection) != scriptErrorCode
	}
	failure, rejected := errors.AsType[retryError](s.probe(o))
	if !rejected || failure.rejection == o.rejection {
		return rejected
	}
	// Since the rejection, the migration may have advanced, or the node may have shut down.
	next, stillRedirected := redirection(failure.rejection, o.link.addr)
	to, redirected := redirection(o.rejection, o.link.addr)
	if !redirected {
		return stillRedirected && o.rejection == resp.ErrTryAgain
	}
	if o.slot >= keys.Slots || strings.Fields(o.rejection)[1] != strconv.Itoa(o.slot) || to.Addr == o.link.addr {
		return false
	}
	if stillRedirected {
		return next.Addr == to.Addr
	}
	return slices.Contains(s.cluster.view.Load().members(), to.Addr) && s.cluster.refresh(s.ctx, to.Addr) == nil &&
		s.cluster.view.Load().owner(o.slot) == to.Addr
}

// finishScript treats an apparent rejection as the script's result.
func (o *op) finishScript() {
	o.reply = errorReply(withoutRedirection(strings.TrimPrefix(string(o.reply.text()), scriptErrorCode+" ")))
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

// prepareScript sets o.script. It also keeps scripts that publish from running concurrently in
// different slots, which could reorder their messages.
func (s *session) prepareScript(r *route, o *op) error {
	known, isNew := s.scripts.observe(r, o.args)
	o.script = s.scripts.neededBy(r, o.args)
	// A round's scripts are loaded before it is sent, so an earlier EVALSHA would find this one.
	if isNew && s.roundReferences(known) {
		if err := s.runRound(); err != nil {
			return err
		}
	}
	if known = cmp.Or(known, o.script); known == nil || !known.publishes || s.publisherSlot == o.slot {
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
