package proxy

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"time"
)

// A node that is about to stop notifies its subscribers, and keeps delivering for a few seconds.
// A subscription then moves: it subscribes on another node, relays what the old one still has, and
// skips the messages that both have delivered.

const (
	leavingNotice = "+LEAVING\r\n"
	stampPrefix   = "+M "
	// moveTimeout exceeds the time for which a stopping node keeps delivering.
	moveTimeout = 10 * time.Second
	// maxOrigins bounds the stamps that a subscription accumulates over many restarts of nodes.
	maxOrigins = 4096
)

// stamps tracks the numbers that precede messages. They rise per origin, and are the same on all
// nodes.
type stamps struct {
	seen     map[string]*uint64
	replayed map[string]uint64 // seen at the last move
	// These describe the next message.
	present, duplicate bool
}

func (st *stamps) note(stamp []byte) {
	origin, digits, _ := bytes.Cut(bytes.TrimSpace(stamp), []byte(" "))
	n, _ := strconv.ParseUint(string(digits), 10, 64)
	last := st.seen[string(origin)]
	if last == nil {
		if last = new(uint64); st.seen == nil || len(st.seen) == maxOrigins {
			st.seen = map[string]*uint64{}
		}
		st.seen[string(origin)] = last
	}
	limit, known := st.replayed[string(origin)]
	*last, st.present, st.duplicate = max(*last, n), true, known && n <= limit
}

func (st *stamps) switchNode() {
	st.replayed = make(map[string]uint64, len(st.seen))
	for origin, last := range st.seen {
		st.replayed[origin] = *last
	}
}

// moveSubscription needs s.outMu, and no request may be in progress on the subscription. If no
// other node accepts it, it stays until its link closes.
func (s *session) moveSubscription(sub *subscription) error {
	old, denied := sub.feed, s.denied
	sub.leaving.Store(false)
	s.raiseFence() // requests that arrive now have to wait
	defer s.lowerFence()
	for _, h := range s.cluster.successors(old.link.addr) {
		l, err := s.acquire(h.addr)
		if s.denied = denied; err != nil {
			continue
		}
		next := s.newFeed(l, h)
		if sub.repeatOn(next) != nil {
			s.closeFeed(next)
			continue
		}
		err = s.drainFeed(sub)
		s.closeFeed(old)
		sub.feed = next
		sub.stamps.switchNode()
		if err != nil {
			return fmt.Errorf("%w: %s", errSubscriptionLost, err.Error())
		}
		return s.out.Flush()
	}
	return nil
}

// repeatOn subscribes on a new feed. It discards the messages before the last confirmation, because
// the old feed has them too.
func (sub *subscription) repeatOn(f *feed) error {
	l := f.link
	_ = l.conn.SetReadDeadline(time.Now().Add(moveTimeout / 2))
	for name, set := range map[string]map[string]struct{}{"SUBSCRIBE": sub.channels, "PSUBSCRIBE": sub.patterns} {
		if len(set) > 0 {
			l.send(words(slices.AppendSeq([]string{name}, maps.Keys(set))...))
		}
		for left := len(set); left > 0; {
			next, err := f.peek(new(stamps))
			if err != nil {
				return err
			}
			if next == feedNotice {
				continue
			}
			if text, err := l.status(); text != "" || err != nil {
				return errSubscriptionLost
			}
			if next == feedReply {
				left--
			}
		}
	}
	return l.conn.SetReadDeadline(time.Time{})
}

// drainFeed relays all messages that have been published so far.
func (s *session) drainFeed(sub *subscription) error {
	l := sub.link
	l.send(words("CAIRN.PROXY", "SYNC"))
	for {
		switch next, err := sub.peek(&sub.stamps); {
		case err != nil:
			return err
		case next == feedReply:
			if text, err := l.peekError(); text != "" || err != nil {
				return cmp.Or(err, errors.New(text))
			}
			return copyValues(io.Discard, l.in, 1)
		case next == feedNotice:
		case !sub.stamps.present:
			return errors.New("a message without a stamp could be delivered twice")
		default:
			if err := s.relayMessage(sub); err != nil {
				return err
			}
		}
	}
}
