package policy

import (
	"slices"
	"testing"
)

func TestHungDiskNeedsAReplicaThatWillServe(t *testing.T) {
	t.Parallel()
	for _, m := range states("a", 3) {
		for _, m.Lagging = range []bool{false, true} {
			shard := []Member{base("p"), m}
			electable, _ := Rank(shard, Election)
			want := slices.Contains(electable, m.ID) && m.Storage.Usable() && !m.Silent && !m.Leaving && !m.Lagging
			if id, _ := Successor(shard, HungDisk); (id == m.ID) != want {
				t.Fatalf("got the successor %q with %+v", id, m)
			}
		}
	}
}
