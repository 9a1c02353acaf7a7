package sentinelcmd

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/node"
)

// The nodes of a single-shard cluster reply to SENTINEL from the state of their Raft group, so that
// clients that are not cluster-aware can find the primary. Fields and flags follow Redis Sentinel.

const (
	errNoSentinel      = "ERR A standalone node does not act as a Sentinel: run redis-sentinel, or create a single-shard cluster (cairn cluster create)"
	errNoName          = "ERR Set cluster-sentinel-name on all nodes to the master name that Sentinel clients use"
	errNoMaster        = "ERR No such master with that name"
	errSlotsUnassigned = "ERR No node owns all slots: the cluster is not complete"
)

// soleShard is the view of a single-shard cluster that Sentinel clients get.
type soleShard struct {
	name      string
	view      *cluster.View
	primary   *cluster.Node
	localHost string // address at which the client reached this node
	// voters is the number of Raft voters, which elect the primary. present is the number of those
	// that this node can reach, including itself.
	voters, present int
}

// findSoleShard returns the only shard. Unless there is exactly one, it replies with an error.
func findSoleShard(c *command.Ctx) (s soleShard, ok bool) {
	if c.Node.Cluster == nil {
		c.Out.Error(errNoSentinel)
		return s, false
	}
	s.name, s.view = c.Node.Config.ClusterSentinelName(), c.Node.View()
	if s.name == "" {
		c.Out.Error(errNoName)
		return s, false
	}
	if s.primary = node.SolePrimary(s.view); s.primary == nil {
		c.Out.Error(severalShards(s.view))
		return s, false
	}
	c.MarkSentinelQuery()
	s.localHost, _, _ = net.SplitHostPort(c.LAddr)
	status, _, _ := c.Node.Cluster.GroupStatus()
	s.voters = len(status.Voters)
	for _, id := range status.Voters {
		if n := s.view.Node(id); n != nil && (n.Myself || n.Connected && !n.Fail) {
			s.present++
		}
	}
	return s, true
}

func severalShards(v *cluster.View) string {
	shards := 0
	for _, n := range v.Nodes() {
		if len(n.Slots) > 0 {
			shards++
		}
	}
	if shards < 2 {
		return errSlotsUnassigned
	}
	return fmt.Sprintf("ERR This cluster has %d shards, so there is no single primary: use a cluster-aware client", shards)
}

// namedShard is like findSoleShard, for a command that names the primary in args[2].
func namedShard(c *command.Ctx) (s soleShard, ok bool) {
	if s, ok = findSoleShard(c); ok && string(c.Args[2]) != s.name {
		c.Out.Error(errNoMaster)
		return s, false
	}
	return s, ok
}

// knowsPrimary reports whether this node's view of the primary is reliable. A node that is
// partitioned from the majority must not direct clients to a primary that may have been replaced. A
// lone node has no voters.
func (s *soleShard) knowsPrimary() bool {
	return s.present > s.voters/2 || s.voters == 0 && s.view.Up()
}

// host returns the host at which clients reach a node.
func (s *soleShard) host(n *cluster.Node) string {
	host := node.DirectHost(n)
	if host == "" && n.Myself {
		return s.localHost
	}
	return host
}

func sentinelAddress(c *command.Ctx) {
	s, ok := findSoleShard(c)
	if !ok {
		return
	}
	if string(c.Args[2]) != s.name || !s.knowsPrimary() {
		c.Out.NullArray()
		return
	}
	c.Out.Array(2)
	c.Out.BulkString(s.host(s.primary))
	c.Out.BulkInt(int64(s.primary.ClientPort(c.Secure)))
}

func sentinelMaster(c *command.Ctx) {
	if s, ok := namedShard(c); ok {
		s.describe(c, s.primary)
	}
}

func sentinelMasters(c *command.Ctx) {
	if s, ok := findSoleShard(c); ok {
		c.Out.Array(1)
		s.describe(c, s.primary)
	}
}

func sentinelReplicas(c *command.Ctx) {
	s, ok := namedShard(c)
	if !ok {
		return
	}
	replicas := s.view.Replicas(s.primary.ID)
	c.Out.Array(len(replicas))
	for _, n := range replicas {
		s.describe(c, n)
	}
}

func sentinelOthers(c *command.Ctx) {
	s, ok := namedShard(c)
	if !ok {
		return
	}
	c.Out.Array(len(s.view.Nodes()) - 1)
	for _, n := range s.view.Nodes() {
		if !n.Myself {
			s.describeSentinel(c, n)
		}
	}
}

func sentinelMyID(c *command.Ctx) {
	if c.Node.Cluster == nil {
		c.Out.Error(errNoSentinel)
		return
	}
	c.Out.BulkString(c.Node.Cluster.MyID())
}

