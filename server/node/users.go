package node

import (
	"crypto/subtle"
	"time"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/internal/pubsub"
)

// UsersChanged applies user changes to connections. It closes the connections of deleted users, and
// those subscribed to channels that are no longer permitted. The connection with the ID by is
// not closed; closeCaller reports whether it should be.
func (n *Node) UsersChanged(changes []acl.Change, by uint64) (closeCaller bool) {
	for _, change := range changes {
		for _, c := range n.clientsOf(change.User.Name) {
			switch {
			case change.After != nil && n.MayKeepSubscriptions(c, change.After):
				if o := c.Tracker.Load(); o != nil {
					n.Tracking.PermissionsChanged(o)
				}
			case c.ID == by:
				closeCaller = true
			case c.Kill != nil:
				c.Kill()
			}
		}
	}
	return closeCaller
}

func (n *Node) clientsOf(user string) (found []*clients.Client) {
	n.Clients.Each(func(c *clients.Client) bool {
		if c.State().User == user {
			found = append(found, c)
		}
		return true
	})
	return found
}

// MayKeepSubscriptions reports whether the given permissions allow all of c's subscriptions.
func (n *Node) MayKeepSubscriptions(c *clients.Client, perms *acl.Permissions) bool {
	box := c.Mailbox.Load()
	if box == nil || perms.All() {
		return true
	}
	for _, kind := range []pubsub.Kind{pubsub.Channel, pubsub.Pattern, pubsub.Shard} {
		for _, name := range n.Hub.Names(box, kind) {
			if !perms.MaySubscribe([]byte(name), kind == pubsub.Pattern) {
				return false
			}
		}
	}
	return true
}

// LoginWait returns how long to delay the reply to a login from addr.
func (n *Node) LoginWait(addr, user string, password []byte) (wait time.Duration) {
	if n.Users.Authenticate(user, password) != nil {
		wait = n.logins.Wait(addr, user, true, n.Config.LoginMaxWait(), time.Now())
	} else {
		wait = n.logins.Failed(addr, user, password, n.Config.LoginMaxWait(), time.Now())
	}
	if wait > 0 {
		n.Stats.SlowLogins.Add(1)
	}
	return wait
}

// LoggedIn records a successful login from addr.
func (n *Node) LoggedIn(addr, user string) { n.logins.Succeeded(addr, user, time.Now()) }

// ProxyTicket returns the secret that lets a proxy report its clients' addresses. Without one, any
// client could evade login throttling by claiming a new address for each guess.
func (n *Node) ProxyTicket() string { return n.proxyTicket }

// IsProxyTicket compares ticket with ProxyTicket in constant time.
func (n *Node) IsProxyTicket(ticket []byte) bool {
	return subtle.ConstantTimeCompare(ticket, []byte(n.proxyTicket)) == 1
}
