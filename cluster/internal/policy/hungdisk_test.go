package policy

import (
	"slices"
	"testing"
)

func TestHungDiskNeedsAReplicaThatWillServe(t *testing.T) {
	t.Parallel()
	decision{subject: "a", reads: purposes["HungDisk"].candidacy, decide: func(shard []Member, m *Member) (bool, string) {
		electable, _ := Rank(shard, Election)
		want := slices.Contains(electable, m.ID) && m.Storage.Usable() && !m.Silent && !m.Leaving && !m.Lagging
		if ids, _ := Rank(shard, HungDisk); slices.Contains(ids, m.ID) != want {
			return !want, "the candidates are not the replicas that would be elected and could serve"
		}
		return want, ""
	}}.run(t, "replica")
}
