package command

import (
	"sync"
	"time"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/internal/audit"
	"github.com/cairndb/cairn/server/node"
)

// User returns the ACL user whose permissions apply to the session.
func (s *Session) User() *acl.User { return s.user }

func (s *Session) setUser(user *acl.User) {
	s.user, s.confined, s.password = user, s.confined && user.Name == s.user.Name, ""
}

// Login returns the session's login for CLUSTER MEET. It has a password only on a node that
// generates its bus secret.
func (s *Session) Login() node.Login { return node.Login{User: s.user.Name, Password: s.password} }

// Authenticated reports whether the session may run commands that are not NoAuth.
func (s *Session) Authenticated(n *node.Node) bool {
	return s.Authed || n.Users.Open()
}

// Authenticate logs the session in as the named user, and reports whether the password is correct.
// It does not delay after wrong passwords; the caller does.
func (c *Ctx) Authenticate(name string, password []byte) bool {
	user := c.Node.Users.Authenticate(name, password)
	if user == nil {
		logDenied(c.Node, c.auditFailedLogin(name))
		return false
	}
	c.auditLogin(name, audit.OK, "")
	c.Node.LoggedIn(c.Origin(), name)
	before := c.user
	c.setUser(user)
	c.Authed = true
	if cl := c.Node.Cluster; cl != nil && cl.GeneratesSecret() && !user.Permissions().NoPass {
		c.password = string(password)
	}
	c.PublishState()
	// Tracking broadcasts and subscriptions are subject to the new user's permissions.
	if user != before {
		c.Node.TrackAs(&c.Client, user)
	}
	if !c.Node.MayKeepSubscriptions(&c.Client, user.Permissions()) {
		c.RequestClose()
	}
	return true
}

// auditFailedLogin audits a failed login, and returns its entry for ACL LOG.
func (c *Ctx) auditFailedLogin(name string) acl.Entry {
	context := contextTopLevel
	if c.nested {
		context = contextMulti
	}
	c.auditLogin(name, audit.Rejected, acl.DeniedAuth.String())
	return c.denial(acl.DeniedAuth, context, string(c.Args[0]), name)
}

// FailLoginAfter records a throttled wrong password, even if the client disconnects. INFO and ACL
// LOG show it only after delay or a call of record, because they would reveal the result early.
func (c *Ctx) FailLoginAfter(name string, delay time.Duration) (record func()) {
	n, entry := c.Node, c.auditFailedLogin(name)
	record = sync.OnceFunc(func() { logDenied(n, entry) })
	time.AfterFunc(delay, record)
	return record
}

// InitTLS marks the connection as using TLS. If the client's certificate names an enabled user, it
// authenticates the session as that user.
func (s *Session) InitTLS(n *node.Node, name string) {
	s.Secure = true
	if user := n.Users.Get(name); name != "" && user != nil && user.Permissions().On {
		s.user, s.Authed = user, true
		s.PublishState()
	}
}
