package client

import "strings"

// settings is the state of a connection that the client restores on each new one.
type settings struct {
	ownLogin           bool     // AUTH, HELLO or RESET has replaced the credentials in Options
	login              []string // the arguments of AUTH
	protocol, db, name string
	readOnly           bool
}

// commands returns the commands that establish the settings.
func (s *settings) commands() (all [][]string) {
	add := func(needed bool, args ...string) {
		if needed {
			all = append(all, args)
		}
	}
	add(s.login != nil, append([]string{"AUTH"}, s.login...)...)
	add(s.protocol != "", "HELLO", s.protocol)
	add(s.db != "", "SELECT", s.db)
	add(s.name != "", "CLIENT", "SETNAME", s.name)
	add(s.readOnly, "READONLY")
	return all
}

// credentials returns the arguments of the session's AUTH. The user is empty if it was omitted.
func (s *settings) credentials() (user, password string) {
	switch len(s.login) {
	case 1:
		return "", s.login[0]
	case 2:
		return s.login[0], s.login[1]
	}
	return "", ""
}

// update applies a command that has succeeded, and reports whether it concerns the settings.
func (s *settings) update(r request) bool {
	switch last := r.args[len(r.args)-1]; {
	case r.name == "auth":
		s.ownLogin, s.login = true, r.args[1:]
	case r.name == "hello" && len(r.args) > 1:
		s.protocol = r.args[1]
		for options := r.args[2:]; len(options) > 1; {
			if strings.EqualFold(options[0], "auth") && len(options) > 2 {
				s.ownLogin, s.login, options = true, options[1:3], options[3:]
			} else {
				s.name, options = options[1], options[2:]
			}
		}
	case r.name == "select":
		s.db = strings.TrimLeft(last, "0")
	case r.name == "client|setname":
		s.name = last
	case r.is("readonly", "readwrite"):
		s.readOnly = r.name == "readonly"
	case r.name == "reset":
		*s = settings{ownLogin: true}
	default:
		return false
	}
	return true
}

// remember records a command that has succeeded on l, and closes the links that it has outdated.
// Those that have written stay open, because WAIT needs them.
func (c *Client) remember(l *link, r request) {
	if !c.settings.update(r) {
		return
	}
	for _, other := range c.links {
		switch _, hasWritten := c.written[other]; {
		case other == l:
		case hasWritten && other != c.tx.link && r.name != "reset":
			other.missed = append(other.missed, r)
		default:
			c.drop(other)
		}
	}
}
