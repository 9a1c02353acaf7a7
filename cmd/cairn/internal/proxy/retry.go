package proxy

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

const (
	minBackoff = time.Millisecond
	maxBackoff = 100 * time.Millisecond
	// maxHops is the number of redirections that are followed without a pause.
	maxHops = 3
)

// retryError is a failed attempt that may be repeated: a node's rejection, or a connection failure.
type retryError struct {
	rejection string
	cause     error
}

func (e retryError) Error() string {
	if e.cause != nil {
		return e.cause.Error()
	}
	return e.rejection
}

func redirection(text, sender string) (wire.Hop, bool) {
	return wire.Value{Kind: '-', Text: text}.Redirect(sender)
}

// isRejection reports whether an error reply means that the node has not executed the op, and that
// some node may soon. For a script, see also failedInScript.
func (s *session) isRejection(o *op, text string) bool {
	if text == "" {
		return false
	}
	switch errorCode(text) {
	case "MOVED", "ASK":
		return true
	case remote.ScriptErrorCode:
		return o.effect&runsScript != 0
	case "READONLY":
		return s.cluster.view.Load().Cluster && !strings.HasPrefix(text, resp.ErrStandby)
	case "TRYAGAIN", "CLUSTERDOWN", "LOADING":
		return o.effect&coordinates == 0 || text == resp.ErrClusterDown || text == resp.ErrSuperseded || text == resp.ErrLoading
	}
	return false
}

// backoff paces the attempts of one request.
type backoff struct {
	effect       effect
	since, delay time.Duration
}

// backdate makes the wait count from an earlier clock value, unless that is 0.
func (b *backoff) backdate(since time.Duration) {
	if since != 0 && (b.since == 0 || since < b.since) {
		b.since = since
	}
}

// pause waits before the next attempt, or returns the request's error.
func (s *session) pause(b *backoff, failure error) error {
	if b.since == 0 {
		b.since = clock()
	}
	if clock()-b.since >= s.o.RetryFor {
		s.stats.unavailable.Add(1)
		switch text := failure.Error(); errorCode(text) {
		case "TRYAGAIN", "CLUSTERDOWN":
			return replyError(text)
		case "MOVED", "ASK":
			failure = errors.New("the nodes keep redirecting it")
		}
		return replyError(fmt.Sprintf("CLUSTERDOWN No node has served the request within %v: %v", s.o.RetryFor, failure))
	}
	s.stats.retries.Add(1)
	b.delay = min(max(2*b.delay, minBackoff), maxBackoff)
	if s.out.Flush() != nil || wake.Sleep(s.ctx, b.delay) != nil {
		return errClientGone
	}
	return s.confirmRetry(b.effect)
}

// retry calls attempt, with o.link set to a candidate for o.slot, for as long as it returns a
// retryError. All links must be idle.
func (s *session) retry(o *op, attempt func() error) error {
	b := backoff{effect: o.effect}
	to := wire.Hop{Addr: s.target(s.cluster.view.Load(), o.slot)}
	if o.expired {
		b.since = clock() - s.o.RetryFor
	}
	for hops := 0; ; {
		began := clock()
		err := s.aim(o, to)
		if err == nil && o.waiter != nil {
			var ready bool
			if ready, to, err = s.takeTurn(o, to); !ready && err == nil {
				continue
			}
		}
		if err == nil {
			err = attempt()
		}
		failure, ok := errors.AsType[retryError](err)
		if !ok {
			return err
		}
		if o.waiter != nil {
			s.arrivals.noteFailure(o.waiter)
		}
		next, redirected := redirection(failure.rejection, to.Addr)
		s.noteFailure(o.slot, to.Addr, failure, next)
		if o.timeout != nil && o.state == sent && s.wasBlocked(clock()-began, failure) {
			b, hops = backoff{effect: o.effect}, 0 // this is a new outage
		}
		if hops++; redirected && hops <= maxHops {
			s.stats.redirections.Add(1)
			to = next
			continue
		}
		if since := s.cluster.outageStart(to.Addr, failure); !s.hasAlternative(o.slot, to.Addr, failure) {
			b.backdate(since)
		}
		if err := s.pause(&b, failure); err != nil {
			return err
		}
		to, hops = wire.Hop{Addr: s.target(s.cluster.view.Load(), o.slot)}, 0
	}
}

