package infocmd

import (
	"github.com/cairndb/cairn/server/internal/handlers/clustercmd"
	"github.com/cairndb/cairn/server/node"
)

// Fields returns the single-valued fields of INFO and CLUSTER INFO by name. Values are numbers,
// booleans, and strings such as "ok" and "up". Sections with several values per field (commands,
// errors, databases) are excluded. The caller must have pinned the store (Node.PinStore).
func Fields(n *node.Node) map[string]any {
	values := make(map[string]any, 300)
	set := func(name string, value any) { values[name] = value }
	stats := n.Store.Stats()
	w := infoWriter{store: &stats, sink: set}
	for _, write := range []func(*node.Node, *infoWriter){
		infoServer, infoTLS, infoClients, infoMemory, infoPersistence, infoStats, infoReplication, infoCPU, infoCluster, infoBackup, infoSearch, infoEngine,
	} {
		write(n, &w)
	}
	if n.Cluster != nil {
		clustercmd.InfoFields(n, set)
	}
	return values
}
