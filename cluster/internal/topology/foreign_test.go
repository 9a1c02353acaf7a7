package topology

import (
	"errors"
	"testing"

	"github.com/cairndb/cairn/cluster/slotmap"
)

func TestCheckCluster(t *testing.T) {
	t.Parallel()
	self, peer, stranger := digitID("a"), digitID("b"), digitID("c")
	ours, theirs := digitID("e"), digitID("f")
	for name, c := range map[string]struct {
		records []Record // the first is the sender's
		want    error
	}{
		"new or reset node":           {[]Record{{ID: stranger}}, nil},
		"forgotten member":            {[]Record{{ID: stranger, Group: ours}, {ID: self}}, nil},
		"second group in the cluster": {[]Record{{ID: peer, Group: theirs}, {ID: self}}, nil},
		"another cluster":             {[]Record{{ID: stranger, Group: theirs}}, ErrForeign},
		"joining another cluster":     {[]Record{{ID: stranger}, {ID: digitID("d"), Group: theirs}}, ErrForeign},
		"moved to another cluster":    {[]Record{{ID: peer, Group: theirs}}, ErrForeign},
		"stranger knows this node":    {[]Record{{ID: stranger, Group: theirs}, {ID: self, Group: ours}}, ErrForeign},
	} {
		for _, learned := range []slotmap.NodeID{ours, ""} {
			tab := New(Record{ID: self, Group: learned}, Settings{NodeTimeout: short}, 0)
			tab.accept(&Record{ID: peer, Version: 1, BusPort: 1, Group: ours}, 0)
			if err := tab.CheckCluster(&State{Sender: c.records[0].ID, Records: c.records}); !errors.Is(err, c.want) {
				t.Errorf("%s, own group %q: got %v, want %v", name, learned, err, c.want)
			}
		}
	}
}
