package command

import (
	"cmp"

	"github.com/cairndb/cairn/server/node"
)

// Attach removes all state of the previous client, and marks the connection as proxied. origin is
// the new client's address if the proxy is trusted to report it, and otherwise "".
func (s *Session) Attach(n *node.Node, origin string) {
	s.Proxied.Store(true)
	s.origin, s.confined = origin, false
	s.ReplConf, s.Transfer = ReplConf{}, nil
	s.SetLibName("")
	s.SetLibVersion("")
	s.Reset(n)
}

// Confine records that the client sees only a namespace, until its user changes.
func (s *Session) Confine() { s.confined = true }

// Origin returns the client's address for login throttling and the audit log.
func (s *Session) Origin() string { return cmp.Or(s.origin, s.Addr) }
