package conncmd

import (
	"net/netip"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/resp"
)

// docs/internals/proxy.md describes the protocol between "cairn proxy" and a node.

const proxyFlags = sessionFlags | command.NoScript | command.NoMulti | command.AllowBusy | command.Unrestricted

var proxyCommands = []*command.Command{{
	Name: "cairn.proxy", Arity: -2, Group: "connection", Since: "1.0.0", Complexity: "Depends on subcommand.",
	Summary: "Manages a connection that serves a proxy's client. Used internally by cairn proxy.",
	Sub: []*command.Command{
		{
			Name: "cairn.proxy|allowed", Arity: 3, Flags: proxyFlags, Run: proxyAllowed,
			Categories: []string{"connection"}, Group: "connection", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Verifies that the user may run a command without keys, which the proxy emulates.",
			Args:    []arg.Doc{arg.String("command")},
		},
		{
			Name: "cairn.proxy|attach", Arity: 4, Flags: proxyFlags | command.NoAuth | command.AllowSubscribed, Run: proxyAttach,
			Categories: []string{"connection"}, Group: "connection", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Resets the connection for a new client of a proxy.",
			Args:    []arg.Doc{arg.String("ip"), arg.String("ticket")},
		},
		{
			Name: "cairn.proxy|check", Arity: -4, Flags: proxyFlags &^ command.Fast, Run: proxyCheck,
			Categories: []string{"connection"}, Group: "connection", Since: "1.0.0", Complexity: "O(N) where N is the number of arguments",
			Summary: "Verifies that the user may run the commands that the proxy is about to split.",
			Args:    []arg.Doc{arg.Block("request", arg.Integer("count"), arg.String("argument").Many()).Many()},
		},
		{
			Name: "cairn.proxy|confine", Arity: 3, Flags: proxyFlags, Run: proxyConfine,
			Categories: []string{"connection"}, Group: "connection", Since: "1.0.0",
			Complexity: "O(N) where N is the number of the user's key patterns",
			Summary:    "Verifies that the user can access only keys with a prefix, and confines the connection to them.",
			Args:       []arg.Doc{arg.String("prefix")},
		},
		{
			Name: "cairn.proxy|id", Arity: 2, Flags: proxyFlags, Run: func(c *command.Ctx) { c.Out.Int(int64(c.ID)) },
			Categories: []string{"connection"}, Group: "connection", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Returns the connection's ID, whatever the user's permissions.",
		},
		{
			Name: "cairn.proxy|mayflush", Arity: 3, Flags: proxyFlags&^(command.Fast|command.Loading) | command.Slow, Run: proxyMayFlush,
			Categories: []string{"connection"}, Group: "connection", Since: "1.0.0",
			Complexity: "O(N) where N is the number of keys in the slots of the protected prefixes",
			Summary:    "Verifies that FLUSHDB or FLUSHALL would not be denied.",
			Args:       []arg.Doc{arg.String("command")},
		},
		{
			Name: "cairn.proxy|openslots", Arity: 2, Flags: proxyFlags, Run: proxyOpenSlots,
			Categories: []string{"connection"}, Group: "connection", Since: "1.0.0", Complexity: "O(N) where N is the number of slots",
			Summary: "Lists the slots that the node is migrating or importing key by key.",
		},
		{
			Name: "cairn.proxy|protect", Arity: -3, Flags: proxyFlags, Run: proxyProtect,
			Categories: []string{"connection"}, Group: "connection", Since: "1.0.0", Complexity: "O(N) where N is the number of prefixes",
			Summary: "Denies the connection's flushes while keys with the prefixes exist.",
			Args:    []arg.Doc{arg.String("prefix").Many()},
		},
		{
			Name: "cairn.proxy|sync", Arity: 2, Flags: proxyFlags | command.AllowSubscribed, Run: proxySync,
			Categories: []string{"connection"}, Group: "connection", Since: "1.0.0", Complexity: "O(N) where N is the number of nodes",
			Summary: "Waits until a subscriber has received the messages that any node has published so far.",
		},
		{
			// The handler checks the permission, which +@connection and +@fast must not grant.
			Name: "cairn.proxy|ticket", Arity: 2, Flags: proxyFlags &^ command.Fast, Run: proxyTicket,
			Categories: []string{"admin", "dangerous"}, Group: "connection", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Returns the secret with which a proxy reports the addresses of its clients, or null without permission.",
		},
		{
			Name: "cairn.proxy|waiting", Arity: 3, Flags: proxyFlags, Run: proxyWaiting,
			Categories: []string{"connection"}, Group: "connection", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Reports whether a connection is blocked, and so has its position among the clients that wait for a key.",
			Args:    []arg.Doc{arg.Integer("client-id")},
		},
	},
}}

