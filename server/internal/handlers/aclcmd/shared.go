package aclcmd

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/resp"
)

// CAIRN.ACL applies ACL changes to all nodes of a cluster. See acl.Shared.

func sharedACLRow(name string, arity int, run func(*command.Ctx), summary string, args ...arg.Doc) *command.Command {
	return &command.Command{Name: "cairn.acl|" + name, Arity: arity, Flags: command.Admin | command.NoScript | command.Unlocked | command.NoMulti | command.Loading | command.Stale, Run: run, Group: "server", Since: "1.0.0",
		Complexity: "O(N) where N is the number of users and nodes.", Summary: summary, Args: args}
}

var sharedACLCommands = []*command.Command{{
	Name: "cairn.acl", Arity: -2, Flags: command.Unlocked, Group: "server", Since: "1.0.0", Complexity: "Depends on subcommand.",
	Summary: "Manages cluster-wide users. See cairn cluster acl.",
	Sub: []*command.Command{
		sharedACLRow("deluser", -3, sharedDelUser, "Deletes users on all nodes of the cluster and closes their connections.",
			arg.String("username").Many()),
		sharedACLRow("setuser", -3, sharedSetUser, "Creates a user or changes a user's permissions on all nodes of the cluster.",
			arg.String("username"), arg.String("rule").Opt().Many()),
		sharedACLRow("share", -2, sharedShare, "Copies the named users from this node to all nodes of the cluster. Without names, copies all users except default.",
			arg.String("username").Opt().Many()),
	},
}}

// errRotating prevents an unintended revocation: a cluster-wide definition does not include the
// earlier contents of requirepass-file.
var errRotating = errors.New("this would revoke the default user's earlier passwords from requirepass-file: " +
	"finish the rotation first, or use SETUSER with resetpass and the passwords to keep")

// revokesPassword reports whether an ACL rule explicitly ends the use of a password.
func revokesPassword(rule string) bool {
	return strings.IndexAny(rule, "<!") == 0 || slices.Contains([]string{"reset", "resetpass", "nopass", "off"}, strings.ToLower(rule))
}

func sharedSetUser(c *command.Ctx) {
	words := texts(c.Args[2:])
	shareUsers(c, func(u *acl.Users) ([]*acl.Shared, error) {
		if words[0] == acl.Default && u.EarlierPasswords() > 0 && !slices.ContainsFunc(words[1:], revokesPassword) {
			return nil, errRotating
		}
		s, err := u.DraftSet(words[0], words[1:])
		return []*acl.Shared{s}, err
	}, func(c *command.Ctx, _ int) { c.Out.OK() })
}

func sharedDelUser(c *command.Ctx) {
	names := texts(c.Args[2:])
	shareUsers(c, func(u *acl.Users) ([]*acl.Shared, error) { return u.DraftDelete(names) }, func(c *command.Ctx, deleted int) { c.Out.Int(int64(deleted)) })
}

func sharedShare(c *command.Ctx) {
	names := texts(c.Args[2:])
	shareUsers(c, func(u *acl.Users) ([]*acl.Shared, error) {
		if slices.Contains(names, acl.Default) && u.EarlierPasswords() > 0 {
			return nil, errRotating
		}
		return u.DraftPresent(names)
	}, func(c *command.Ctx, users int) { c.Out.Int(int64(users)) })
}

func texts(args [][]byte) []string {
	all := make([]string, len(args))
	for i, a := range args {
		all[i] = string(a)
	}
	return all
}

// shareUsers changes users on all nodes and replies once the reachable nodes have applied the
// change. reply receives the number of users that changed on this node.
func shareUsers(c *command.Ctx, draft func(*acl.Users) ([]*acl.Shared, error), reply func(c *command.Ctx, users int)) {
	if c.Node.Cluster == nil {
		c.Out.Error(resp.ErrClusterOff)
		return
	}
	// A standby can have users of its own, but a change during a switchover would be undone.
	if reply := c.Node.StandbyRejection(c.StandbyWriter); reply != "" && (c.StandbyWriter != 0 || c.Node.Standby().Role == epoch.RoleFenced) {
		c.Out.Error(reply)
		return
	}
	n, by := c.Node, c.ID
	var changes []acl.Change
	var err error
	c.Await(func(ctx context.Context) {
		changes, err = n.UserStore.Share(ctx, by, func() ([]*acl.Shared, error) { return draft(n.Users) })
	}, func(c *command.Ctx) {
		if err != nil {
			c.Out.Error(ruleError("CAIRN.ACL SETUSER", err))
			return
		}
		usersChanged(c, changes...)
		reply(c, len(changes))
	})
}
