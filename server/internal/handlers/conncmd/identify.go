package conncmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

var identifyCommands = []*command.Command{{
	Name: "cairn.identify", Arity: 2, Run: identify,
	Flags:      sessionFlags | command.NoAuth | command.NoScript | command.NoMulti | command.AllowBusy | command.SkipMonitor,
	Categories: []string{"connection"}, Group: "connection", Since: "1.0.0", Complexity: "O(N) where N is the number of nodes",
	Summary: "Returns hashes of the cluster's IDs, which a client checks before it sends a password.",
	Args:    []arg.Doc{arg.String("nonce")},
}}

// maxNonce bounds the work for an unauthenticated client. The nonce is hashed once for each ID.
const maxNonce = 64

func identify(c *command.Ctx) {
	if len(c.Args[1]) > maxNonce {
		c.Out.Error("ERR the nonce is longer than 64 bytes")
		return
	}
	proof := c.Node.Proof()
	proof.NeedsLogin = !c.Authenticated(c.Node)
	c.Out.BulkString(proof.Encode(string(c.Args[1])))
}
