package aclcmd

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/command"
)

func aclWhoAmI(c *command.Ctx) { c.Out.BulkString(c.User().Name) }

func aclUsers(c *command.Ctx) {
	users := c.Node.Users.All()
	c.Out.Array(len(users))
	for _, u := range users {
		c.Out.BulkString(u.Name)
	}
}

func aclList(c *command.Ctx) {
	users := c.Node.Users.All()
	c.Out.Array(len(users))
	for _, u := range users {
		c.Out.BulkString(u.String())
	}
}

func aclSetUser(c *command.Ctx) {
	change, err := c.Node.Users.Set(string(c.Args[2]), texts(c.Args[3:]))
	if err != nil {
		c.Out.Error(ruleError("ACL SETUSER", err))
		return
	}
	usersChanged(c, change)
	c.Out.OK()
}

// ruleError returns the error reply for a command that failed to apply ACL rules.
func ruleError(command string, err error) string {
	if rule := new(acl.RuleError); errors.As(err, &rule) {
		return "ERR Error in " + command + " modifier " + rule.Error()
	}
	return "ERR " + err.Error()
}

func aclDelUser(c *command.Ctx) {
	deleted, err := c.Node.Users.Delete(texts(c.Args[2:]))
	if err != nil {
		c.Out.Error("ERR " + err.Error())
		return
	}
	usersChanged(c, deleted...)
	c.Out.Int(int64(len(deleted)))
}

// usersChanged closes the connections that the changes no longer authorize. The current connection
// is closed after its reply.
func usersChanged(c *command.Ctx, changes ...acl.Change) {
	if c.Node.UsersChanged(changes, c.ID) {
		c.RequestClose()
	}
}

func aclGetUser(c *command.Ctx) {
	user := c.Node.Users.Get(string(c.Args[2]))
	if user == nil {
		c.Out.Null()
		return
	}
	perms := user.Permissions()
	selectors := perms.Selectors()
	// Only Valkey has the field "databases", so it is omitted for users that Redis could have.
	fields, databases := 3, perms.RestrictsDatabases()
	if databases {
		fields++
	}
	c.Out.Map(3 + fields)
	c.Out.BulkString("flags")
	bulks(c, c.Out.Set, perms.Flags())
	c.Out.BulkString("passwords")
	bulks(c, c.Out.Array, perms.Passwords())
	permissions(c, selectors[0], databases)
	c.Out.BulkString("selectors")
	c.Out.Array(len(selectors) - 1)
	for _, s := range selectors[1:] {
		c.Out.Map(fields)
		permissions(c, s, databases)
	}
}

func bulks(c *command.Ctx, begin func(int), texts []string) {
	begin(len(texts))
	for _, t := range texts {
		c.Out.BulkString(t)
	}
}

func permissions(c *command.Ctx, p acl.SelectorRules, databases bool) {
	c.WriteField("commands", p.Commands)
	c.WriteField("keys", p.Keys)
	c.WriteField("channels", p.Channels)
	if databases {
		c.WriteField("databases", p.Databases)
	}
}

func aclCat(c *command.Ctx) {
	categories := c.Table().Categories()
	switch len(c.Args) {
	case 2:
		bulks(c, c.Out.Array, categories)
	case 3:
		name := strings.ToLower(string(c.Args[2]))
		if !slices.Contains(categories, name) {
			c.Out.Error("ERR Unknown category '" + command.Excerpt(c.Args[2]) + "'")
			return
		}
		var in []string
		c.Table().EachRow(func(cmd *command.Command) {
			if slices.Contains(cmd.Categories, name) {
				in = append(in, cmd.Name)
			}
		})
		bulks(c, c.Out.Array, in)
	default:
		c.SubcommandSyntaxError("ACL")
	}
}

const maxPassBits = 4096

func aclGenPass(c *command.Ctx) {
	bits := int64(256)
	switch len(c.Args) {
	case 2:
	case 3:
		var ok bool
		if bits, ok = c.IntArg(2); !ok {
			return
		}
	default:
		c.SubcommandSyntaxError("ACL")
		return
	}
	if bits <= 0 || bits > maxPassBits {
		c.Out.Error(fmt.Sprintf("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to %d", maxPassBits))
		return
	}
	var random [maxPassBits / 8]byte
	_, _ = rand.Read(random[:]) // never fails (crypto/rand)
	c.Out.BulkString(hex.EncodeToString(random[:])[:(bits+3)/4])
}

