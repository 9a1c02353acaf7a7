package node

import (
	"errors"
	"fmt"
	"strings"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/pubsub"
)

// LoadUsers returns the users of a configuration: those of its own lines or of its ACL file, the
// default user with the password of requirepass, and over them those of the cluster.
func LoadUsers(conf *config.Config, table acl.Table) (*acl.Users, error) {
	users, err := loadOwnUsers(conf, table)
	if err != nil {
		return nil, err
	}
	return users, loadShared(conf, users)
}

func loadOwnUsers(conf *config.Config, table acl.Table) (*acl.Users, error) {
	users := acl.New(table)
	users.AllChannels = conf.ACLPubsubAllChannels
	if password := conf.RequirePass(); password != "" {
		users.SetPassword(password)
	}
	lines := conf.UserLines()
	if conf.ACLFile() != "" {
		if len(lines) > 0 {
			at := lines[0]
			at.Err = errors.New("there is an aclfile, too: keep the users there or here, not in both")
			return nil, &at.FileError
		}
		_, err := loadACLFile(users, conf.ACLFile())
		return users, err
	}
	parsed := make([]acl.Line, len(lines))
	for i, l := range lines {
		parsed[i] = acl.Line{Number: i, Words: l.Words}
	}
	with, failed := users.Parse(parsed)
	var faults config.Faults
	for _, f := range failed {
		at := lines[f.Line]
		at.Err = f.Err
		faults = append(faults, &at.FileError)
	}
	switch len(faults) {
	case 0:
		users.Adopt(with)
		return users, nil
	case 1:
		return nil, faults[0]
	}
	return nil, faults
}

// followUsers keeps the users and the configuration alike.
func (n *Node) followUsers() {
	n.Config.OnChange([]string{"requirepass"}, func() error {
		n.Users.SetPassword(n.Config.RequirePass())
		return nil
	})
	n.Config.OnRewrite(n.userLines)
}

// LoadACLFile puts the users of the ACL file in the place of all, or none if the file has a fault.
func (n *Node) LoadACLFile() ([]acl.Change, error) {
	return loadACLFile(n.Users, n.Config.ACLFile())
}

func loadACLFile(users *acl.Users, path string) ([]acl.Change, error) {
	text, err := config.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("can't read the ACL file: %w", err)
	}
	return users.Load(path, text)
}

// SaveACLFile writes the users to the ACL file.
func (n *Node) SaveACLFile() error {
	if err := config.ReplaceFile(n.Config.ACLFile(), n.Users.Text()); err != nil {
		return err
	}
	return n.keepOwn()
}

// RewriteConfig writes the configuration file, with the users if they are kept there.
func (n *Node) RewriteConfig() error {
	if err := n.Config.Rewrite(); err != nil || n.Config.ACLFile() != "" {
		return err
	}
	return n.keepOwn()
}

// userLines are the users as the configuration file has them, none while requirepass says all.
func (n *Node) userLines() []string {
	if n.Config.ACLFile() != "" || n.Users.OnlyPassword(n.Config.RequirePass()) {
		return nil
	}
	return strings.Split(strings.TrimSpace(n.Users.Text()), "\n")
}

// UsersChanged has connections follow what has become of their users. It ends those of a deleted
// user, and those that listen to what they may not hear any more, but for the connection by; it
// reports whether that one has to end, too.
func (n *Node) UsersChanged(changes []acl.Change, by *Client) (byToo bool) {
	for _, change := range changes {
		for _, c := range n.clientsOf(change.User.Name) {
			switch {
			case change.After != nil && n.MayListen(c, change.After):
				if o := c.Tracker.Load(); o != nil {
					n.Tracking.RightsChanged(o)
				}
			case c == by:
				byToo = true
			case c.Kill != nil:
				c.Kill()
			}
		}
	}
	return byToo
}

func (n *Node) clientsOf(user string) (clients []*Client) {
	n.Clients.Each(func(c *Client) bool {
		c.Mu.Lock()
		defer c.Mu.Unlock()
		if c.Shown.User == user {
			clients = append(clients, c)
		}
		return true
	})
	return clients
}

// MayListen reports whether rights allow all that a connection listens to.
func (n *Node) MayListen(c *Client, rights *acl.Rights) bool {
	box := c.Mailbox.Load()
	if box == nil || rights.All() {
		return true
	}
	for _, kind := range []pubsub.Kind{pubsub.Channel, pubsub.Pattern, pubsub.Shard} {
		for _, name := range n.Hub.Names(box, kind) {
			if !rights.Hears([]byte(name), kind == pubsub.Pattern) {
				return false
			}
		}
	}
	return true
}
