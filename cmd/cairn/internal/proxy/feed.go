package proxy

import (
	"context"
	"strings"
	"sync/atomic"
	"time"
)

// feed is a link that carries messages as well as replies.
type feed struct {
	link    *link
	detach  func() bool
	leaving atomic.Bool // the subscription should move
	nudged  bool        // the next reply only wakes the reader; guarded by session.outMu
}

type feedItem uint8

const (
	feedReply feedItem = iota
	feedMessage
	feedNotice // leavingNotice
)

// newFeed ends the feed when h is replaced, because a node that has left gets no messages.
func (s *session) newFeed(l *link, h *hub) *feed {
	f := &feed{link: l}
	f.detach = context.AfterFunc(h.replaced, func() {
		time.AfterFunc(moveTimeout, l.abort)
		s.outMu.Lock()
		defer s.outMu.Unlock()
		if sub := s.subscription; sub != nil && sub.feed == f && !f.leaving.Swap(true) && !sub.awaited {
			f.nudged = true
			l.send(words("PING"))
		}
	})
	return f
}

func (s *session) closeFeed(f *feed) {
	f.detach()
	s.drop(f.link)
}

// peek waits for the next item. It consumes only a notice, or a message's stamp.
func (f *feed) peek(st *stamps) (feedItem, error) {
	const message, patternMessage = "3\r\n$7\r\nmessage\r", "4\r\n$8\r\npmessage"
	in := f.link.in
	st.present, st.duplicate = false, false
	b, err := in.Peek(len(stampPrefix))
	switch {
	case err != nil:
		return 0, err
	case string(b) == stampPrefix:
		if b, err = in.ReadSlice('\n'); err == nil {
			st.note(b[len(stampPrefix):])
		}
		return feedMessage, err
	case strings.HasPrefix(leavingNotice, string(b)):
		f.leaving.Store(true)
		_, err = in.ReadSlice('\n')
		return feedNotice, err
	case b[0] != '*' && b[0] != '>' || b[1] != '3' && b[1] != '4':
		return feedReply, nil
	}
	if b, err = in.Peek(1 + len(message)); string(b[1:]) == message || string(b[1:]) == patternMessage {
		return feedMessage, err
	}
	return feedReply, err
}
