package replication

import (
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/tools/bubble"
)

// gateTest is a primary whose term starts at offset 100, and which awaits replica a.
type gateTest struct {
	*Acks
	t *testing.T
	a *session
}

func runGate(t *testing.T, name string, test func(g *gateTest)) {
	t.Run(name, func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) {
			g := &gateTest{new(Acks), t, &session{hello: hello{nodeID: "a"}}}
			g.SetRule(Rule{Bound: true, Wait: []string{"a"}})
			g.BeginTerm(100)
			g.join(g.a)
			g.expect(101, false) // the replica lacks the start of the term
			g.ack(101)
			time.Sleep(time.Minute)
			test(g)
		})
	})
}

func (g *gateTest) ack(off engine.Offset) { g.update(g.a, ackState{off, off, off}) }

func (g *gateTest) expect(off engine.Offset, want bool) {
	g.t.Helper()
	if got := g.Released(off) || g.Release(off, off, 0); got != want {
		g.t.Fatalf("releasing %d: got %v, want %v", off, got, want)
	}
}

func TestGate(t *testing.T) {
	t.Parallel()
	runGate(t, "lag limit", func(g *gateTest) {
		g.expect(200, true)
		time.Sleep(MaxLag - 1)
		g.expect(300, true)
		time.Sleep(time.Nanosecond)
		g.expect(301, false)
		g.expect(300, true)
		opened := false
		g.OnReleasable(301, 0, func(error) { opened = true })
		if g.ack(199); opened {
			g.t.Fatal("the gate has opened for a replica that lacks the oldest release")
		}
		if g.ack(200); !opened {
			g.t.Fatal("the gate has not opened")
		}
		g.expect(301, true)
	})
	runGate(t, "stall", func(g *gateTest) {
		g.leave(g.a)
		if p := g.Progress("a"); p.Linked || p.Lacks {
			g.t.Fatalf("got %+v for a current replica that has disconnected", p)
		}
		for off := range engine.Offset(2 * maxSamples) {
			g.expect(200+off, time.Duration(off)*sampleInterval < MaxLag)
			time.Sleep(sampleInterval)
		}
		if p := g.Progress("a"); p.Lag < 2*maxSamples*sampleInterval || !g.Stalled() {
			g.t.Fatalf("got %+v; stalled: %v", p, g.Stalled())
		}
		if g.SetRule(Rule{Bound: true}); g.Stalled() {
			g.t.Fatal("the stall outlasts the replica's removal")
		}
		g.expect(1000, true)
	})
	runGate(t, "store-wide change", func(g *gateTest) {
		g.RequireAfter(101)
		g.expect(200, false)
		g.ack(200)
		g.expect(300, true)
	})
	runGate(t, "stopping replica", func(g *gateTest) {
		g.SetRule(Rule{Wait: []string{"a"}, Stopping: []string{"a"}})
		g.expect(200, false)
		g.ack(200)
		g.expect(200, true)
		g.expect(201, false)
	})
	runGate(t, "restored replica", func(g *gateTest) {
		g.leave(g.a)
		g.join(&session{hello: hello{nodeID: "a"}})
		g.expect(200, false)
	})
	runGate(t, "offset of another store", func(g *gateTest) {
		if g.Release(9000, 101, 0); g.Released(102) || g.Progress("a").Lacks {
			g.t.Fatal("an offset beyond the log was recorded")
		}
	})
	runGate(t, "WAIT counts only the set", func(g *gateTest) {
		g.SetRule(Rule{Outside: []string{"a"}})
		counted := false
		g.OnAcked(101, 1, Written, func(error) { counted = true })
		if counted || !g.TakeDemand() {
			g.t.Fatal("a replica outside the set was counted, or is not asked to join")
		}
		if g.SetRule(Rule{}); !counted {
			g.t.Fatal("a member of the set was not counted")
		}
	})
}
