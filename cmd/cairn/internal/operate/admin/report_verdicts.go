package admin

// ShardVerdict summarizes the availability and redundancy of a shard.
type ShardVerdict struct {
	FirstSlot int
	Available bool
	// HealthyReplicas counts those of the Replicas that are connected, synced and intact.
	Replicas, HealthyReplicas int
}

// ShardVerdicts returns a verdict for each shard, in slot order.
func (r *Report) ShardVerdicts() (verdicts []ShardVerdict) {
	for _, s := range r.Shards {
		v := ShardVerdict{FirstSlot: s.first, Available: r.State == "ok" && r.serves(s.Primary), Replicas: len(s.Replicas)}
		for _, n := range s.Replicas {
			if n.Health == "ok" && n.Storage == "" && !n.noData {
				v.HealthyReplicas++
			}
		}
		verdicts = append(verdicts, v)
	}
	return verdicts
}
