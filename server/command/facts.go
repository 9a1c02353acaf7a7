package command

import "github.com/cairndb/cairn/server/node"

// Facts returns the fields of INFO and CLUSTER INFO that have one value, by their names there:
// numbers, truth values, and texts such as "ok" and "up". The sections with several values in a
// field (commands, errors, databases) are not among them. The caller is inside the node.
func Facts(n *node.Node) map[string]any {
	facts := make(map[string]any, 300)
	tell := func(name string, value any) { facts[name] = value }
	stats := n.Store.Stats()
	w := infoWriter{store: &stats, tell: tell}
	for _, write := range []func(*node.Node, *infoWriter){
		infoServer, infoTLS, infoClients, infoMemory, infoPersistence, infoStats, infoReplication, infoCPU, infoCluster, infoBackup, infoEngine,
	} {
		write(n, &w)
	}
	if n.Cluster != nil {
		clusterFacts(n, tell)
	}
	return facts
}

// Calls calls fn with the counters of each command that was sent since the start.
func Calls(n *node.Node, fn func(name string, calls *node.Calls)) {
	eachCommand(func(c *Command) {
		if s := n.Stats.Of(c.index); s.Total.Load() != 0 || s.Rejected.Load() != 0 || s.Failed.Load() != 0 {
			fn(c.Name, s)
		}
	})
}
