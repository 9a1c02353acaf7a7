package proxy

import (
	"context"
	"slices"
)

// subscription is a dedicated link to the hub, which exists while the client is subscribed. A
// goroutine relays its messages, and lets the session read everything else.
type subscription struct {
	link               *link
	channels, patterns int64
	detach             func() bool

	// The goroutine sends on replyReady and then waits for replyRead. It closes replyReady when it
	// exits.
	replyReady, replyRead chan struct{}
	// These are guarded by session.outMu.
	awaited, ended bool
}

// subscribe serves SUBSCRIBE, PSUBSCRIBE, UNSUBSCRIBE and PUNSUBSCRIBE.
func (s *session) subscribe(r *route, args [][]byte) error {
	if s.subscription == nil {
		if err := s.startSubscription(); err != nil {
			return err
		}
	}
	sub := s.subscription
	own, other := &sub.channels, &sub.patterns
	if r.Name[0] == 'p' {
		own, other = other, own
	}
	confirmations := int64(len(args) - 1)
	if confirmations == 0 {
		confirmations = max(*own, 1)
	}
	sub.link.send(args)
	for range confirmations {
		v, err := s.subscriptionReply()
		if err != nil {
			return err
		}
		if s.out.Write(v); v.isError() {
			break
		}
		*own = v.element(2).int() - *other
		s.discard(v)
	}
	if *own+*other == 0 {
		s.endSubscription()
	}
	return nil
}

// forwardToSubscription lets the node answer or reject a subscribed RESP2 client's request.
func (s *session) forwardToSubscription(args [][]byte) error {
	s.subscription.link.send(args)
	v, err := s.subscriptionReply()
	s.out.Write(v)
	return err
}

func (s *session) startSubscription() error {
	o := &op{slot: hubNode}
	return s.retry(o, func() (err error) {
		h, l := s.cluster.hub.Load(), o.link
		if l.addr == h.addr && l.writes.last == 0 && s.watch == nil { // the link has no state to preserve
			s.links = slices.DeleteFunc(s.links, func(other *link) bool { return other == l })
		} else if l, err = s.dial(h.addr); isReplyError(err) {
			return err
		} else if err != nil {
			return retryError{cause: err}
		}
		s.subscription = &subscription{
			link: l, replyReady: make(chan struct{}), replyRead: make(chan struct{}),
			detach: context.AfterFunc(h.replaced, l.abort), // a node that has left gets no messages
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
	sub.detach()
	s.drop(sub.link)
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
	for in := sub.link.in; ; {
		message, err := sub.nextIsMessage()
		s.outMu.Lock()
		ended := sub.ended
		switch {
		case ended:
		case err != nil || !message && !sub.awaited:
			_ = s.out.Flush()
			err = errSubscriptionLost
		case message:
			if err = copyValues(s.out, in, 1); err == nil && in.Buffered() == 0 {
				err = s.out.Flush()
			}
		}
		if err != nil && !ended {
			_ = socketOf(s.client.conn).Close() // nothing may follow a partial message
			s.abort(err)
		}
		s.outMu.Unlock()
		if ended || err != nil {
			return
		}
		if !message {
			sub.replyReady <- struct{}{}
			<-sub.replyRead
		}
	}
}

func (sub *subscription) nextIsMessage() (bool, error) {
	const message, patternMessage = "3\r\n$7\r\nmessage\r", "4\r\n$8\r\npmessage"
	b, err := sub.link.in.Peek(2)
	if err != nil || b[0] != '*' && b[0] != '>' || b[1] != '3' && b[1] != '4' {
		return false, err
	}
	b, err = sub.link.in.Peek(1 + len(message))
	return string(b[1:]) == message || string(b[1:]) == patternMessage, err
}
