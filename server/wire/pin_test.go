package wire

import (
	"errors"
	"strings"
	"testing"
)

func TestPin(t *testing.T) {
	t.Parallel()
	formed := func(id, nodes string) Identity {
		return Identity{ClusterID: id, Nodes: strings.Split(nodes, ""), Slots: slotCount, Alone: len(nodes) == 1}
	}
	empty, standalone := Identity{Nodes: []string{"a"}, Alone: true}, Identity{Standalone: true}
	for name, c := range map[string]struct {
		admitted []Identity
		next     Identity
		want     error
	}{
		"all nodes replaced":     {[]Identity{formed("1", "ab")}, formed("1", "cd"), nil},
		"node changed clusters":  {[]Identity{formed("1", "ab")}, formed("2", "ac"), ErrOtherCluster},
		"joining node":           {[]Identity{formed("1", "ab")}, formed("", "abc"), nil},
		"soft reset":             {[]Identity{formed("1", "ab")}, empty, ErrNoCluster},
		"reset and given slots":  {[]Identity{formed("1", "ab")}, formed("", "a"), ErrOtherCluster},
		"standalone server":      {[]Identity{formed("1", "ab")}, standalone, ErrOtherCluster},
		"no evidence":            {[]Identity{formed("1", "ab")}, formed("", ""), ErrOtherCluster},
		"nothing to compare":     {[]Identity{formed("", "a")}, formed("", ""), nil},
		"without IDs":            {[]Identity{formed("", "ab"), formed("", "bc"), formed("", "cd")}, formed("", "xy"), ErrOtherCluster},
		"single node that grows": {[]Identity{formed("", "a"), formed("1", "ab")}, formed("2", "ab"), ErrOtherCluster},
		"before formation":       {[]Identity{empty, {Nodes: []string{"b"}, Slots: 9}, formed("1", "cd")}, formed("2", "ab"), ErrOtherCluster},
		"unassigned slots":       {[]Identity{{ClusterID: "1", Slots: 9}}, formed("2", "ab"), ErrOtherCluster},
		"standalone first":       {[]Identity{standalone, standalone}, formed("1", "ab"), ErrOtherCluster},
	} {
		var p Pin
		for _, id := range c.admitted {
			if err := p.Admit(id); err != nil {
				t.Errorf("%s: %+v: %v", name, id, err)
			}
		}
		if err := p.Admit(c.next); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
