package role

import (
	"math/rand/v2"
	"testing"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// TestLagBounds compares the tracker with the exact times of a random series of writes.
func TestLagBounds(t *testing.T) {
	t.Parallel()
	const validity, interval = 4800, 30
	rng, members := rand.New(rand.NewPCG(1, 2)), []slotmap.NodeID{"a"}
	l := newLagTracker(term{base: 1, start: 1}, members)
	writtenAt := []int64{0} // by offset
	for now := int64(interval); now < 10*validity; now += interval {
		if idle := now/validity%3 == 2; !idle && rng.IntN(2) == 0 {
			writtenAt = append(writtenAt, now-rng.Int64N(interval))
		}
		end := uint64(len(writtenAt))
		l.advance(interval, validity, end, members)
		if len(l.samples) > lagResolution {
			t.Fatalf("%d samples", len(l.samples))
		}
		if got := l.lagOf("a", position{acked: end, down: true}, validity); got != lagSmall {
			t.Fatalf("at %d, a replica with all writes has lag %d", now, got)
		}
		for off := uint64(1); off < end; off++ {
			age, got := now-writtenAt[off], l.lagOf("a", position{acked: off}, validity)
			if age >= validity*2/3 && got != lagExcessive || age < validity*3/5 && got == lagExcessive ||
				age >= validity/3 && got == lagSmall || age < validity/4 && got != lagSmall {
				t.Fatalf("at %d, a replica that lacks a write of age %d has lag %d", now, age, got)
			}
		}
	}
}

func TestInheritedLag(t *testing.T) {
	t.Parallel()
	const validity = 1200
	for _, tc := range []struct {
		name   string
		id     slotmap.NodeID
		served int64
		end    uint64
		at     position
		want   lag
	}{
		{"down in an idle term", "a", 10 * validity, 210, position{down: true}, lagLarge},
		{"down at the first write", "a", 1, 220, position{gossiped: 200, down: true}, lagExcessive},
		{"about to connect", "a", 1, 220, position{gossiped: 200}, lagLarge},
		{"never connects", "a", 300, 220, position{gossiped: 200}, lagExcessive},
		{"catching up", "a", 299, 210, position{acked: 150}, lagLarge},
		{"catching up too slowly", "a", 300, 210, position{acked: 150}, lagExcessive},
		{"missed a whole term", "a", 1, 210, position{acked: 50}, lagExcessive},
		{"predecessor in an idle term", "former", 10 * validity, 210, position{down: true}, lagSmall},
		{"predecessor lacks a recent write", "former", 300, 220, position{down: true}, lagSmall},
		{"predecessor lacks an old write", "former", 800, 220, position{down: true}, lagExcessive},
		{"predecessor from an old snapshot", "former", 1, 210, position{acked: 50}, lagExcessive},
		{"new member", "new", 10 * validity, 220, position{}, lagSmall},
	} {
		l := newLagTracker(term{previous: 100, base: 200, start: 210, complete: []slotmap.NodeID{"former"}}, []slotmap.NodeID{"a", "former"})
		l.advance(tc.served, validity, tc.end, []slotmap.NodeID{"a", "former", "new"})
		if got := l.lagOf(tc.id, tc.at, validity); got != tc.want {
			t.Errorf("%s: lag %d, want %d", tc.name, got, tc.want)
		}
	}
}
