package command

import (
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/node"
)

// RedisVersion is the Redis version that a node reports by default. Client libraries select
// features by it.
const RedisVersion = config.DefaultRedisVersion

// Replay describes the server whose commands a connection replays (CAIRN.REPLAY).
type Replay struct {
	// Version overrides redis-version unless it is 0.
	Version config.Version
	// Active is set for any source, and FromRedis only if the source is known to be Redis.
	Active, FromRedis bool
}

// Follows reports whether the command must behave as Redis has since the given release.
func (c *Ctx) Follows(release config.Version) bool {
	if c.Replay.Version != 0 {
		return c.Replay.Version >= release
	}
	return c.Node.Config.RedisVersion() >= release
}

// ModeName returns the node's mode as reported by HELLO and INFO.
func ModeName(n *node.Node) string {
	if n.Cluster != nil {
		return "cluster"
	}
	return "standalone"
}

// RoleName returns the node's role as reported by HELLO, INFO and ROLE.
func RoleName(n *node.Node) string {
	if n.Store.Following() {
		return "slave"
	}
	return "master"
}
