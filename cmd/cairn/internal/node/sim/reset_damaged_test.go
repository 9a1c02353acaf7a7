package sim

import (
	"testing"

	"github.com/cairndb/cairn/tools/durability"
)

// A node outside its cluster cannot be repaired, so its reset must not depend on a repair.
func TestResetErasesCorruptStore(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for name, part := range map[string]durability.Part{"table": durability.Data, "blob file": durability.Blob} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes := markedShard(t, s)
				h, replica := fillShard(t, nodes), nodes[1]
				s.Isolate(replica)
				h.flip(replica, part)
				do(t, replica, "CAIRN.SCRUB", "START")
				h.await(replica, "corrupt", func(s durability.ScrubStatus) bool { return !s.Intact() })
				do(t, replica, "CLUSTER", "RESET", "HARD")
				wantMarker(t, replica, false)
			})
		})
	}
}
