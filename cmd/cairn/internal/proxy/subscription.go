package proxy

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"
)

// subscription is a dedicated link to the hub, which exists while the client is subscribed. A
// goroutine relays its messages, and lets the session read everything else.
type subscription struct {
	// These are guarded by session.outMu. Only the goroutine replaces the feed.
	*feed
	channels, patterns map[string]struct{} // as the node knows them
	memory             account
	unconfirmed        []change
	unconfirmedBytes   int

	stamps stamps // belongs to the goroutine

	// The goroutine sends on replyReady and then waits for replyRead. It closes replyReady when it
	// exits.
	replyReady, replyRead chan struct{}
	// These are guarded by session.outMu.
	awaited, ended bool
}

// change is a request to subscribe or unsubscribe.
type change struct {
	isPattern, adds bool
	names           int
}

// subscribe serves SUBSCRIBE, PSUBSCRIBE, UNSUBSCRIBE and PUNSUBSCRIBE. Consecutive ones are
// pipelined, because the node waits for its peers before it confirms them.
func (s *session) subscribe(r *route, args [][]byte) error {
	if s.round != nil {
		if err := s.runRound(); err != nil {
			return err
		}
	}
	if s.login != loginRequired {
		s.raiseFence()
		s.subscribing = true
	}
	isPattern := r.Name[0] == 'p'
	for i := 1; i < len(args) && s.namespace != nil; i++ {
		args[i] = s.namespace.toNode(args[i], isPattern)
	}
	if s.subscription != nil {
		s.subscription.link.send(args)
	} else if err := s.startSubscription(args); err != nil {
		return err
	}
	sub := s.subscription
	sub.unconfirmed = append(sub.unconfirmed, change{isPattern, !strings.Contains(r.Name, "unsub"), len(args) - 1})
	if sub.unconfirmedBytes += sizeOf(args); sub.unconfirmedBytes > maxCopied {
		return s.confirmSubscriptions()
	}
	return nil
}

// confirmSubscriptions relays the outstanding replies to subscribe. It never returns a replyError.
func (s *session) confirmSubscriptions() error {
	sub := s.subscription
	if sub == nil {
		return nil
	}
	for _, c := range sub.unconfirmed {
		if err := s.confirmChange(sub, c); err != nil {
			return err
		}
	}
	if sub.unconfirmed, sub.unconfirmedBytes = nil, 0; len(sub.channels)+len(sub.patterns) == 0 {
		s.endSubscription()
	}
	return nil
}

func (s *session) confirmChange(sub *subscription, c change) error {
	set := sub.channels
	if c.isPattern {
		set = sub.patterns
	}
	for range cmp.Or(c.names, len(set), 1) {
		v, err := s.subscriptionReply()
		if err != nil {
			return err
		}
		if v.isError() {
			s.out.Write(v)
			break
		}
		if !sub.update(set, string(v.element(1).text()), c.adds) {
			return errors.New(errMemory.Error()) // not a reply, because confirmations are unread
		}
		s.writeConfirmation(v, c.isPattern)
		s.discard(v)
	}
	return nil
}

// update reports false if it lacks the memory.
func (sub *subscription) update(set map[string]struct{}, name string, subscribed bool) bool {
	size := len(name) + 2*argBytes
	switch _, was := set[name]; {
	case subscribed == was:
		return true
	case subscribed:
		set[name] = struct{}{}
		return sub.memory.reserve(size)
	}
	delete(set, name)
	return sub.memory.add(-size)
}

func (s *session) writeConfirmation(v value, isPattern bool) {
	s.out.Write(firstLine(v))
	for i, e := range v.elements() {
		if i == 1 && s.namespace != nil && len(firstLine(e)) < len(e) {
			name, _ := s.namespace.toClient(e.text(), isPattern)
			writeBulk(s.out, name)
		} else {
			s.out.Write(e)
		}
	}
}

// forwardToSubscription lets the node answer or reject a subscribed RESP2 client's request.
func (s *session) forwardToSubscription(args [][]byte) error {
	s.subscription.link.send(args)
	v, err := s.subscriptionReply()
	s.out.Write(v)
	return err
}