// sentinelQuorum counts the reachable Raft voters, because they perform failovers.
func sentinelQuorum(c *command.Ctx) {
	s, ok := namedShard(c)
	if !ok {
		return
	}
	if s.present <= s.voters/2 {
		c.Out.Error(fmt.Sprintf("NOQUORUM %d usable Sentinels. Not enough available Sentinels to reach the majority and authorize a failover", s.present))
		return
	}
	c.Out.Simple(fmt.Sprintf("OK %d usable Sentinels. Quorum and failover authorization can be reached", s.present))
}

// fields is an ordered list of names and values.
type fields [][2]string

func (f *fields) add(name string, value any) { *f = append(*f, [2]string{name, fmt.Sprint(value)}) }

func (f fields) reply(c *command.Ctx) {
	c.Out.Map(len(f))
	for _, field := range f {
		c.Out.BulkString(field[0])
		c.Out.BulkString(field[1])
	}
}

// state returns the fields that all descriptions start with. unusable marks a node as down even if
// it is reachable.
func (s *soleShard) state(c *command.Ctx, n *cluster.Node, name, role string, unusable bool) fields {
	flags, sincePong := []string{role}, int64(0)
	if !n.Myself {
		sincePong = max(0, time.Now().UnixMilli()-n.PongReceived)
	}
	if n.Fail || n.Suspected || unusable {
		flags = append(flags, "s_down")
	}
	if role == "master" && (n.Fail || unusable) {
		flags = append(flags, "o_down")
	}
	if !n.Connected && !n.Myself {
		flags = append(flags, "disconnected")
	}
	var f fields
	f.add("name", name)
	f.add("ip", s.host(n))
	f.add("port", n.ClientPort(c.Secure))
	f.add("runid", n.ID)
	f.add("flags", strings.Join(flags, ","))
	f.add("link-pending-commands", 0)
	f.add("link-refcount", 1)
	f.add("last-ping-sent", 0)
	f.add("last-ok-ping-reply", sincePong)
	f.add("last-ping-reply", sincePong)
	f.add("down-after-milliseconds", c.Node.Config.ClusterNodeTimeout().Milliseconds())
	return f
}

// describe writes the description of a primary or a replica.
func (s *soleShard) describe(c *command.Ctx, n *cluster.Node) {
	name, role := s.name, "master"
	health := node.ReplicaHealth{Down: !s.knowsPrimary()}
	if n != s.primary {
		health = c.Node.ReplicaHealth(s.view, n)
		name, role = net.JoinHostPort(s.host(n), strconv.Itoa(n.ClientPort(c.Secure))), "slave"
	}
	f := s.state(c, n, name, role, health.Down)
	f.add("info-refresh", 0)
	f.add("role-reported", role)
	f.add("role-reported-time", max(0, time.Now().UnixMilli()-n.Created))
	if n == s.primary {
		replicas := len(s.view.Replicas(n.ID))
		f.add("config-epoch", n.Epoch)
		f.add("num-slaves", replicas)
		f.add("num-other-sentinels", len(s.view.Nodes())-1)
		f.add("quorum", s.voters/2+1)
		f.add("failover-timeout", c.Node.Config.ClusterNodeTimeout().Milliseconds())
		f.add("parallel-syncs", max(1, replicas))
	} else {
		link, downTime, priority := "ok", time.Duration(0), 100
		if !health.Linked {
			link, downTime = "err", c.Node.LinkDownTime(n.ID)
		}
		if n.NoFailover {
			priority = 0
		}
		f.add("master-link-down-time", downTime.Milliseconds())
		f.add("master-link-status", link)
		f.add("master-host", s.host(s.primary))
		f.add("master-port", s.primary.ClientPort(c.Secure))
		f.add("slave-priority", priority)
		f.add("slave-repl-offset", n.Offset)
		f.add("replica-announced", 1)
	}
	f.reply(c)
}

// describeSentinel writes the description of a node in its role as a Sentinel.
func (s *soleShard) describeSentinel(c *command.Ctx, n *cluster.Node) {
	f := s.state(c, n, string(n.ID), "sentinel", false)
	f.add("last-hello-message", max(0, time.Now().UnixMilli()-n.PongReceived))
	f.add("voted-leader", "?")
	f.add("voted-leader-epoch", 0)
	f.reply(c)
}

func sentinelHelp(c *command.Ctx) {
	c.ReplyHelp("SENTINEL",
		"CKQUORUM <master-name>", "    Check whether enough nodes are reachable for a failover.",
		"GET-MASTER-ADDR-BY-NAME <master-name>", "    Return the address of the primary.",
		"GET-PRIMARY-ADDR-BY-NAME <primary-name>", "    Alias of GET-MASTER-ADDR-BY-NAME.",
		"MASTER <master-name>", "    Describe the primary.",
		"MASTERS", "    Describe the primary, as a list with one entry.",
		"MYID", "    Return this node's ID.",
		"PRIMARIES", "    Alias of MASTERS.",
		"PRIMARY <primary-name>", "    Alias of MASTER.",
		"REPLICAS <master-name>", "    Describe the replicas.",
		"SENTINELS <master-name>", "    Describe the other nodes.")
}
