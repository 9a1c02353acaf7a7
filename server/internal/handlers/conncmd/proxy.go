package conncmd

import (
	"net/netip"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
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
			Name: "cairn.proxy|confine", Arity: 3, Flags: proxyFlags, Run: proxyConfine,
			Categories: []string{"connection"}, Group: "connection", Since: "1.0.0",
			Complexity: "O(N) where N is the number of the user's key patterns",
			Summary:    "Verifies that the user can access only keys with a prefix, and confines the connection to them.",
			Args:       []arg.Doc{arg.String("prefix")},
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
	if text := c.ACLError(c.Node, cmd, args); text != "" {
		c.Out.Error(text)
		return
	}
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
	c.Confine()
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
