package command

import (
	"strings"

	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// MarkSentinelQuery records that a SENTINEL command has found the sole shard.
func (s *Session) MarkSentinelQuery() { s.askedSentinel = true }

// UsesOnlySentinel reports whether the connection treats this node purely as a Sentinel. INFO
// reports redis_mode:sentinel to such a connection, because StackExchange.Redis accepts no other
// server as a Sentinel. That client's data connections send SENTINEL MASTERS too, but only after
// CONFIG GET, so they still see a cluster.
func (s *Session) UsesOnlySentinel() bool { return s.askedSentinel && !s.usedDatabase }

// initNonClusterMode treats a new connection as not cluster-aware. If the node supports such
// clients and is a replica, the connection may read without READONLY, as it could on a standalone
// replica. A proxy is always cluster-aware.
func (s *Session) initNonClusterMode(n *node.Node) {
	unaware := !s.Proxied.Load()
	s.ClusterUnaware.Store(unaware)
	s.ReadOnlyMode = unaware && n.InSentinelMode() && n.View().Self().Primary != ""
}

// translateRedirect converts a redirection for a client that is not cluster-aware and closes its
// connection, so that it looks up the primary again. Such clients detect a failover by the READONLY
// error.
func (s *Session) translateRedirect(n *node.Node, text string) string {
	if !s.ClusterUnaware.Load() || !n.InSentinelMode() {
		return text
	}
	switch code, _, _ := strings.Cut(text, " "); code {
	case "MOVED":
		text = resp.ErrNotPrimary
	case "CLUSTERDOWN":
		text = resp.ErrNoPrimary
	default:
		return text
	}
	s.RequestClose()
	return text
}
