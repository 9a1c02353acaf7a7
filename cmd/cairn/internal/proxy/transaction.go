package proxy

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

const abortPrefix = "EXECABORT Transaction discarded because of: "

func abortedBy(text string) replyError {
	return replyError(abortPrefix + strings.TrimPrefix(text, "ERR "))
}

// transaction buffers the commands after MULTI, so that they can be sent to another node if the
// slot moves.
type transaction struct {
	queue
	slot   int // hubNode until a command needs a primary, and anyNode until one has keys
	effect effect
	// needsOneShard is set if a command would have to run on all shards.
	needsOneShard bool
	spans         bool // its keys are in several slots
	indivisible   bool // it cannot run as one transaction per slot
	selects       bool // it contains SELECT
	failed        bool
	memory        account
}

type queue struct {
	routes   []*route
	requests [][][]byte
}

// watch is the state of WATCH, which exists on only one link.
type watch struct {
	slot int
	link *link
	ask  bool
	lost bool // some key is not being watched on link
}

func (s *session) multi(*route, [][]byte) error {
	if s.transaction != nil {
		return replyError("ERR MULTI calls can not be nested")
	}
	if err := s.requireLogin(); err != nil {
		return err
	}
	s.transaction = &transaction{slot: hubNode, memory: account{usage: &s.usage}}
	if s.watch != nil {
		s.transaction.slot, s.transaction.indivisible = s.watch.slot, true
	}
	s.out.WriteString("+OK\r\n")
	return nil
}

// rejectRequest returns err. Unless that is nil, it makes an open transaction fail.
func (s *session) rejectRequest(err error) error {
	if t := s.transaction; t != nil && err != nil {
		t.failed = true
		t.release()
	}
	return err
}

func (t *transaction) release() {
	t.queue = queue{}
	t.memory.resize(0)
}

func (s *session) enqueue(r *route, args [][]byte) error {
	t := s.transaction
	slot, several := s.slotOf(r, args)
	crosses := several || slot != t.slot && max(slot, t.slot) < keys.Slots
	t.indivisible = t.indivisible || slot >= keys.Slots || several && r.merge == 0
	switch {
	case r.class == special || r.class == subscribes || r.class == everywhere && len(s.cluster.view.Load().Shards) > 1:
		return notAvailable(r.Name, "in a transaction ")
	case (crosses || t.spans) && !s.mayCrossSlots() && !s.maySplit(t):
		return errCrossSlot
	case r.Name == "select":
		if err := s.checkQueuedSelect(args); err != nil {
			return err
		}
	case r.class == setting:
		if err := s.reserveSetting(args); err != nil {
			return err
		}
	}
	if !t.failed {
		if !t.memory.reserve(sizeOf(args) + opBytes) {
			return errMemory
		}
		t.routes, t.requests = append(t.routes, r), append(t.requests, command.CopyArgs(args))
	}
	t.slot, t.spans = min(t.slot, slot), t.spans || crosses
	t.effect |= r.effect & (once | writes)
	t.needsOneShard = t.needsOneShard || r.class == everywhere
	s.out.WriteString("+QUEUED\r\n")
	return nil
}

func (s *session) discardTransaction(*route, [][]byte) error {
	if s.transaction == nil {
		return s.refuse("ERR DISCARD without MULTI")
	}
	s.endTransaction()
	s.out.WriteString("+OK\r\n")
	return nil
}

// endTransaction drops the queue and the watches.
func (s *session) endTransaction() {
	if s.transaction != nil {
		s.transaction.release()
	}
	if s.watch != nil {
		s.unwatchOn(s.watch.link)
	}
	s.transaction, s.watch = nil, nil
}

func (s *session) unwatchOn(l *link) {
	if !l.closed && !l.succeeds(words("UNWATCH")) {
		s.drop(l)
	}
}

func (s *session) exec(*route, [][]byte) error {
	t, w := s.transaction, s.watch
	if t == nil {
		return s.refuse("ERR EXEC without MULTI")
	}
	defer s.endTransaction()
	o := &op{slot: t.slot, effect: t.effect}
	var err error
	switch {
	case t.failed:
		return replyError("EXECABORT Transaction discarded because of previous errors.")
	case t.needsOneShard && len(s.cluster.view.Load().Shards) > 1:
		return abortedBy(resp.ErrCrossSlot)
	case t.spans && s.maySplit(t) && !s.mayCrossSlots():
		return s.execSplit(t)
	case w == nil:
		err = s.retry(o, func() error { return s.attemptTransaction(o, &t.queue) })
	case w.lost || w.link.closed || w.link.halfClosed.Load():
		err = retryError{}
	default:
		o.link, o.ask, w.link.used = w.link, w.ask, clock()
		err = s.attemptTransaction(o, &t.queue)
	}
	if errors.As(err, new(retryError)) { // no other node knows whether the watched keys have changed
		s.reply((*resp.Writer).NullArray)
		return nil
	}
	if t.spans && s.isCrossSlot(o, err) {
		if s.cluster.splitUntil.Store(int64(clock() + refreshInterval)); !s.maySplit(t) {
			if err != nil {
				return abortedBy(string(errCrossSlot))
			}
			return errCrossSlot
		}
		return s.execSplit(t)
	}
	if err != nil {
		return err
	}
	s.watch = nil
	return s.relayResults(o.link, t)
}

