package proxy

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/engine/keys"
)

// effect describes a request as far as it matters for repeating it.
type effect uint8

const (
	// once marks a request that must not run twice.
	once effect = 1 << iota
	// writes marks a request that WAIT covers.
	writes
	// runsScript marks a request that can return any error after it has run.
	runsScript
	// coordinates marks a request that can fail with another node's error after it has partly run.
	coordinates
	// brief marks a request that may join a batch.
	brief
	// continues marks a later step of a request that has started, which a half-close must not stop.
	continues
)

type opState uint8

const (
	pending opState = iota // not executed, or safe to execute again
	sent                   // the reply is unread on op.link
	done                   // the result is op.err or op.reply
)

// op is a request to one node.
type op struct {
	args    [][]byte
	slot    int // or anyNode or hubNode
	effect  effect
	timeout *timeout      // of a blocking command
	waiter  *waiter       // of a blocking pop
	script  *script       // that EVALSHA needs, if it is known
	defines *script       // that EVAL has put into the cache
	split   *splitRequest // of which the op is a part
	names   keyNames      // set if the reply names keys of a namespace
	// expired is set if an earlier op of the round has already waited for Options.RetryFor.
	expired bool

	state opState
	// link, ask and rejection describe the last attempt.
	ask       bool
	link      *link
	rejection string
	reply     value
	err       error
}

// accept records that the node has executed the op.
func (o *op) accept() {
	if o.slot == anyNode {
		o.link.interchangeable.Store(false)
	} else if total := &o.link.node.outage.total; o.slot < keys.Slots && total.Load() {
		total.Store(false)
	}
	if o.effect&writes != 0 {
		o.link.writes.add(o.link.used)
	}
}

// mayHaveRun reports whether an op must not be sent again after its reply could not be read.
func (o *op) mayHaveRun(cause error) bool {
	return o.effect&once != 0 && !errors.Is(cause, errFarewell)
}

// lost returns the error for a write whose reply could not be read. It does not wrap the cause,
// which may be a replyError.
func (o *op) lost(cause error) error {
	return fmt.Errorf("%w: node %s: %s", errUnknownOutcome, o.link.addr, cause.Error())
}

// relay writes an executed op's reply to the client.
func (s *session) relay(o *op) error {
	if o.defines != nil && o.wasDenied() {
		s.scripts.retract(o.defines)
	}
	switch {
	case o.state != done:
		return s.copyReply(o.link.in, o.names)
	case o.names != nil:
		return s.copyReply(bufio.NewReader(bytes.NewReader(o.reply)), o.names)
	}
	_, err := s.out.Write(o.reply)
	return err
}

// take buffers an executed op's reply.
func (s *session) take(o *op) (_ value, err error) {
	if o.state == sent {
		o.state = done
		if o.reply, err = s.buffer(o.link); errors.Is(err, errMemory) && o.effect&once != 0 {
			err = o.lost(err)
		}
	}
	return o.reply, err
}

// fetch executes an op and buffers its reply.
func (s *session) fetch(o *op) (value, error) {
	if err := s.execute(o); err != nil {
		return nil, err
	}
	return s.take(o)
}

// fetchOK is like fetch, but returns an error reply as a replyError.
func (s *session) fetchOK(o *op) (value, error) {
	v, err := s.fetch(o)
	if err != nil {
		return nil, err
	}
	return v, v.err()
}

// forward executes an op and relays its reply.
func (s *session) forward(o *op) error {
	if err := s.execute(o); err != nil {
		return err
	}
	return s.relay(o)
}
