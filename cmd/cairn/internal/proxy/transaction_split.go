package proxy

import (
	"cmp"
	"errors"
	"slices"
	"strings"
)

// For the users in Options.SplitTransactions, a transaction that spans slots becomes one
// transaction per slot. Each slot has only one part, so a rejected part can be repeated without
// reordering.

// part is the share of one slot in a split transaction.
type part struct {
	op
	queue
	results []value // those that have not been merged yet
}

// splitCommand records which parts hold the results of a queued command.
type splitCommand struct {
	parts  []*part
	split  *splitRequest // nil if it has one slot
	writes bool
}

func (s *session) maySplit(t *transaction) bool {
	return !t.indivisible && slices.Contains(s.o.SplitTransactions, s.userName())
}

func (s *session) execSplit(t *transaction) error {
	if err := s.checkWhole(t.slot, t.queue); isReplyError(err) {
		return abortedBy(err.Error())
	} else if err != nil {
		return err
	}
	parts, commands, err := s.divide(t)
	if err != nil {
		return abortedBy(err.Error())
	}
	// An EVALSHA may need the script of an EVAL in another part.
	for i, r := range t.routes {
		s.scripts.observe(r, t.requests[i])
	}
	if err := s.attemptParts(parts); err != nil {
		return err
	}
	ran := false
	for _, p := range parts {
		if p.state == pending {
			if err := s.settlePart(p, s.retry(&p.op, func() error { return s.attemptTransaction(&p.op, &p.queue) })); err != nil {
				return err
			}
		}
		ran = ran || p.err == nil
	}
	if s.usage.endTurn(); !ran {
		return parts[0].err
	}
	writeHeader(s.out, '*', int64(len(commands)))
	for _, c := range commands {
		if err := s.writeSplitResult(c); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) divide(t *transaction) (parts []*part, commands []splitCommand, err error) {
	bySlot := map[int]*part{}
	for i, r := range t.routes {
		c := splitCommand{writes: r.effect&writes != 0}
		add := func(slot int, args [][]byte) {
			p := bySlot[slot]
			if p == nil {
				p = &part{slot: slot}
				bySlot[slot], parts = p, append(parts, p)
			}
			p.effect |= r.effect & (once | writes)
			p.routes, p.requests, c.parts = append(p.routes, r), append(p.requests, args), append(c.parts, p)
		}
		args := t.requests[i]
		switch slot, several := s.slotOf(r, args); {
		case !t.memory.reserve(2 * s.splitBytes(args)):
			return nil, nil, errMemory
		case !several:
			add(slot, args)
		case !s.hasWholeGroups(args): // fails in EXEC, like the original
			add(slot, append(args[:3:3], args[1]))
		default:
			c.split = &splitRequest{merge: r.merge}
			c.split.divide(args, s.keys, add)
		}
		commands = append(commands, c)
	}
	return parts, commands, nil
}

// attemptParts sends each node its parts together. Those that no node has run stay pending.
func (s *session) attemptParts(parts []*part) error {
	v, byAddr := s.cluster.view.Load(), map[string][]*part{}
	for _, p := range parts {
		byAddr[v.owner(p.slot)] = append(byAddr[v.owner(p.slot)], p)
	}
	shares := map[*link][]*part{}
	for addr, share := range byAddr {
		if l := s.responsiveLink(addr, clock()); l != nil {
			for _, p := range share {
				s.loadScripts(l, &p.queue)
			}
			shares[l] = share
			l.use(share[0].slot, once)
			l.send(words("MULTI"))
		}
	}
	for l := range shares {
		if s.awaitMulti(l) != nil {
			delete(shares, l)
		}
	}
	if err := s.confirmClient(); err != nil {
		for l := range shares { // it is in a transaction
			s.drop(l)
		}
		return err
	}
	multi, exec := words("MULTI"), words("EXEC")
	for l, share := range shares {
		var requests [][][]byte
		for _, p := range share {
			p.link, requests = l, append(append(append(requests, multi), p.requests...), exec)
		}
		l.send(requests[1:]...)
		s.unanswered.add(l, nil)
	}
	defer s.unanswered.clear()
	for l, share := range shares {
		for i, p := range share {
			if i > 0 {
				if err := s.awaitMulti(l); isReplyError(err) { // its commands run individually
					return p.lost(err)
				}
			}
			if err := s.settlePart(p, s.receiveTransaction(&p.op, len(p.requests))); err != nil {
				return err
			}
		}
	}
	return nil
}

// settlePart buffers a part's results after an attempt. It returns only errors that end the
// session.
func (s *session) settlePart(p *part, err error) error {
	if err == nil {
		_, err = s.take(&p.op)
	}
	switch {
	case errors.As(err, new(retryError)):
		p.state = pending
	case isReplyError(err):
		p.state, p.err = done, err
	case err != nil:
		return err
	case !p.reply.isError():
		if p.results = p.reply.elements(); len(p.results) != len(p.requests) {
			return errMalformedReply
		}
	}
	return nil
}

// next returns the result of the part's next request. A failure is never EXECABORT, which would
// imply that nothing has run.
func (p *part) next() (v value) {
	if err := cmp.Or(p.err, p.reply.err()); err != nil {
		text := strings.TrimPrefix(err.Error(), abortPrefix)
		if code := errorCode(text); code != strings.ToUpper(code) || code == "EXECABORT" {
			text = "ERR " + text
		}
		return errorReply(text)
	}
	v, p.results = p.results[0], p.results[1:]
	return v
}

func (s *session) writeSplitResult(c splitCommand) error {
	results := make([]op, len(c.parts))
	var failure error
	applied := false
	for i, p := range c.parts {
		results[i].reply = p.next()
		failure = cmp.Or(failure, results[i].reply.err())
		applied = applied || c.writes && !results[i].reply.isError()
	}
	switch {
	case failure != nil && applied:
		s.out.Write(errorReply(withoutRedirection(partlyApplied(failure).Error())))
	case failure != nil:
		s.out.Write(errorReply(withoutRedirection(failure.Error())))
	case c.split == nil:
		s.out.Write(results[0].reply)
	default:
		return s.writeMerged(c.split, results)
	}
	return nil
}