func aclLog(c *command.Ctx) {
	count := int64(10)
	log := &c.Node.Users.Log
	switch {
	case len(c.Args) > 3:
		c.SubcommandSyntaxError("ACL")
		return
	case len(c.Args) == 3 && c.ArgIs(2, "reset"):
		log.Reset()
		c.Out.OK()
		return
	case len(c.Args) == 3:
		var ok bool
		if count, ok = c.IntArg(2); !ok {
			return
		}
	}
	entries := log.Newest(int(min(count, 1<<30)))
	c.Out.Array(len(entries))
	for _, e := range entries {
		c.Out.Map(10)
		c.WriteIntField("count", int(e.Count))
		c.WriteField("reason", e.Reason.String())
		c.WriteField("context", e.Context)
		c.WriteField("object", e.Object)
		c.WriteField("username", e.Username)
		c.Out.BulkString("age-seconds")
		c.Out.Double(time.Since(e.Updated).Truncate(time.Millisecond).Seconds())
		c.WriteField("client-info", e.Client)
		c.WriteIntField("entry-id", int(e.ID))
		c.WriteIntField("timestamp-created", int(e.Created.UnixMilli()))
		c.WriteIntField("timestamp-last-updated", int(e.Updated.UnixMilli()))
	}
}

func aclDryRun(c *command.Ctx) {
	user := c.Node.Users.Get(string(c.Args[2]))
	if user == nil {
		c.Out.Error("ERR User '" + command.Excerpt(c.Args[2]) + "' not found")
		return
	}
	request := c.Args[3:]
	cmd, _ := c.Table().Lookup(request)
	switch {
	case cmd == nil:
		c.Out.Error("ERR Command '" + command.Excerpt(request[0]) + "' not found")
		return
	case !cmd.ArityOK(len(request)):
		c.Out.Error("ERR wrong number of arguments for '" + cmd.Name + "' command")
		return
	}
	switch reason, at := c.DryRun(user, cmd, request); reason {
	case acl.Allowed:
		c.Out.OK()
	case acl.DeniedCommand:
		c.Out.BulkString(command.DenialText(reason, user, cmd))
	case acl.DeniedDatabase:
		c.Out.BulkString("User " + user.Name + " has no permissions to access database " + string(request[at]))
	default:
		c.Out.BulkString("User " + user.Name + " has no permissions to access the '" + string(request[at]) + "' " + reason.String())
	}
}

const errNoACLFile = "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER command " +
	"and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store users in the Redis configuration."

func aclLoad(c *command.Ctx) {
	if c.Node.Config.ACLFile() == "" {
		c.Out.Error(errNoACLFile)
		return
	}
	changes, err := c.Node.UserStore.LoadACLFile()
	if err != nil {
		c.Out.Error("ERR " + err.Error())
		return
	}
	usersChanged(c, changes...)
	c.Out.OK()
}

func aclSave(c *command.Ctx) {
	if c.Node.Config.ACLFile() == "" {
		c.Out.Error(errNoACLFile)
		return
	}
	if err := c.Node.UserStore.SaveACLFile(); err != nil {
		c.Out.Error("ERR There was an error trying to save the ACLs: " + err.Error())
		return
	}
	c.Out.OK()
}

func aclHelp(c *command.Ctx) {
	c.ReplyHelp("ACL",
		"CAT [<category>]", "    List the ACL categories, or the commands in <category>.",
		"DELUSER <username> [<username> ...]", "    Delete users and close their connections.",
		"DRYRUN <username> <command> [<arg> ...]", "    Check whether a user is permitted to run a command, without running it.",
		"GETUSER <username>", "    Return a user's permissions.",
		"GENPASS [<bits>]", "    Generate a random password of <bits> bits (default: 256).",
		"LIST", "    List the users and their rules in ACL file format.",
		"LOAD", "    Reload the users from the ACL file.",
		"LOG [<count> | RESET]", "    Show or clear recent permission denials and failed logins.",
		"SAVE", "    Save the users to the ACL file.",
		"SETUSER <username> <attribute> [<attribute> ...]", "    Create or modify a user.",
		"USERS", "    List all usernames.",
		"WHOAMI", "    Return the connection's username.")
}
