// Package keymigrate holds the state that MIGRATE commands share: the keys in flight, the stale
// copies that failed transfers leave on their target, the scan position in each migrating slot, and
// the connections to targets. Package cluster/migrate moves entire slots instead.
package keymigrate

import (
	"context"
	"log/slog"
	"net"
	"sync"

	"github.com/cairndb/cairn/cluster"
)

// Options configure a Manager.
type Options struct {
	Cluster *cluster.Cluster // nil in standalone mode
	// Dial connects to the client port of a target.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Workers is the number of workers that run commands. At most half of them run MIGRATE at a
	// time, so that a hung target cannot occupy all of them.
	Workers int
	Logger  *slog.Logger
}

// Manager is the state shared by MIGRATE commands.
type Manager struct {
	InFlight    InFlightKeys
	StaleCopies StaleCopies
	Cursors     SlotCursors
	Targets     Targets

	o        Options
	max      int
	deleters sync.WaitGroup // see DeleteStaleCopies
	ctx      context.Context
	cancel   context.CancelFunc

	mu      sync.Mutex
	running int
	left    chan struct{} // closed when a MIGRATE ends; nil if none is waiting
}

// New returns a Manager, which must be closed.
func New(o Options) *Manager {
	m := &Manager{o: o, max: max(1, o.Workers/2)}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Enter admits a MIGRATE. If too many are running, it returns a channel that is closed when one
// ends. It does not use a gate (cluster/gate), which can time out: a MIGRATE released early would
// occupy a worker that others need. The timeouts of the running commands bound the wait.
func (m *Manager) Enter() (wait <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.running < m.max {
		m.running++
		return nil
	}
	if m.left == nil {
		m.left = make(chan struct{})
	}
	return m.left
}

// Leave undoes Enter.
func (m *Manager) Leave() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running--
	if m.left != nil {
		close(m.left)
		m.left = nil
	}
}

// Context returns a context that is canceled when MIGRATE commands must stop waiting.
func (m *Manager) Context() context.Context { return m.ctx }

// Cancel interrupts the MIGRATE commands that are waiting for a target.
func (m *Manager) Cancel() { m.cancel() }

// Close calls Cancel, closes the cached connections, and waits for background work.
func (m *Manager) Close() {
	m.cancel()
	m.Targets.closeAll()
	m.deleters.Wait()
}
