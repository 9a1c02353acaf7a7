// Package gate lets requests wait for a decision, but not for ever.
//
// The code that decides shuts a gate, and opens the gate in the end. A request that meets a shut
// gate waits until it is worth looking again. When the gate's patience is over all requests are let
// go, and later ones are told at once to try again.
package gate

import (
	"sync"
	"time"
)

// Gate is shut by Shut. Its methods may be called by any goroutine.
type Gate struct {
	again chan struct{} // closed when it is worth looking again
	once  sync.Once
	timer *time.Timer
}

// Shut returns a gate that opens by itself when its patience is over.
func Shut(patience time.Duration) *Gate {
	g := &Gate{again: make(chan struct{})}
	g.timer = time.AfterFunc(patience, g.letGo)
	return g
}

// Wait returns a channel that is closed when it is worth looking again; nil when that time has
// come.
func (g *Gate) Wait() <-chan struct{} {
	select {
	case <-g.again:
		return nil
	default:
		return g.again
	}
}

// Open lets the waiting requests go. Idempotent.
func (g *Gate) Open() {
	g.timer.Stop()
	g.letGo()
}

func (g *Gate) letGo() { g.once.Do(func() { close(g.again) }) }

// Door is a gate that is shut by the first request that has to wait. The zero value is open.
type Door struct {
	mu   sync.Mutex
	gate *Gate
}

// Wait is Gate.Wait. The first call since Open shuts the gate and begins its patience; shut reports
// whether this call did.
func (d *Door) Wait(patience time.Duration) (wait <-chan struct{}, shut bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if shut = d.gate == nil; shut {
		d.gate = Shut(patience)
	}
	return d.gate.Wait(), shut
}

// Open lets the waiting requests go.
func (d *Door) Open() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.gate != nil {
		d.gate.Open()
		d.gate = nil
	}
}
