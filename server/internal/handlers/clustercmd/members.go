package clustercmd

import (
	"fmt"
	"net"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
)

// This file implements the CLUSTER subcommands for membership and roles: MEET, FORGET, RESET,
// REPLICATE and FAILOVER.

func clusterBumpEpoch(c *command.Ctx) {
	epoch, changed, err := c.Node.Cluster.Bump()
	switch {
	case err != nil:
		c.Out.Error("ERR " + err.Error())
	case changed:
		c.Out.Simple(fmt.Sprintf("BUMPED %d", epoch))
	default:
		c.Out.Simple(fmt.Sprintf("STILL %d", epoch))
	}
}

func clusterSetConfigEpoch(c *command.Ctx) {
	epoch, ok := c.IntArg(2)
	if !ok {
		return
	}
	if epoch < 0 {
		c.Out.Error(fmt.Sprintf("ERR Invalid config epoch specified: %d", epoch))
		return
	}
	replyChange(c, c.Node.Cluster.SetEpoch(uint64(epoch)))
}

func clusterMeet(c *command.Ctx) {
	if len(c.Args) > 5 {
		unknownSubcommand(c)
		return
	}
	ports := [2]int64{}
	for i, kind := range []string{"base", "bus"} {
		if 3+i >= len(c.Args) {
			ports[1] = ports[0] + 10000
			break
		}
		n, ok := types.ParseInt(c.Args[3+i])
		if !ok {
			c.Out.Error(fmt.Sprintf("ERR Invalid TCP %s port specified: %s", kind, c.Args[3+i]))
			return
		}
		ports[i] = n
	}
	ip := string(c.Args[2])
	if net.ParseIP(ip) == nil || !isPort(ports[0]) || !isPort(ports[1]) {
		c.Out.Error(fmt.Sprintf("ERR Invalid node address specified: %s:%s", ip, c.Args[3]))
		return
	}
	verdict, stopping := c.Node.Meet(ip, int(ports[0]), int(ports[1]), c.Login()), c.Node.Cluster.WaitContext()
	if verdict == nil || c.Txn != nil { // a transaction must not wait; the node logs a rejection
		c.Out.OK()
		return
	}
	awaitChange(c, func() error {
		select {
		case err := <-verdict:
			return err
		case <-stopping.Done():
			return epoch.ErrClosed
		}
	})
}

func isPort(n int64) bool { return n > 0 && n <= 65535 }

// unknownSubcommand writes Redis's error for arguments that match no form of a subcommand.
func unknownSubcommand(c *command.Ctx) {
	c.Out.Error(fmt.Sprintf("ERR unknown subcommand or wrong number of arguments for '%s'. Try CLUSTER HELP.", c.Args[1]))
}

func clusterForget(c *command.Ctx) {
	id, cl := string(c.Args[2]), c.Node.Cluster
	awaitChange(c, func() error { return cl.Forget(id) })
}

func clusterReset(c *command.Ctx) {
	hard := len(c.Args) == 3 && c.ArgIs(2, "hard")
	switch {
	case len(c.Args) > 3:
		unknownSubcommand(c)
		return
	case len(c.Args) == 3 && !hard && !c.ArgIs(2, "soft"):
		c.SyntaxError()
		return
	}
	n := c.Node
	reset, err := n.NewReset(), n.CheckReset()
	switch {
	case err != nil:
		replyChange(c, err)
	case n.View().Self().Primary != "" || n.Cluster.Formed():
		awaitChange(c, func() error {
			awaitSubscribers, end := n.MoveSubscribers()
			defer end()
			awaitSubscribers()
			return reset.Finish(n.Cluster.Leave(hard, func() error {
				n.PinStore()
				defer n.UnpinStore()
				return reset.Begin()
			}))
		})
	default: // a primary, so only its keys need another check
		var replica bool
		withWorldLock(c, func() { replica, err = n.Cluster.Leave(hard, reset.Begin) })
		awaitChange(c, func() error { return reset.Finish(replica, err) })
	}
}

func clusterSaveConfig(c *command.Ctx) { replyChange(c, c.Node.Cluster.Save()) }

// findNode returns the node that args[i] names, or replies with an error and returns nil.
func findNode(c *command.Ctx, i int) *cluster.Node {
	n := c.Node.View().Node(slotmap.NodeID(c.Args[i]))
	if n == nil {
		c.Out.Error("ERR Unknown node " + string(c.Args[i]))
	}
	return n
}

func clusterReplicate(c *command.Ctx) {
	n := findNode(c, 2)
	switch {
	case n == nil:
	case n.Myself:
		c.Out.Error("ERR Can't replicate myself")
	case c.Node.View().Self().Primary == "" && c.Node.HasKeys():
		c.Out.Error("ERR To set a master the node must be empty and without assigned slots.")
	default:
		cl := c.Node.Cluster
		awaitChange(c, func() error { return cl.Replicate(string(n.ID)) })
	}
}

func clusterFailover(c *command.Ctx) {
	if len(c.Args) > 3 {
		unknownSubcommand(c)
		return
	}
	mode := cluster.FailoverManual
	if len(c.Args) == 3 {
		switch {
		case c.ArgIs(2, "force"):
			mode = cluster.FailoverForce
		case c.ArgIs(2, "takeover"):
			mode = cluster.FailoverTakeover
		default:
			c.SyntaxError()
			return
		}
	}
	cl := c.Node.Cluster
	awaitChange(c, func() error { return cl.Failover(mode) })
}

// clusterRecover implements CLUSTER RECOVER.
func clusterRecover(c *command.Ctx) {
	cl := c.Node.Cluster
	awaitChange(c, cl.Recover)
}
