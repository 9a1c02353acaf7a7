package cluster

import (
	"context"
	"net"

	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// Stream kinds for Raft group traffic, requests within a shard, slot migration, pub/sub messages,
// ACL users, search, SETSLOT marks, key-by-key migration, storage reports, log reports,
// cluster-wide directives, shutdown notices and generated bus secrets.
const (
	kindGroup = gossip.FirstKind + iota
	kindShard
	kindMove
	kindMessages
	kindUsers
	kindSearch
	kindMarks
	kindKeys
	kindStorage
	kindLogs
	kindSettings
	kindStop
	kindSecrets
	kindPurge // requests to purge deleted data
)

// BusPort returns the port of the cluster bus.
func (c *Cluster) BusPort() int { return c.bus.Port() }

// Protected reports whether the bus accepts traffic only from the cluster's nodes.
func (c *Cluster) Protected() bool { return c.bus.Protected() }

// Traffic returns the bus's traffic counters.
func (c *Cluster) Traffic() (sent, received uint64) { return c.bus.Traffic() }

// HandleMoves registers the handler for slot migration streams.
func (c *Cluster) HandleMoves(fn func(from slotmap.NodeID, conn net.Conn)) {
	c.peers.Channel(kindMove).Handle(fn)
}

// CallKeyMigration sends a request to the other side of a key-by-key migration, which may execute
// it twice or late.
func (c *Cluster) CallKeyMigration(ctx context.Context, to slotmap.NodeID, request []byte) ([]byte, error) {
	return c.keyCalls.Call(ctx, to, request)
}

// HandleKeyMigration registers the handler for CallKeyMigration.
func (c *Cluster) HandleKeyMigration(fn func(from slotmap.NodeID, request []byte) ([]byte, error)) {
	c.keyHandler.Store(&fn)
}

func (c *Cluster) serveKeyMigration(from slotmap.NodeID, request []byte) ([]byte, error) {
	if fn := c.keyHandler.Load(); fn != nil {
		return (*fn)(from, request)
	}
	return nil, errNotServing
}

// DialMessages opens a stream that carries a node's pub/sub messages.
func (c *Cluster) DialMessages(ctx context.Context, to slotmap.NodeID) (net.Conn, error) {
	return c.peers.Channel(kindMessages).Dial(ctx, to)
}

// HandleMessages registers the handler for pub/sub streams.
func (c *Cluster) HandleMessages(fn func(from slotmap.NodeID, conn net.Conn)) {
	c.peers.Channel(kindMessages).Handle(fn)
}

// DialUsers opens a stream on which two nodes synchronize the cluster-wide ACL users.
func (c *Cluster) DialUsers(ctx context.Context, to slotmap.NodeID) (net.Conn, error) {
	return c.peers.Channel(kindUsers).Dial(ctx, to)
}

// HandleUsers registers the handler for ACL user streams.
func (c *Cluster) HandleUsers(fn func(conn net.Conn)) {
	c.peers.Channel(kindUsers).Handle(func(_ slotmap.NodeID, conn net.Conn) { fn(conn) })
}

// DialSearch opens a stream for search queries and index definitions.
func (c *Cluster) DialSearch(ctx context.Context, to slotmap.NodeID) (net.Conn, error) {
	return c.peers.Channel(kindSearch).Dial(ctx, to)
}

// HandleSearch registers the handler for search streams.
func (c *Cluster) HandleSearch(fn func(conn net.Conn)) {
	c.peers.Channel(kindSearch).Handle(func(_ slotmap.NodeID, conn net.Conn) { fn(conn) })
}