// wasBlocked reports whether a node had accepted a blocking command that failed after d. Only in an
// unplanned outage can a node take long to reject it.
func (s *session) wasBlocked(d time.Duration, failure retryError) bool {
	code := errorCode(failure.rejection)
	planned := code == "MOVED" || code == "ASK" || failure.rejection == resp.ErrNodeStopping ||
		failure.rejection == resp.ErrStopping || errors.Is(failure.cause, errFarewell)
	return d > s.o.RetryFor/2 || planned && d > maxBackoff
}

// hasAlternative reports whether a request without keys can go to a better node than addr.
func (s *session) hasAlternative(slot int, addr string, failure retryError) bool {
	if slot < keys.Slots || errorCode(failure.rejection) == "CLUSTERDOWN" {
		return false
	}
	next := s.target(s.cluster.view.Load(), slot)
	return next != addr && !s.cluster.isSilent(next)
}

// aim prepares an attempt. It opens a new link to a silent node, because a write to an old one
// would probably have an unknown outcome.
func (s *session) aim(o *op, to wire.Hop) error {
	o.state, o.reply = pending, nil
	for _, l := range s.links {
		if l.addr == to.Addr && o.effect&once != 0 {
			l.checked = 0 // a node that has handed over its slots may be shutting down
		}
	}
	began := clock()
	l, err := s.linkTo(to.Addr, began)
	if err == nil && l.opened < began && l.node.silentSince.Load() != 0 {
		s.drop(l)
		l, err = s.linkTo(to.Addr, began)
	}
	if err != nil && !isReplyError(err) {
		return retryError{cause: err}
	}
	if o.link, o.ask = l, to.Ask; err == nil {
		l.use(o.slot, o.effect)
	}
	return err
}

// noteFailure updates the routing after a failed attempt at addr.
func (s *session) noteFailure(slot int, addr string, failure retryError, next wire.Hop) {
	if next.Ask || failure.rejection == resp.ErrTryAgain {
		s.cluster.unsettle(slot, migrationTime)
		s.cluster.reshardingUntil.Store(int64(clock() + migrationTime))
		return
	}
	s.cluster.requestRefresh(next.Addr)
	switch h := s.cluster.hub.Load(); {
	case slot < keys.Slots:
		s.cluster.unsettle(slot, settleTime)
	case slot == anyNode:
		s.home++
	case h.addr != addr:
	case failure.rejection == resp.ErrNodeStopping:
		s.cluster.leaveHub(addr)
	case failure.cause != nil:
		s.cluster.ping(s.ctx, addr) // target replaces a silent hub
	}
}

// execute sends an op until a node executes it. All links must be idle. Afterwards, the caller must
// call relay or take.
func (s *session) execute(o *op) error {
	return s.retry(o, func() error {
		if o.effect&runsScript != 0 {
			return s.attemptScript(o)
		}
		return s.attempt(o)
	})
}

// attempt sends an op on its link, and waits for the start of the reply.
func (s *session) attempt(o *op) error {
	if err := s.sendAsking(o); err != nil {
		return err
	}
	if o.effect&(once|continues) == once {
		if err := s.confirmClient(); err != nil {
			return err
		}
	}
	if o.timeout == nil {
		if o.link.send(o.args); o.effect&once != 0 {
			s.unanswered.add(o.link, nil)
			defer s.unanswered.clear()
		}
	} else {
		o.link.send(o.timeout.apply(o.args))
		s.awaitBlocked(o.link)
	}
	return s.receive(o)
}

func (s *session) sendAsking(o *op) error {
	if !o.ask {
		return nil
	}
	o.link.send(words("ASKING"))
	text, err := o.link.status()
	if err != nil {
		s.drop(o.link)
		return retryError{cause: err}
	}
	if text != "" { // the request can still succeed when the migration ends
		return retryError{cause: errors.New(text)}
	}
	return nil
}

// receive waits for the start of a sent op's reply. It consumes the reply only if it is a rejection.
func (s *session) receive(o *op) error {
	o.state = sent
	text, err := o.link.peekError()
	switch {
	case err != nil:
		s.drop(o.link)
		if o.link.halfClosed.Load() {
			if o.timeout == nil && errors.Is(err, errFarewell) { // the node has discarded a recalled write
				return s.abandon()
			}
			return errClientGone
		}
		if o.mayHaveRun(err) {
			return o.lost(err)
		}
		return retryError{cause: err}
	case s.isRejection(o, text):
		if _, err := o.link.status(); err != nil {
			s.drop(o.link)
		}
		o.rejection = text
		return retryError{rejection: text}
	}
	o.accept()
	return nil
}
