package clustercmd

import (
	"cmp"
	"context"
	"net"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// CAIRN.BUSSECRET is not a subcommand of CLUSTER, because applications are often given +cluster.
var busCommands = []*command.Command{{
	Name: "cairn.bussecret", Arity: -2, Run: busSecret,
	Flags: command.Admin | command.Unlocked | command.NoScript | command.NoMulti | command.Loading | command.Stale |
		command.SkipMonitor | command.SkipSlowlog,
	Group: "cluster", Since: "1.0.0", Complexity: "O(1)",
	Summary: "Exchanges generated bus secrets for CLUSTER MEET. Used internally between nodes.",
	Args:    []arg.Doc{arg.String("secrets"), arg.Token("nopass", "NOPASS").Opt()},
}}

func busSecret(c *command.Ctx) {
	cl, users := c.Node.Cluster, c.Node.Users
	nopass := len(c.Args) == 3 && c.ArgIs(2, "nopass") // the caller's clients need no password
	switch {
	case cl == nil:
		c.Out.Error(resp.ErrClusterOff)
		return
	case len(c.Args) > 2 && !nopass:
		c.SyntaxError()
		return
	case nopass && users.Restricted() && !users.RestrictedClusterWide():
		// Any client of such a member could read the cluster's data, and get the secret.
		c.Out.Error("ERR this cluster admits no node whose clients need no password: set requirepass on the new node")
		return
	}
	offer := string(c.Args[1])
	var answer string
	var err error
	c.Await(func(context.Context) { answer, err = cl.AdmitSecrets(offer) }, func(c *command.Ctx) {
		if err != nil {
			c.Out.Error("ERR " + err.Error())
			return
		}
		c.Out.BulkString(answer)
	})
}

// busInfo reports the CLUSTER INFO fields for the protection of the bus.
func busInfo(n *node.Node, field func(name string, value any)) {
	state, pending := n.Cluster.BusState()
	field("cluster_bus", string(state))
	if (state == cluster.BusClosing || state == cluster.BusClosed) && !n.Users.Restricted() {
		field("cluster_bus_nopass", 1)
	}
	var addrs []string
	for _, member := range pending {
		addrs = append(addrs, net.JoinHostPort(member.IP, strconv.Itoa(cmp.Or(member.Port, member.TLSPort))))
	}
	if len(addrs) > 0 {
		field("cluster_bus_pending", strings.Join(addrs, ","))
	}
}
