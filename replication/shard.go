package replication

import (
	"errors"
	"strings"
)

// A replica connects to an address, at which it may find a node with a new disk or a member of
// another shard. A sync from that node would destroy the replica's data just when it is needed for
// a failover. In a cluster, the replica therefore names its shard, and any other node rejects it.

var errOtherShard = errors.New("this node does not have the data of the replica's shard")

func (m *Manager) shard() (id string, hasData bool) {
	if m.o.Shard == nil {
		return "", false
	}
	return m.o.Shard()
}

func (m *Manager) checkShard(h *hello) error {
	if id, hasData := m.shard(); h.shard != "" && (h.shard != id || !hasData) {
		return errOtherShard
	}
	return nil
}

func parseShard(caps []string) string {
	for _, c := range caps {
		if id, ok := strings.CutPrefix(c, capShard); ok {
			return id
		}
	}
	return ""
}
