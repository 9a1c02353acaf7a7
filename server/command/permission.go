package command

import (
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/node"
)

// maxLoggedObject is the maximum number of bytes of a key or channel that ACL LOG records.
const maxLoggedObject = 128

// Values of the context field of ACL LOG.
const (
	contextTopLevel = "toplevel"
	contextMulti    = "multi"
	contextLua      = "lua"
)

// ACLError returns the error reply if the session's user is not permitted to send the request, or
// "".
func (s *Session) ACLError(n *node.Node, cmd *Command, args [][]byte) string {
	if s.user.Permissions().All() {
		return ""
	}
	context := contextTopLevel
	if s.InMulti {
		context = contextMulti
	}
	if reason := s.checkACL(n, cmd, args, context); reason != acl.Allowed {
		return "NOPERM " + DenialText(reason, s.user, cmd)
	}
	return ""
}

// DenialText describes a denied request with the texts of Redis 7.2 and, for databases, of Valkey.
func DenialText(reason acl.Reason, user *acl.User, cmd *Command) string {
	switch reason {
	case acl.DeniedCommand:
		return "User " + user.Name + " has no permissions to run the '" + cmd.Name + "' command"
	case acl.DeniedDatabase:
		return "No permissions to access database"
	}
	if cmd.Flags&WritesAllKeys != 0 {
		return "User " + user.Name + " has no permissions to write all keys, which the '" + cmd.Name + "' command needs"
	}
	return "No permissions to access a " + reason.String()
}

// EmulationError is like ACLError, for a command that a proxy applies only to the user's own keys.
func (s *Session) EmulationError(n *node.Node, cmd *Command, args [][]byte) string {
	if reason := s.checkRules(n, cmd, args, contextTopLevel, false); reason != acl.Allowed {
		return "NOPERM " + DenialText(reason, s.user, cmd)
	}
	return ""
}

// MayRunOnAnyKeys reports whether the session's user may run a command with any arguments.
func (s *Session) MayRunOnAnyKeys(cmd *Command) bool {
	perms, q := s.user.Permissions(), cmd.aclTemplate
	return perms.All() || cmd.Channels.Count == 0 && !perms.RestrictsDatabases() && perms.AllowsPrefixes(&q, []string{""}, true)
}

// aclErrorInExec is ACLError for a command that was permitted when it was queued.
func (s *Session) aclErrorInExec(n *node.Node, cmd *Command, args [][]byte) string {
	reason := ""
	switch s.checkACL(n, cmd, args, contextMulti) {
	case acl.Allowed:
		return ""
	case acl.DeniedDatabase:
		reason = "no permission"
	case acl.DeniedCommand:
		reason = "no permission to execute the command or subcommand"
	case acl.DeniedKey:
		reason = "no permission to touch the specified keys"
	case acl.DeniedChannel:
		reason = "no permission to access one of the channels used as arguments"
	}
	return "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. " +
		"This command is no longer allowed for the following reason: " + reason
}

// aclErrorInScript is ACLError for a command that a script calls.
func (s *Session) aclErrorInScript(n *node.Node, cmd *Command, args [][]byte) string {
	if reason := s.checkACL(n, cmd, args, contextLua); reason != acl.Allowed {
		return "ERR ACL failure in script: " + DenialText(reason, s.user, cmd)
	}
	return ""
}

// MayUseAllKeys reports whether the session's user may run the command on all keys. This is
// required if the names of the keys that it reads come from the data.
func (c *Ctx) MayUseAllKeys() bool { return c.user.Permissions().AllKeys(c.Cmd.index, c.DB) }

// RulesAllow reports whether the user could run the command if it were not Unrestricted.
func (c *Ctx) RulesAllow() bool {
	var q acl.Request
	c.Cmd.fillACLRequest(&q, c.Args)
	q.Unrestricted = false
	reason, _ := c.user.Permissions().Check(&q)
	return reason == acl.Allowed
}

// checkACL checks a request against the session's user, and logs a denial.
func (s *Session) checkACL(n *node.Node, cmd *Command, args [][]byte, context string) acl.Reason {
	return s.checkRules(n, cmd, args, context, cmd.Flags&WritesAllKeys != 0)
}

