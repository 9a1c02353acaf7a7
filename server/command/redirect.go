package command

import (
	"net"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/node"
)

// Redirect replies to a command that routing redirects or rejects. It marks an open MULTI as
// failed. If EXEC itself is redirected, the transaction is discarded and the reply is the
// redirection, as in Redis.
func (s *Session) Redirect(n *node.Node, cmd *Command, text string) {
	n.Stats.Shared.Of(cmd.index).Rejected.Add(1)
	if cmd.Name == "exec" {
		s.discard(n)
	} else {
		s.flagMulti()
	}
	text = s.translateRedirect(n, text)
	n.Stats.CountError([]byte(text))
	s.Out.Error(text)
}

// Reject replies with the error text to a command that dispatch rejects before it runs. It marks an
// open MULTI as failed. cmd is nil for an unknown command.
func (s *Session) Reject(n *node.Node, cmd *Command, text string) {
	s.flagMulti()
	if cmd != nil {
		n.Stats.Shared.Of(cmd.index).Rejected.Add(1)
		if cmd.Name == "exec" {
			s.discard(n)
			text = "EXECABORT Transaction discarded because of: " + strings.TrimPrefix(text, "ERR ")
		}
	}
	n.Stats.CountError([]byte(text))
	s.Out.Error(text)
}

// PrimaryRedirect returns the error that redirects a request from a standalone replica to its
// primary, or "" if the request runs here. Only clients that sent CLIENT CAPA redirect are
// redirected.
func (s *Session) PrimaryRedirect(n *node.Node, cmd *Command) string {
	if !s.Redirects || n.Cluster != nil || !n.Store.Following() || cmd.Flags&(Write|ReadOnly|RunsCommands) == 0 || cmd.Flags&Write == 0 && s.ReadOnlyMode {
		return ""
	}
	host, port, ok := n.Config.ReplicaOf()
	if !ok {
		return ""
	}
	return "REDIRECT " + net.JoinHostPort(host, strconv.Itoa(port))
}
