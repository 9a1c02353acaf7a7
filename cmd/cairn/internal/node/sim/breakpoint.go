package sim

import (
	"context"
	"time"
)

// Breakpoint holds a slot migration at one of its steps, so that a test can inject a fault there.
type Breakpoint struct {
	node              *Node
	step              string
	reached, released chan struct{}
}

// BreakAt holds the next migration that reaches a step on this node; see migrate.Options.OnStep.
// The migration continues after Release, or ends with the process.
func (n *Node) BreakAt(step string) *Breakpoint {
	b := &Breakpoint{node: n, step: step, reached: make(chan struct{}), released: make(chan struct{})}
	n.breakpoint.Store(b)
	return b
}

// Wait waits until a migration has reached the step, and fails the test after a minute.
func (b *Breakpoint) Wait() {
	s := b.node.sim
	s.t.Helper()
	select {
	case <-b.reached:
		s.Logf("%v has reached %s", b.node, b.step)
	case <-time.After(time.Minute):
		s.t.Fatalf("%v did not reach %s", b.node, b.step)
	}
}

// Release lets the migration continue.
func (b *Breakpoint) Release() { close(b.released) }

// pauseAtBreakpoint is called by a process at each step of a migration.
func (n *Node) pauseAtBreakpoint(alive context.Context, step string) {
	b := n.breakpoint.Load()
	if b == nil || b.step != step || alive.Err() != nil || !n.breakpoint.CompareAndSwap(b, nil) {
		return
	}
	close(b.reached)
	select {
	case <-b.released:
	case <-alive.Done():
	}
}
