package conncmd

import (
	"net/netip"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

// docs/internals/proxy.md describes the protocol between "cairn proxy" and a node.

const proxyFlags = sessionFlags | command.NoScript | command.NoMulti | command.AllowBusy | command.Unrestricted

var proxyCommands = []*command.Command{{
	Name: "cairn.proxy", Arity: -2, Group: "connection", Since: "0.5.0", Complexity: "Depends on subcommand.",
	Summary: "Manages a connection that serves a proxy's client. Used internally by cairn proxy.",
	Sub: []*command.Command{
		{
			Name: "cairn.proxy|attach", Arity: 4, Flags: proxyFlags | command.NoAuth | command.AllowSubscribed, Run: proxyAttach,
			Categories: []string{"connection"}, Group: "connection", Since: "0.5.0", Complexity: "O(1)",
			Summary: "Resets the connection for a new client of a proxy.",
			Args:    []arg.Doc{arg.String("ip"), arg.String("ticket")},
		},
		{
			Name: "cairn.proxy|confine", Arity: 3, Flags: proxyFlags, Run: proxyConfine,
			Categories: []string{"connection"}, Group: "connection", Since: "0.5.0",
			Complexity: "O(N) where N is the number of the user's key patterns",
			Summary:    "Verifies that the user can access only keys with a prefix, and confines the connection to them.",
			Args:       []arg.Doc{arg.String("prefix")},
		},
		{
			Name: "cairn.proxy|sync", Arity: 2, Flags: proxyFlags | command.AllowSubscribed, Run: proxySync,
			Categories: []string{"connection"}, Group: "connection", Since: "0.5.0", Complexity: "O(N) where N is the number of nodes",
			Summary: "Waits until a subscriber has received the messages that any node has published so far.",
		},
		{
			// It has no further category, so that +@connection and +@fast do not grant it.
			Name: "cairn.proxy|ticket", Arity: 2, Flags: clientAdminFlags | command.NoMulti, Run: proxyTicket,
			Group: "connection", Since: "0.5.0", Complexity: "O(1)",
			Summary: "Returns the secret with which a proxy reports the addresses of its clients.",
		},
	},
}}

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

func proxyTicket(c *command.Ctx) { c.Out.BulkString(c.Node.ProxyTicket()) }
