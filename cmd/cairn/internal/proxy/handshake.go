package proxy

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

// handshake gives a new or reused link the session's settings. If the node rejects them, it returns
// a replyError, and the session ends after its running requests.
func (s *session) handshake(l *link) error {
	reused := l.process != ""
	l.loggedIn = false
	open, rejection, err := s.greet(l)
	switch {
	case err != nil:
		return err
	case rejection == resp.ErrMaxClients:
		return errNodeFull(l.addr)
	}
	if !reused {
		if err := s.cluster.verifyLink(s.ctx, l); err != nil {
			return err
		}
	}
	switch {
	case rejection != "":
		s.denied = replyError(rejection)
	case open && s.protected:
		s.denied = errProtected
	case !open && s.auth == nil && s.login == loggedIn: // a password was set since
		s.denied = replyError(resp.ErrNoAuth)
	case !open && s.auth == nil:
		s.login = loginRequired
		return nil
	default:
		return s.replaySettings(l)
	}
	s.stats.rejectedClients.Add(1)
	return s.denied
}

func errNodeFull(addr string) error { return replyError(resp.ErrMaxClients + " on node " + addr) }

// dialError treats a node's rejection of a new connection as handshake does.
func (s *session) dialError(addr string, err error) error {
	switch rejection, ok := errors.AsType[wire.ReplyError](err); {
	case !ok:
		return err
	case rejection == resp.ErrMaxClients:
		return errNodeFull(addr)
	default:
		s.stats.rejectedClients.Add(1)
		return s.deny(replyError(rejection))
	}
}

// greet resets a link, and reports whether the node's default user needs no password.
func (s *session) greet(l *link) (open bool, rejection string, err error) {
	_ = l.conn.SetReadDeadline(time.Now().Add(controlTimeout))
	defer func() { _ = l.conn.SetReadDeadline(time.Time{}) }()
	if s.o.embedded {
		return l.greetEmbedded()
	}
	l.send(words("CAIRN.PROXY", "ATTACH", s.ip.String(), *cmp.Or(l.node.ticket.Load(), new(string))))
	line, err := l.in.ReadSlice('\n')
	if err != nil {
		return false, "", err
	}
	text := string(value(line).text())
	switch state, process, _ := strings.Cut(text, " "); {
	case state == "OPEN" || state == "LOCKED":
		l.process, l.greeted = process, clock()
		return state == "OPEN", "", nil
	case l.process != "":
		return false, "", errors.New(text)
	case text == resp.ErrMaxClients || state == "DENIED": // the node has closed the link
		return false, text, nil
	case state != "NOAUTH" && state != "ERR":
		return false, "", errors.New(text)
	}
	return false, "", replyError("ERR node " + l.addr + " rejects CAIRN.PROXY, which the proxy needs; it must run Cairn 1.0.0-rc.1 or later")
}

func (s *session) replaySettings(l *link) error {
	requests := slices.DeleteFunc([][][]byte{s.auth, s.db}, func(args [][]byte) bool { return args == nil })
	if s.hasNewPassword(s.auth) { // it may take several attempts, so it cannot be pipelined
		var rejection replyError
		if err := s.repeatSetting(l, s.auth); errors.As(err, &rejection) {
			return s.denyOn(l, string(rejection))
		} else if err != nil {
			return err
		}
		requests = requests[1:]
	}
	if s.resp3 {
		requests = append(requests, words("HELLO", "3"))
	}
	required := len(requests)
	for _, args := range s.options {
		requests = append(requests, args)
	}
	l.send(requests...)
	for i := range requests {
		text, err := l.status()
		if err != nil {
			return err
		}
		if text != "" && i < required {
			return s.denyOn(l, text)
		}
	}
	if err := s.cluster.verifyAsClient(l); err != nil {
		return err
	}
	if err := s.confine(l); err != nil {
		return err
	}
	s.login, l.loggedIn, l.loginAt = loggedIn, true, clock()
	return nil
}