func (s *Session) checkRules(n *node.Node, cmd *Command, args [][]byte, context string, writesAllKeys bool) acl.Reason {
	perms := s.user.Permissions()
	if perms.All() {
		return acl.Allowed
	}
	cmd.fillACLRequest(&s.aclRequest, args)
	s.aclRequest.WritesAllKeys = writesAllKeys
	if perms.RestrictsDatabases() {
		cmd.addACLDatabases(&s.aclRequest, s.QueueDB(), n.Store.Databases())
	}
	reason, at := perms.Check(&s.aclRequest)
	if reason != acl.Allowed {
		object := cmd.Name
		if at > 0 {
			object = string(args[at][:min(len(args[at]), maxLoggedObject)])
		}
		s.auditDenial(n, cmd, args, reason.String(), at)
		logDenied(n, s.denial(reason, context, object, s.user.Name))
	}
	s.aclRequest.Args = nil
	return reason
}

// DryRun checks a request against a user's permissions without logging a denial. It returns the
// index of the denied argument, or 0. Arguments that are missing are not checked.
func (c *Ctx) DryRun(user *acl.User, cmd *Command, args [][]byte) (reason acl.Reason, at int) {
	argCount := len(args)
	if missing := max(cmd.Arity, -cmd.Arity) - argCount; missing > 0 { // finding keys relies on the arity
		args = append(slices.Clip(args), make([][]byte, missing)...)
	}
	var q acl.Request
	cmd.fillACLRequest(&q, args)
	cmd.addACLDatabases(&q, c.DB, c.Node.Store.Databases())
	q.Keys = slices.DeleteFunc(q.Keys, func(k acl.Key) bool { return k.At >= argCount })
	q.Channels[1] = min(q.Channels[1], argCount)
	return user.Permissions().Check(&q)
}

func (s *Session) denial(reason acl.Reason, context, object, user string) acl.Entry {
	return acl.Entry{Reason: reason, Context: context, Object: object, Username: user, Client: DescribeClient(&s.Client, time.Now())}
}

func logDenied(n *node.Node, denial acl.Entry) {
	n.Stats.Denied[denial.Reason].Add(1)
	n.Users.Log.Add(denial, n.Config.ACLLogMaxLen())
}

// fillACLRequest fills q with the ACL request for args. It reuses the slices of q.
func (c *Command) fillACLRequest(q *acl.Request, args [][]byte) {
	keys, databases := q.Keys[:0], q.Databases[:0]
	*q = c.aclTemplate
	q.Args, q.Databases = args, databases
	if at := c.soleKey; at > 0 && at < len(args) { // the common case
		q.Keys = append(keys, acl.Key{At: at, Read: c.uniformAccess.Read, Write: c.uniformAccess.Write})
		return
	}
	if n := c.Channels.Count; n != 0 {
		q.Channels = [2]int{1, len(args)}
		if n > 0 {
			q.Channels[1] = min(1+n, len(args))
		}
	}
	q.Keys = c.keyUses(args, keys)
}

// keyUses appends the keys of a request, with whether each is read or written.
func (c *Command) keyUses(args [][]byte, keys []acl.Key) []acl.Key {
	if len(c.Keys) == 0 || c.Flags&(Pubsub|RouteByFirstArg) != 0 { // shard channels are not keys
		return keys
	}
	if c.uniformAccess != nil && c.GetKeys == nil { // the common case
		var buf [16]int
		at, _ := c.Keys[0].find(buf[:0], args)
		for _, i := range at {
			keys = append(keys, acl.Key{At: i, Read: c.uniformAccess.Read, Write: c.uniformAccess.Write})
		}
		return keys
	}
	for _, k := range c.aclKeys(args) {
		flags := k.Flags
		if c.KeyFlags != nil {
			flags = c.KeyFlags(args)
		}
		use := keyUse(flags)
		use.At = k.Index
		keys = append(keys, use)
	}
	return keys
}

// aclKeys finds the keys in the same way as dispatch, so that the keys checked are the keys used.
func (c *Command) aclKeys(args [][]byte) []KeyUse {
	specified, _ := c.specifiedKeys(args)
	if c.GetKeys == nil {
		return specified
	}
	idx, _ := c.GetKeys(args)
	keys := make([]KeyUse, len(idx))
	for n, at := range idx {
		spec := &c.Keys[0]
		if n > 0 {
			spec = &c.Keys[len(c.Keys)-1]
		}
		keys[n] = KeyUse{at, spec.Flags}
		if i := slices.IndexFunc(specified, func(k KeyUse) bool { return k.Index == at }); i >= 0 {
			keys[n] = specified[i]
		}
	}
	return keys
}

// keyUse derives read and write access from the flags of a key specification.
func keyUse(flags []string) (k acl.Key) {
	for _, f := range flags {
		switch strings.ToLower(f) {
		case "access":
			k.Read = true
		case "insert", "delete", "update":
			k.Write = true
		}
	}
	return k
}