func proxyAllowed(c *command.Ctx) {
	cmd := c.Table().Find(c.Args[2])
	if cmd == nil || cmd.Sub != nil || len(cmd.Keys) > 0 || cmd.GetKeys != nil {
		c.Out.Error("ERR unknown command without keys '" + command.Excerpt(c.Args[2]) + "'")
		return
	}
	args := make([][]byte, max(cmd.Arity, -cmd.Arity)) // the check relies on the arity
	args[0] = c.Args[2]
	if text := c.EmulationError(c.Node, cmd, args); text != "" {
		c.Out.Error(text)
		return
	}
	c.Out.OK()
}

// proxyCheck replies with 1 if the commands would also be allowed with any other arguments.
func proxyCheck(c *command.Ctx) {
	unrestricted := true
	for rest := c.Args[2:]; len(rest) > 0; {
		n, ok := resp.ParseInt(rest[0])
		if !ok || n < 1 || n >= int64(len(rest)) {
			c.SyntaxError()
			return
		}
		args := rest[1 : 1+n]
		cmd, _ := c.Table().Lookup(args)
		if cmd == nil || !cmd.ArityOK(len(args)) {
			c.Out.Error("ERR unknown command or wrong number of arguments for '" + command.Excerpt(args[0]) + "'")
			return
		}
		if text := c.ACLError(c.Node, cmd, args); text != "" {
			c.Out.Error(text)
			return
		}
		unrestricted, rest = unrestricted && c.MayRunOnAnyKeys(cmd), rest[1+n:]
	}
	c.ReplyBool(unrestricted)
}

func proxyMayFlush(c *command.Ctx) {
	cmd, db := c.Table().Find(c.Args[2]), c.DB
	switch {
	case cmd != nil && cmd.Name == "flushall":
		db = command.AllDatabases
	case cmd == nil || cmd.Name != "flushdb":
		c.SyntaxError()
		return
	}
	if text := c.ACLError(c.Node, cmd, c.Args[2:]); text != "" {
		c.Out.Error(text)
	} else if c.MayFlushWith(cmd, c.Args[2:], db) {
		c.Out.OK()
	}
}

func proxyProtect(c *command.Ctx) {
	const maxBytes, argBytes = 1 << 20, 24 // the connection keeps them
	size := 0
	for _, prefix := range c.Args[2:] {
		size += len(prefix) + argBytes
	}
	if size > maxBytes {
		c.Out.Error("ERR too many prefixes")
		return
	}
	c.Protect(c.Args[2:])
	c.Out.OK()
}

func proxyAttach(c *command.Ctx) {
	origin := ""
	if c.Node.IsProxyTicket(c.Args[3]) {
		if ip, err := netip.ParseAddr(string(c.Args[2])); err == nil {
			origin = netip.AddrPortFrom(ip.Unmap().WithZone(""), 0).String()
		}
	}
	c.Attach(c.Node, origin)
	if c.Authed {
		c.Out.Simple("OPEN " + c.Node.RunID)
	} else {
		c.Out.Simple("LOCKED " + c.Node.RunID)
	}
}

func proxyConfine(c *command.Ctx) {
	if user := c.User(); !user.Permissions().ConfinedTo(string(c.Args[2])) {
		c.Out.Error("NOPERM User " + user.Name + " can access keys outside its namespace; replace its key patterns with ~" +
			command.Excerpt(c.Args[2]) + "*")
		return
	}
	c.Confine(c.Args[2])
	c.Out.OK()
}

// proxyTicket logs no denial, because every proxy asks, and works without a ticket.
func proxyTicket(c *command.Ctx) {
	if !c.RulesAllow() {
		c.Out.Null()
		return
	}
	c.Out.BulkString(c.Node.ProxyTicket())
}

func proxyOpenSlots(c *command.Ctx) {
	view := c.Node.View()
	var open []uint16
	if importing, migrating := view.Open(); importing || migrating {
		for slot := range uint16(keys.Slots) {
			if view.Importing(slot) || view.Migrating(slot) != nil {
				open = append(open, slot)
			}
		}
	}
	c.Out.Array(len(open))
	for _, slot := range open {
		c.Out.Int(int64(slot))
	}
}

func proxyWaiting(c *command.Ctx) {
	if id, ok := c.IntArg(2); ok {
		other, found := c.Node.Clients.Get(uint64(id))
		c.ReplyBool(found && other.CanUnblock())
	}
}
