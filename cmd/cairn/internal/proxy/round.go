package proxy

import (
	"errors"
	"slices"
	"sync"

	"github.com/cairndb/cairn/engine/keys"
)

const (
	// maxRound is the number of ops at which a round is sent.
	maxRound = 256
	// maxCopied is the size of the largest request that is copied to wait for others. A larger one
	// ends its round.
	maxCopied = 8 << 10
)

// A round is a series of pipelined requests. Each node gets its share in one write, and the replies
// are streamed to the client in request order. Either all requests have keys, or all go to the same
// node, so that PUBLISH or FT.SEARCH follows the writes before it.
//
// At the first op that has to be sent again, the round buffers all outstanding replies, decides
// which ops may be repeated, and runs those one at a time.
type round struct {
	ops       []op
	shares    []share
	batched   sync.WaitGroup
	recovered bool
	// unavailable holds the error for each node that an op has waited for in vain.
	unavailable map[string]error

	data     []byte
	args     [][]byte
	requests [][][]byte
}

var rounds = sync.Pool{New: func() any { return new(round) }}

// join prepares the round for a request that needs extra bytes. It returns arguments that are valid
// until the round ends, and whether the round must end with this request.
func (s *session) join(slot int, args [][]byte, extra int) (kept [][]byte, last bool, err error) {
	if r := s.round; r != nil && r.ops[0].slot != slot && max(r.ops[0].slot, slot) >= keys.Slots {
		if err := s.runRound(); err != nil {
			return nil, false, err
		}
	}
	size := sizeOf(args)
	last = size > maxCopied || !s.scratch.add(size+opBytes)
	if extra > 0 && !s.scratch.reserve(extra) {
		return nil, false, errMemory
	}
	if s.round == nil {
		s.round = rounds.Get().(*round)
	}
	if last {
		return args, true, nil
	}
	r := s.round
	for _, arg := range args {
		r.data = append(r.data, arg...)
		r.args = append(r.args, r.data[len(r.data)-len(arg):])
	}
	return r.args[len(r.args)-len(args):], len(r.ops)+1 >= maxRound, nil
}

func (s *session) add(o op) (err error) {
	var last bool
	if o.args, last, err = s.join(o.slot, o.args, 0); err != nil {
		return err
	}
	if s.round.ops = append(s.round.ops, o); last {
		return s.runRound()
	}
	return nil
}

// runRound answers the waiting requests. It never returns a replyError.
func (s *session) runRound() error {
	r := s.round
	if r == nil {
		return s.confirmSubscriptions()
	}
	s.round = nil
	err := s.answerRound(r)
	s.unanswered.clear()
	for i := range r.shares {
		r.shares[i].release()
	}
	if err != nil {
		return err
	}
	for _, l := range s.links {
		l.sending.Wait()
	}
	r.recycle()
	s.scratch.resize(0)
	s.usage.endTurn()
	return nil
}

