package cluster

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/internal/nodesconf"
)

// HasShardPeers reports whether the nodes.conf of a stopped node lists another member of its shard.
func HasShardPeers(files vfs.FS, configFile string) bool {
	was, err := nodesconf.Read(files, configFile)
	return err == nil && was != nil && was.HasShardPeers()
}
