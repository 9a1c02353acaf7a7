package proxy

import (
	"cmp"
	"crypto/subtle"
	"slices"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/wire"
)

// While a password file changes, some nodes accept only the old password, and later some accept
// only the new one. For a client that has the credentials from the proxy's own file, the proxy
// therefore sends each node the value that it accepts. An earlier password is always forwarded
// unchanged, also on the new links of an old session, so that the nodes can revoke it.

// ownPasswords returns the proxy's password, followed by its earlier values.
func ownPasswords(a wire.Access) []string {
	if a.Rotates() {
		return a.Source.History()
	}
	return []string{a.Password}
}

// credentials returns the user and the index of the password in AUTH or HELLO. The index is 0
// unless the request has exactly one password.
func credentials(args [][]byte) (user string, at int) {
	switch {
	case len(args) == 2 && command.EqualFold(args[0], "auth"):
		return "default", 1
	case len(args) == 3 && command.EqualFold(args[0], "auth"):
		return string(args[1]), 2
	case len(args) < 5 || !command.EqualFold(args[0], "hello"):
		return "", 0
	}
	for i := 2; i+2 < len(args); i += 2 {
		if command.EqualFold(args[i], "auth") {
			if at != 0 {
				return "", 0
			}
			user, at = string(args[i+1]), i+2
			i++
		}
	}
	return user, at
}

// hasNewPassword reports whether the proxy's password file has changed, and a request logs in with
// its current content.
func (s *session) hasNewPassword(args [][]byte) bool {
	user, at := credentials(args)
	if at == 0 || user != cmp.Or(s.o.Access.User, "default") {
		return false
	}
	history := ownPasswords(s.o.Access)
	return len(history) > 1 && subtle.ConstantTimeCompare([]byte(history[0]), args[at]) == 1
}

// tryPasswords sends copies of a login with the proxy's passwords until the node accepts one.
func (s *session) tryPasswords(addr string, login [][]byte, send func([][]byte) error) error {
	_, at := credentials(login)
	return s.o.Access.Source.Login(addr, func(password string) error {
		args := slices.Clone(login)
		args[at] = []byte(password)
		return send(args)
	})
}

// checkSetting runs a client's request for a setting on any node.
func (s *session) checkSetting(args [][]byte) (v value, on *link, err error) {
	if command.EqualFold(args[0], "auth") {
		if l := s.resumeLogin(args); l != nil {
			return value("+OK\r\n"), l, nil
		}
	}
	send := func(args [][]byte) error {
		o := &op{args: args, slot: anyNode}
		if v, err = s.fetch(o); err != nil {
			return s.deny(err)
		}
		if on = o.link; v.isError() {
			return v.err()
		}
		return nil
	}
	if s.hasNewPassword(args) {
		err = s.tryPasswords(s.target(s.cluster.view.Load(), anyNode), args, send)
	} else {
		err = send(args)
	}
	return v, on, err
}

// repeatSetting runs a request that has passed checkSetting on another link. It returns a
// replyError if the node rejects it.
func (s *session) repeatSetting(l *link, args [][]byte) error {
	send := func(args [][]byte) error {
		l.send(args)
		text, err := l.status()
		if err == nil && text != "" {
			return replyError(text)
		}
		return err
	}
	if !s.hasNewPassword(args) {
		return send(args)
	}
	return s.tryPasswords(l.addr, args, send)
}