func (s *session) answerRound(r *round) error {
	if err := s.sendRound(r); err != nil {
		return err
	}
	for i := 0; i < len(r.ops); {
		var err error
		if o := &r.ops[i]; o.split != nil {
			err = s.mergeParts(r, i)
			i += o.split.parts
		} else {
			if err = s.await(r, i); err == nil {
				err = s.relay(o)
			} else {
				s.scripts.retract(o.defines)
			}
			i++
		}
		if err != nil {
			if err = s.fail(err); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *round) recycle() {
	clear(r.ops)
	clear(r.args)
	for i := range r.shares {
		sh := &r.shares[i]
		*sh = share{ops: sh.ops[:0], replies: sh.replies[:0]}
	}
	if len(r.ops) <= 2*maxRound && len(r.data) <= maxIdleInput {
		r.ops, r.shares, r.data, r.args = r.ops[:0], r.shares[:0], r.data[:0], r.args[:0]
		r.recovered, r.unavailable = false, nil
		rounds.Put(r)
	}
}

// sendRound leaves the ops pending whose slots are unsettled or whose nodes are unreachable. It
// uses one view and one time, so it never sends an op after leaving an earlier one for that slot.
func (s *session) sendRound(r *round) error {
	v, now := s.cluster.view.Load(), clock()
	var unreachable []string
	var addr string
	var effects effect
	var seen map[int]bool // during a reshard, each slot has only one op in flight
	if len(r.ops) > 1 && r.ops[0].slot < keys.Slots && int64(now) < s.cluster.reshardingUntil.Load() {
		seen = make(map[int]bool, len(r.ops))
	}
	for i := range r.ops {
		o := &r.ops[i]
		if i == 0 || o.slot < keys.Slots {
			addr = s.target(v, o.slot)
		}
		if s.cluster.isUnsettled(o.slot, now) || slices.Contains(unreachable, addr) || seen[o.slot] {
			continue
		}
		if seen != nil {
			seen[o.slot] = true
		}
		sh := r.findShare(addr)
		if sh == nil {
			l := s.responsiveLink(addr, now)
			if l == nil {
				unreachable = append(unreachable, addr)
				continue
			}
			sh = r.addShare(l)
		}
		sh.link.load(o.script)
		o.link, o.state = sh.link, sent
		sh.ops, sh.effects, effects = append(sh.ops, o), sh.effects|o.effect, effects|o.effect
	}
	if effects&once != 0 {
		if err := s.confirmClient(); errors.Is(err, errAbandoned) {
			r.withdraw()
		} else if err != nil {
			return err
		}
	}
	s.sendShares(r)
	return nil
}

// withdraw makes all ops of an unsent round pending, so that each runs or fails separately.
func (r *round) withdraw() {
	for i := range r.ops {
		r.ops[i].state = pending
	}
	clear(r.shares)
	r.shares = r.shares[:0]
}

func (r *round) findShare(addr string) *share {
	for i := range r.shares {
		if r.shares[i].link.addr == addr {
			return &r.shares[i]
		}
	}
	return nil
}

func (r *round) addShare(l *link) *share {
	n := len(r.shares)
	r.shares = slices.Grow(r.shares, 1)[:n+1] // keeps the buffers of an earlier round
	r.shares[n].link = l
	return &r.shares[n]
}

// await returns once op i has its final reply, either in memory or next on its link.
func (s *session) await(r *round, i int) error {
	o := &r.ops[i]
	if o.state == sent {
		if text, err := o.link.peekError(); err == nil && !s.isRejection(o, text) {
			o.accept()
			return nil
		}
	}
	if o.state != done && !r.recovered {
		r.recovered, r.unavailable = true, map[string]error{}
		s.collect(r.ops[i:])
		keepOrder(r.ops[i:])
	}
	if o.state != pending {
		return o.err
	}
	if err := r.unavailable[s.target(s.cluster.view.Load(), o.slot)]; err != nil {
		return err
	}
	o.expired = len(r.unavailable) > 0
	err := s.execute(o)
	if isReplyError(err) && errorCode(err.Error()) == "CLUSTERDOWN" {
		r.unavailable[s.target(s.cluster.view.Load(), o.slot)] = err
	}
	return err
}

// collect reads the replies to all sent ops, and makes those pending that can be sent again.
func (s *session) collect(ops []op) {
	for i := range ops {
		o := &ops[i]
		if o.state != sent {
			continue
		}
		text, err := o.link.peekError()
		if err == nil {
			o.reply, err = s.buffer(o.link)
		}
		if err != nil && !errors.Is(err, errMemory) {
			s.drop(o.link)
		}
		s.settle(o, text, err)
	}
	s.unanswered.clear()
	for i := range ops {
		if o := &ops[i]; o.failedInScript() {
			o.finishScript()
		}
	}
}

// settle sets the state of an op whose reply has been buffered, unless err is set. text is that
// of an error reply.
func (s *session) settle(o *op, text string, err error) {
	switch {
	case s.isRejection(o, text) && (err == nil || o.effect&runsScript == 0):
		o.state, o.rejection = pending, text
	case err == nil:
		o.state = done
		o.accept()
	case o.mayHaveRun(err):
		o.state, o.err = done, o.lost(err)
	default:
		o.state = pending
	}
}

// keepOrder ensures that running the pending ops preserves the order within each slot. An op fails
// if a later write may have run. If only reads have, they run again.
func keepOrder(ops []op) {
	written := map[int]bool{}
	for i := len(ops) - 1; i >= 0; i-- {
		if o := &ops[i]; o.state == pending && written[o.slot] {
			o.state, o.err = done, errOvertaken
		} else if o.state == done && o.effect&once != 0 {
			written[o.slot] = true
		}
	}
	delayed := map[int]bool{}
	for i := range ops {
		if o := &ops[i]; o.state == pending || delayed[o.slot] {
			o.state, delayed[o.slot] = pending, true
		}
	}
}
