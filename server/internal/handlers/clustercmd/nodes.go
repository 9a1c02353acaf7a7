package clustercmd

import (
	"fmt"
	"strings"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/node"
)

// This file implements the CLUSTER subcommands that report on this node and its known peers.

func clusterMyID(c *command.Ctx)      { c.Out.BulkString(string(c.Node.View().Self().ID)) }
func clusterMyShardID(c *command.Ctx) { c.Out.BulkString(string(c.Node.View().Self().ShardID)) }

func clusterInfo(c *command.Ctx) {
	var b strings.Builder
	InfoFields(c.Node, func(name string, value any) { fmt.Fprintf(&b, "%s:%v\r\n", name, value) })
	c.Out.Verbatim("txt", b.String())
}

// InfoFields calls field for each field of CLUSTER INFO.
func InfoFields(on *node.Node, field func(name string, value any)) {
	view := on.View()
	var size, suspected, failed int
	for _, n := range view.Nodes() {
		owned := 0
		for _, r := range n.Slots {
			owned += r.Len()
		}
		if owned > 0 {
			size++
		}
		if n.Fail {
			failed += owned
		} else if n.Suspected {
			suspected += owned
		}
	}
	state := "fail"
	if self := view.Self(); view.Up() && (len(self.Slots) == 0 || on.Serving()) {
		state = "ok"
	}
	sent, received := on.Cluster.Traffic()
	field("cluster_state", state)
	field("cluster_slots_assigned", view.Assigned())
	field("cluster_slots_ok", view.Assigned()-suspected-failed)
	field("cluster_slots_pfail", suspected)
	field("cluster_slots_fail", failed)
	field("cluster_known_nodes", len(view.Nodes()))
	field("cluster_size", size)
	field("cluster_current_epoch", view.CurrentEpoch())
	field("cluster_my_epoch", view.Self().Epoch)
	field("cluster_stats_messages_sent", sent)
	field("cluster_stats_messages_received", received)
	field("total_cluster_links_buffer_limit_exceeded", 0)
	directiveInfo(on, field)
	GroupInfo(on, field)
	sharedInfo(on, field)
	busInfo(on, field)
}

func clusterNodes(c *command.Ctx) {
	var b strings.Builder
	for _, n := range c.Node.Cluster.Nodes() {
		nodeLine(&b, n, c.Secure)
		if n.Myself {
			for _, mark := range c.Node.Cluster.Marks() {
				b.WriteString(" " + mark)
			}
		}
		b.WriteByte('\n')
	}
	c.Out.Verbatim("txt", b.String())
}

func nodeLine(b *strings.Builder, n *cluster.Node, secure bool) {
	fmt.Fprintf(b, "%s %s:%d@%d", n.ID, n.IP, n.ClientPort(secure), n.BusPort)
	if n.Hostname != "" {
		b.WriteString("," + n.Hostname)
	}
	link := "connected"
	if !n.Connected {
		link = "disconnected"
	}
	primary := "-"
	if n.Primary != "" {
		primary = string(n.Primary)
	}
	fmt.Fprintf(b, " %s %s %d %d %d %s", n.Flags(), primary, n.PingSent, n.PongReceived, n.Epoch, link)
	for _, r := range n.Slots {
		b.WriteString(" " + r.String())
	}
}

func clusterReplicas(c *command.Ctx) {
	n := findNode(c, 2)
	switch {
	case n == nil:
		return
	case n.Primary != "":
		c.Out.Error("ERR The specified node is not a master")
		return
	}
	var lines []string
	for _, r := range c.Node.Cluster.Nodes() {
		if r.Primary == n.ID {
			var b strings.Builder
			nodeLine(&b, r, c.Secure)
			lines = append(lines, b.String())
		}
	}
	c.Out.Array(len(lines))
	for _, line := range lines {
		c.Out.BulkString(line)
	}
}

func clusterFailureReports(c *command.Ctx) {
	n, ok := c.Node.Cluster.FailureReports(string(c.Args[2]))
	if !ok {
		c.Out.Error("ERR Unknown node " + string(c.Args[2]))
		return
	}
	c.Out.Int(int64(n))
}

func clusterLinks(c *command.Ctx) {
	var peers []*cluster.Node
	for _, n := range c.Node.Cluster.Nodes() {
		if !n.Myself && n.Connected {
			peers = append(peers, n)
		}
	}
	c.Out.Array(2 * len(peers))
	for _, n := range peers {
		link(c, "to", n)
		link(c, "from", n)
	}
}

// link writes the CLUSTER LINKS entry for one direction of a peer's traffic. Gossip uses UDP and
// short-lived connections, so the send buffers are always empty.
func link(c *command.Ctx, direction string, n *cluster.Node) {
	c.Out.Map(6)
	for _, pair := range [][2]string{{"direction", direction}, {"node", string(n.ID)}} {
		c.Out.BulkString(pair[0])
		c.Out.BulkString(pair[1])
	}
	c.Out.BulkString("create-time")
	c.Out.Int(n.Created)
	c.Out.BulkString("events")
	c.Out.BulkString("r")
	for _, name := range []string{"send-buffer-allocated", "send-buffer-used"} {
		c.Out.BulkString(name)
		c.Out.Int(0)
	}
}
