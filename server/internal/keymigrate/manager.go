package keymigrate

import (
	"context"
	"log/slog"
	"net"
	"sync"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// Options configure a Manager.
type Options struct {
	Cluster *cluster.Cluster // nil in standalone mode
	Host    Host
	// Dial connects to the client port of a target.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Workers is the number of workers that run commands. At most half as many MIGRATE commands run
	// at a time, which limits the goroutines that a hung target can occupy.
	Workers int
	Logger  *slog.Logger
}

// Manager is the state shared by MIGRATE commands.
type Manager struct {
	InFlight InFlightKeys
	Cursors  SlotCursors
	Targets  Targets

	o       Options
	max     int
	tasks   sync.WaitGroup // see addTask
	erasing chan struct{}  // a semaphore of size maxErasers
	ctx     context.Context
	cancel  context.CancelFunc

	slotsMu   sync.Mutex // acquired after slot locks, and before mu
	outgoing  map[uint16]*outgoingSlot
	fences    map[uint16]*fence
	claims    map[*slotmap.Set]struct{} // see gather.go
	yielding  map[uint16]bool
	transfers uint64 // the number of the latest Transfer

	mu      sync.Mutex
	running int
	left    chan struct{} // closed when a MIGRATE ends; nil if none is waiting
}

// maxErasers limits the number of slots whose duplicates are erased at a time.
const maxErasers = 16

// New returns a Manager, which must be closed.
func New(o Options) *Manager {
	m := &Manager{
		o: o, max: max(1, o.Workers/2), erasing: make(chan struct{}, maxErasers),
		outgoing: make(map[uint16]*outgoingSlot), fences: make(map[uint16]*fence),
		claims: make(map[*slotmap.Set]struct{}), yielding: make(map[uint16]bool),
	}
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
	m.mu.Lock()
	m.cancel()
	m.mu.Unlock()
	m.Targets.closeAll()
	m.tasks.Wait()
}

// addTask makes Close wait for a call of tasks.Done. It returns false after Cancel.
func (m *Manager) addTask() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil {
		return false
	}
	m.tasks.Add(1)
	return true
}

// spawn runs fn in the background. It returns false after Cancel.
func (m *Manager) spawn(fn func()) bool {
	if !m.addTask() {
		return false
	}
	go func() {
		defer m.tasks.Done()
		fn()
	}()
	return true
}
