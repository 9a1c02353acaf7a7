package topology

import (
	"testing"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// TestSuspicionsAreRateLimited checks that a primary repeats its suspicion until the dead node is
// marked as failed and rarely afterwards, and that a node without slots publishes none. In a large
// cluster, each new record version costs thousands of packets.
func TestSuspicionsAreRateLimited(t *testing.T) {
	t.Parallel()
	const timeout, dead = 1000, "d"
	for _, c := range []struct {
		name                     string
		slots                    string
		agreed                   bool // the other primary also suspects the node
		atLeast, atMost, suspect int
	}{
		{"primary with an unconfirmed suspicion", "0-5", false, 16, 21, 1},
		{"primary after the node has failed", "0-5", true, 6, 9, 1},
		{"node without slots", "", true, 0, 0, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			self := Record{ID: digitID("a"), Version: 1, Epoch: 1, BusPort: 1, Slots: ranges(c.slots)}
			tab := New(self, Settings{NodeTimeout: timeout * 1e6}, 0)
			others := map[string]Record{
				"b":  {ID: digitID("b"), Version: 1, Epoch: 2, BusPort: 1, Slots: ranges("6-9")},
				"c":  {ID: digitID("c"), Version: 1, Epoch: 3, BusPort: 1, Slots: ranges("10-12")},
				dead: {ID: digitID(dead), Version: 1, Epoch: 4, BusPort: 1},
			}
			for _, r := range others {
				tab.merge(&State{Sender: r.ID, Records: []Record{r}}, true, 0)
				tab.answered(r.ID, 0)
			}
			tab.Tick(0)
			tab.silent(digitID(dead), 0)
			before := tab.me().Version
			for now := int64(0); now <= 10*timeout; now += 100 {
				if c.agreed && now%timeout == 0 {
					for _, name := range []string{"b", "c"} {
						r := others[name]
						r.Version++
						r.Suspects = []slotmap.NodeID{digitID(dead)}
						others[name] = r
						tab.mergeRecords([]Record{r}, now)
					}
				}
				tab.Tick(now)
			}
			if published := int(tab.me().Version - before); published < c.atLeast || published > c.atMost {
				t.Errorf("%d new records in ten node timeouts, want %d to %d", published, c.atLeast, c.atMost)
			}
			if n := len(tab.me().Suspects); n != c.suspect {
				t.Errorf("the record lists %d suspects", n)
			}
			if failed := tab.peers[digitID(dead)].failed; failed != c.agreed {
				t.Errorf("got failed = %t, want the opposite", failed)
			}
		})
	}
}

// TestProbeResponseConfirmsPeer checks how a peer from nodes.conf is confirmed. Without a Raft
// group, its claims count only after a state exchange. With one, claims do not matter and a probe
// response is enough, so a hundred nodes that start at the same time need not all contact each
// other.
func TestProbeResponseConfirmsPeer(t *testing.T) {
	t.Parallel()
	tab := formedTable(t)
	grants := tab.grants
	for id, p := range tab.peers {
		if id == tab.self {
			continue
		}
		p.stored, tab.grants = true, nil
		if tab.answered(id, 1); !p.stored {
			t.Errorf("%s is confirmed without a Raft group", id)
		}
		tab.grants = grants
		if tab.answered(id, 2); p.stored {
			t.Errorf("%s is not confirmed with a Raft group", id)
		}
	}
}
