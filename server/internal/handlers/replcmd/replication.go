package replcmd

import (
	"context"
	"net"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/replication"
	"github.com/cairndb/cairn/server/command"
)

// replicaOf implements REPLICAOF.
func replicaOf(c *command.Ctx) {
	if c.Node.Cluster != nil {
		c.Out.Error("ERR REPLICAOF not allowed in cluster mode.")
		return
	}
	if c.Node.Failover.State() != "" {
		c.Out.Error("ERR REPLICAOF not allowed while failing over.")
		return
	}
	n := c.Node
	if c.ArgIs(1, "no") && c.ArgIs(2, "one") {
		awaitRole(c, func() error { return n.ReplicaOf("", 0) })
		return
	}
	port, err := strconv.ParseInt(string(c.Args[2]), 10, 64)
	host := string(c.Args[1])
	switch {
	case err != nil || port < 0 || port > 65535:
		c.Out.Error("ERR Invalid master port")
		return
	case host == "" || strings.ContainsAny(host, " \x00\r\n"):
		c.Out.Error("ERR Invalid master host")
		return
	}
	if h, p, ok := n.Config.ReplicaOf(); ok && strings.EqualFold(h, host) && p == int(port) {
		c.Out.Simple("OK Already connected to specified master")
		return
	}
	awaitRole(c, func() error { return n.ReplicaOf(host, int(port)) })
}

// awaitRole replies OK after the role has changed, which may require waiting for other clients'
// commands. Inside EXEC, which is how Sentinel sends it, it waits synchronously with the store
// unpinned; see awaitChange.
func awaitRole(c *command.Ctx, change func() error) {
	answer := func(c *command.Ctx, err error) {
		if err != nil {
			c.Fail(err)
			return
		}
		c.Out.OK()
	}
	var err error
	if c.InExec() {
		c.Node.WithoutStore(func() { err = change() })
		answer(c, err)
		return
	}
	c.Await(func(context.Context) { err = change() }, func(c *command.Ctx) { answer(c, err) })
}

// syncReplica hands the connection over to replication.
func syncReplica(c *command.Ctx) {
	if cl := c.Node.Cluster; cl != nil && cl.DataLost() {
		c.Out.Error("ERR This node has lost its data")
		return
	} else if cl != nil && cl.MayLackWrites() {
		c.Out.Error("ERR This node may have lost writes in a power failure and is waiting for a failover")
		return
	}
	args := command.CopyArgs(c.Args[1:])
	r, s := c.Node.Replication, c.Session
	c.Takeover = func(conn net.Conn) {
		s.Replica.Store(true)
		_ = r.HandleSync(conn, args) // HandleSync logs its errors
	}
}

// role implements ROLE. Clients that are not cluster-aware use it to verify the primary that they
// were directed to, so it waits for a promotion in progress.
func role(c *command.Ctx) {
	if c.InExec() || !c.ClusterUnaware.Load() || !c.Node.PromotionPending() {
		writeRole(c)
		return
	}
	c.Await(c.Node.AwaitPromotion, writeRole)
}

func writeRole(c *command.Ctx) {
	st := c.Node.Replication.Status()
	if !st.Primary {
		l := st.Link
		if l == nil { // no primary has been assigned yet
			l = &replication.LinkStatus{State: "none"}
		}
		offset := int64(-1)
		if l.Up {
			offset = int64(st.Offset)
		}
		c.Out.Array(5)
		c.Out.BulkString("slave")
		c.Out.BulkString(l.Host)
		c.Out.Int(int64(l.Port))
		c.Out.BulkString(l.State)
		c.Out.Int(offset)
		return
	}
	online := onlineReplicas(&st)
	c.Out.Array(3)
	c.Out.BulkString("master")
	c.Out.Int(int64(st.Offset))
	c.Out.Array(len(online))
	for _, r := range online {
		c.Out.Array(3)
		c.Out.BulkString(r.Address)
		c.Out.BulkInt(int64(r.Port))
		c.Out.BulkInt(int64(r.Written))
	}
}

func onlineReplicas(st *replication.Status) (online []replication.ReplicaStatus) {
	for _, r := range st.Replicas {
		if r.State == replication.Online {
			online = append(online, r)
		}
	}
	return online
}