// isCrossSlot reports whether a sole shard has rejected a transaction or request for its slots. It
// then consumes the reply.
func (s *session) isCrossSlot(o *op, err error) bool {
	if err != nil {
		return errors.Is(err, abortedBy(resp.ErrCrossSlot))
	}
	if text, _ := o.link.peekError(); errorCode(text) != "CROSSSLOT" {
		return false
	}
	if _, err := o.link.status(); err != nil {
		s.drop(o.link)
	}
	return true
}

// attemptTransaction is like attempt.
func (s *session) attemptTransaction(o *op, q *queue) error {
	l := o.link
	s.loadScripts(l, q)
	if err := s.sendAsking(o); err != nil {
		return err
	}
	l.send(words("MULTI"))
	if err := s.awaitMulti(l); err != nil {
		return err
	}
	if err := s.confirmClient(); err != nil {
		s.drop(l)
		return err
	}
	l.send(append(q.requests, words("EXEC"))...)
	s.unanswered.add(l, nil)
	defer s.unanswered.clear()
	return s.receiveTransaction(o, len(q.requests))
}

func (s *session) loadScripts(l *link, q *queue) {
	for i, r := range q.routes {
		l.load(s.scripts.neededBy(r, q.requests[i]))
		if r.Name == "script|exists" {
			s.scripts.loadAll(l, q.requests[i][2:])
		}
	}
}

// awaitMulti reads the reply to MULTI. The commands must wait for it, because they would run
// individually if the user may not start a transaction.
func (s *session) awaitMulti(l *link) error {
	refusal, err := l.status()
	if err != nil {
		s.drop(l)
		return retryError{cause: err}
	}
	if refusal != "" {
		return abortedBy(refusal)
	}
	return nil
}

// receiveTransaction is like receive, for an EXEC that follows n queued commands.
func (s *session) receiveTransaction(o *op, n int) (err error) {
	l, refusal := o.link, ""
	for i := 0; i < n && err == nil; i++ {
		var text string
		text, err = l.status()
		refusal = cmp.Or(refusal, text)
	}
	if err != nil {
		s.drop(l)
	}
	if refusal == "" {
		text, _ := l.peekError()
		var aborted bool
		if refusal, aborted = strings.CutPrefix(text, abortPrefix); !aborted {
			return s.receive(o)
		}
	}
	if _, err := l.status(); err != nil {
		s.drop(l)
	}
	if s.isRejection(o, refusal) {
		return retryError{rejection: refusal}
	}
	return abortedBy(refusal)
}

// relayResults streams the reply to EXEC, and adopts the settings that the transaction has changed.
func (s *session) relayResults(l *link, t *transaction) error {
	changesSetting := slices.ContainsFunc(t.routes, func(r *route) bool { return r.class == setting })
	if text, _ := l.peekError(); text != "" && changesSetting { // it may have run, as before NOREPLICAS
		s.denied = replyError(text)
	}
	_, n, err := copyLine(s.out, l.in)
	if err != nil || n == 0 {
		return err
	}
	if n != len(t.routes) {
		return errMalformedReply
	}
	var changed []int
	for i, r := range t.routes {
		text, err := l.peekElement()
		if err != nil {
			return err
		}
		if text == "" || r.effect&runsScript != 0 {
			s.scripts.observe(r, t.requests[i])
		}
		if r.class == setting && text == "" {
			changed = append(changed, i)
		}
		if changed := withoutRedirection(text); changed != text {
			s.out.Write(errorReply(changed))
			_, err = l.status()
		} else {
			err = s.copyReply(l.in, r.names)
		}
		if err != nil {
			return err
		}
	}
	for _, i := range changed {
		if err := s.adopt(t.routes[i].Name, t.requests[i], l); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) watchKeys(r *route, args [][]byte) error {
	if s.transaction != nil {
		return replyError("ERR WATCH inside MULTI is not allowed")
	}
	slot, several := s.slotOf(r, args)
	if (several || s.watch != nil && s.watch.slot != slot) && !s.mayCrossSlots() {
		return s.refuse(errCrossSlot)
	}
	o := &op{args: args, slot: slot}
	v, err := s.fetch(o)
	if err != nil {
		return s.deny(err)
	}
	if v.isError() {
		return v.err()
	}
	if s.watch == nil {
		s.watch = &watch{slot: slot, link: o.link, ask: o.ask}
	} else if s.watch.link != o.link {
		s.watch.lost = true
		s.unwatchOn(o.link)
	}
	s.out.Write(v)
	return nil
}

func (s *session) unwatch(_ *route, args [][]byte) error {
	v, err := s.fetchOK(&op{args: args, slot: anyNode})
	if err == nil {
		s.endTransaction()
		s.out.Write(v)
	}
	return err
}
