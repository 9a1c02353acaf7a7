package admin

// checkExcluded warns of nodes that serve nothing because the cluster has moved on without them.
func (a *assessment) checkExcluded() {
	const advice = "If it was replaced, stop it, move its data directory away, and add it again as an empty node."
	for i := range a.answers {
		switch n := &a.answers[i]; n.fields["cluster_excluded"] {
		case "superseded":
			a.warn("%s: superseded: the cluster was recovered without it; it keeps its data and serves nothing", n.Addr)
			a.suggest(advice, "")
		case "forgotten":
			a.warn("%s: the other nodes have forgotten it; it serves nothing", n.Addr)
			a.suggest(advice, "")
		case "diverged":
			a.warn("%s: its slot table differs from the majority's; it serves nothing until it has replaced the table", n.Addr)
		}
	}
}