// startSubscription sends the first request until a node starts to answer it.
func (s *session) startSubscription(args [][]byte) error {
	o := &op{slot: hubNode}
	return s.retry(o, func() (err error) {
		h, l := s.cluster.hub.Load(), o.link
		if l.addr == h.addr && l.writes.last == 0 && s.watch == nil { // the link has no state to preserve
			s.links = slices.DeleteFunc(s.links, func(other *link) bool { return other == l })
		} else if l, err = s.acquire(h.addr); isReplyError(err) {
			return err
		} else if err != nil {
			return retryError{cause: err}
		}
		l.send(args)
		if _, err := l.peekError(); err != nil {
			s.drop(l)
			return retryError{cause: err}
		}
		s.subscription = &subscription{
			feed: s.newFeed(l, h), channels: map[string]struct{}{}, patterns: map[string]struct{}{},
			memory: account{usage: &s.usage}, replyReady: make(chan struct{}), replyRead: make(chan struct{}),
		}
		go s.relayMessages(s.subscription)
		return nil
	})
}

func (s *session) endSubscription() {
	sub := s.subscription
	if sub == nil {
		return
	}
	s.subscription, sub.ended = nil, true
	sub.memory.resize(0)
	s.closeFeed(sub.feed)
	s.outMu.Unlock()
	<-sub.replyReady
	s.outMu.Lock()
}

// subscriptionReply returns the next reply on the subscription's link, after the messages that
// precede it have been relayed.
func (s *session) subscriptionReply() (value, error) {
	sub := s.subscription
	sub.awaited = true
	s.outMu.Unlock()
	_, ok := <-sub.replyReady
	s.outMu.Lock()
	if sub.awaited = false; !ok {
		return nil, errSubscriptionLost
	}
	v, err := s.buffer(sub.link)
	sub.replyRead <- struct{}{}
	sub.link.sending.Wait()
	if err != nil {
		return nil, errSubscriptionLost
	}
	return v, nil
}

// relayMessages ends the session if the link fails, so that the client knows that it has missed
// messages.
func (s *session) relayMessages(sub *subscription) {
	defer close(sub.replyReady)
	for next, err := feedNotice, error(nil); ; {
		s.outMu.Lock()
		ended := sub.ended
		switch {
		case ended:
		case err == nil && next == feedReply && sub.nudged:
			next, sub.nudged = feedNotice, false
			_, err = sub.link.status()
		case err != nil || next == feedReply && !sub.awaited:
			_ = s.out.Flush()
			err = errSubscriptionLost
		case next == feedMessage:
			err = s.relayMessage(sub)
		}
		for !ended && err == nil && sub.leaving.Load() && !sub.awaited && !sub.nudged {
			err = s.moveSubscription(sub)
		}
		if !ended && err == nil && sub.link.in.Buffered() == 0 {
			err = s.out.Flush()
		}
		if err != nil && !ended {
			_ = socketOf(s.client.conn).Close() // nothing may follow a partial message
			s.abort(err)
		}
		s.outMu.Unlock()
		if ended || err != nil {
			return
		}
		if next == feedReply {
			sub.replyReady <- struct{}{}
			if <-sub.replyRead; sub.leaving.Load() { // the move has waited for this reply
				next = feedNotice
				continue
			}
		}
		next, err = sub.peek(&sub.stamps)
	}
}

func (s *session) relayMessage(sub *subscription) error {
	in := sub.link.in
	switch {
	case sub.stamps.duplicate:
		return copyValues(io.Discard, in, 1)
	case s.namespace == nil:
		return copyValues(s.out, in, 1)
	}
	message := spool{account: &sub.memory}
	defer sub.memory.resize(sub.memory.size)
	defer s.usage.endTurn()
	if err := copyValues(&message, in, 1); err != nil || message.overflow {
		return cmp.Or(err, error(errMemory))
	}
	var fields [][]byte
	for _, e := range value(message.buf).elements() {
		fields = append(fields, e.text())
	}
	if s.namespace.translateMessage(fields) {
		s.out.Write(firstLine(message.buf))
		for _, field := range fields {
			writeBulk(s.out, field)
		}
	}
	return nil
}
