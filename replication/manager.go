package replication

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/engine/wake"
)

// ErrClosed indicates that the manager is closed or is replacing its store.
var ErrClosed = errors.New("replication: closed")

// Options holds the immutable configuration of a Manager.
type Options struct {
	// Login, if set, calls auth with the passwords to try at addr, in place of Settings.Password.
	Login func(addr string, auth func(password string) error) error
	// NodeID identifies the node to its primary.
	NodeID string
	// CurrentID, if set, overrides NodeID for each connection. CLUSTER RESET HARD changes the ID.
	CurrentID func() string
	// Shard returns the ID of the node's shard, and whether the node has that shard's data. The ID is
	// empty outside a cluster. Shard may be nil.
	Shard func() (id string, hasData bool)
	// Members returns the node IDs of the other members of this primary's shard, including those
	// that are down. It is nil outside a cluster.
	Members func() []string
	// Dir and FS locate the store's directory.
	Dir string
	FS  vfs.FS
	// LogSegmentBytes is the segment size of a fetched log.
	LogSegmentBytes int64
	// Replace closes the store, calls swap with its directory and options, and reopens it as a
	// follower (engine.Options.Follow), even if swap failed. If the store was reopened, Replace
	// returns it together with swap's error. Otherwise it returns a nil store.
	Replace func(ctx context.Context, swap func(dir string, o engine.Options) error) (*engine.Store, error)
	// Dial connects to a primary. If nil, plain TCP is used.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// OnMessage receives the primary's messages (see Publish) in order. It must not block, or
	// retain or modify the bytes. If nil, the node does not request messages.
	OnMessage func(message []byte)
	// AckNote returns up to 512 KiB that a replica appends to its next acknowledgement. OnAckNote
	// receives them on the primary, unless they are empty, and must not retain them. Both may be nil,
	// and must not block.
	AckNote   func() []byte
	OnAckNote func(note []byte)
	// OnCompared receives, on a replica, the verdicts of each call of Compare on its primary. It may
	// be nil, and must not block.
	OnCompared func(equal, different []uint16)
	// SamePrimary reports whether this replica's data came from its current primary, with no
	// failover since. If nil, the primary is identified by its address, which is saved in Dir.
	SamePrimary func() bool
	// BeforeSync is called whenever a primary has accepted this replica, before the store changes.
	// An error fails the attempt. It may be nil.
	BeforeSync func() error
	// BeforeDiscard is called before this replica discards the records of s from an offset on,
	// which its primary lacks. s does not change during the call. Every attempt to sync calls it
	// again, and an error fails the attempt. It may be nil.
	BeforeDiscard func(ctx context.Context, s *engine.Store, from engine.Offset) error
	// BeforeLogDiscard is called before a sync or a repair replaces this replica's log, which has the
	// primary's history up to common. An error fails the attempt. It may be nil.
	BeforeLogDiscard func(ctx context.Context, common engine.Offset) error
	// BeforeInstall is called before fetched files replace the closed store. It may be nil.
	BeforeInstall func()
	// Differs reports whether this node's data is known to differ from another member's. It may be
	// nil.
	Differs func() bool
	// OnSetAside is called when a resync in place has begun, and the node is no longer a copy of
	// its shard. It may be nil.
	OnSetAside func()
	// Logger receives log output. If nil, the output is discarded.
	Logger *slog.Logger
}

// Compression determines when the stream is compressed.
type Compression uint8

// Compression modes.
const (
	CompressAuto Compression = iota // compress except over loopback
	CompressYes
	CompressNo
)

// Settings holds the configuration that may change at run time.
type Settings struct {
	User, Password string // masteruser, masterauth
	// Address and Port are where clients reach the node (replica-announce-ip,
	// replica-announce-port). If Address is empty, the source address of the connection is used.
	Address     string
	Port        int
	PingPeriod  time.Duration // repl-ping-replica-period; capped at 500 ms
	Timeout     time.Duration // repl-timeout
	SyncRate    int64         // full sync bytes per second; 0 is unlimited
	Compression Compression
	// MaxHeld limits the log bytes held for a replica that lags, apart from those that accumulated
	// during its full sync. With 0, only disk space limits them.
	MaxHeld uint64
}

// DefaultSettings returns Redis's defaults.
func DefaultSettings() Settings {
	return Settings{PingPeriod: 10 * time.Second, Timeout: 60 * time.Second, MaxHeld: 16 << 30}
}

// Manager runs replication on a node. It serves replicas, and may itself replicate from a primary.
//
// Lock order: roleMu, mu, acks.mu. roleMu is held during role changes, which can take arbitrarily
// long.
type Manager struct {
	o         Options
	settings  atomic.Pointer[Settings]
	acks      Acks
	outboxes  outboxes
	pause     pause
	tail      tail
	comparing chan struct{} // holds a token during Compare

	roleMu         wake.Mutex
	stopDiscarding func() // see discardInBackground; guarded by roleMu

	mu              sync.Mutex
	sessionsChanged time.Time // when a replica last connected or disconnected
	store           *engine.Store
	sessions        map[*session]context.CancelFunc
	copies          map[*session]context.CancelFunc // sessions of repairs, which are not replicas
	retained        map[string]*retained
	link            *link
	replacing       bool
	closed          bool
	active          sync.WaitGroup     // sessions
	flushed         chan struct{}      // see flush
	primaryTerm     context.Context    // see PrimaryTerm; changed under roleMu, too
	endPrimaryTerm  context.CancelFunc // guarded by roleMu

	// primarySynced is the offset up to which pings have shown that the writer of this node's log
	// has synced it. It outlives a link, because every election stops the link.
	primarySynced atomic.Uint64
	settled       settledOffset
	// discarded is set once this node has agreed to discard records that its primary lacks.
	discarded atomic.Bool
	// awaited is the offset of the last call of AwaitReplicas, or 0.
	awaited atomic.Uint64
	// syncRejectedAt is when corruption last prevented a full sync, by wake.Nanos.
	syncRejectedAt atomic.Int64

	filling     atomic.Bool
	smallRepair int64 // defaults to the constant; tests change it under mu

	fullSyncs, partialOK, partialErr, slotSyncs atomic.Uint64 // as a primary
	rewinds, slotRepairs                        atomic.Uint64 // as a replica
	// Bytes of full syncs and slot repairs, as a replica.
	fetched, reused atomic.Uint64
}

// NewManager returns a manager for an open store. If the store is a follower, the caller must call
// ReplicaOf.
func NewManager(store *engine.Store, o Options, s Settings) *Manager {
	o.FS = cmp.Or(o.FS, vfs.Default)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Dial == nil {
		o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	m := &Manager{o: o, store: store, sessions: map[*session]context.CancelFunc{}, retained: map[string]*retained{}, smallRepair: smallRepair}
	m.copies, m.comparing = map[*session]context.CancelFunc{}, make(chan struct{}, 1)
	m.stopDiscarding = func() {}
	m.beginPrimaryTerm()
	m.SetSettings(s)
	m.filling.Store(store.Resyncing() != nil || store.Following() && store.End() == 0)
	m.discardUnusedResync()
	if !store.Following() {
		m.forgetSource()
	}
	return m
}

// SetSettings applies the settings immediately. Per-connection settings (compression, password,
// address) take effect with the next connection.
func (m *Manager) SetSettings(s Settings) {
	d := DefaultSettings()
	if s.PingPeriod <= 0 {
		s.PingPeriod = d.PingPeriod
	}
	if s.Timeout <= 0 {
		s.Timeout = d.Timeout
	}
	m.settings.Store(&s)
}

func (m *Manager) timeout() time.Duration { return m.settings.Load().Timeout }

func (m *Manager) notice(msg string, args ...any) {
	notice.Log(m.o.Logger, msg, args...)
}

// Acks returns the tracker of the connected replicas' acknowledgements.
func (m *Manager) Acks() *Acks { return &m.acks }

// GoodReplicas returns the number of online replicas that have sent an acknowledgement within
// maxLag (min-replicas-to-write, min-replicas-max-lag).
func (m *Manager) GoodReplicas(maxLag time.Duration) (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for s := range m.sessions {
		if s.online() && s.lag() <= maxLag {
			n++
		}
	}
	return n
}

// Filling reports whether this replica lacks some of its initial data. Until it has all, its data
// does not match any state of the primary that a client could have seen.
func (m *Manager) Filling() bool { return m.filling.Load() }

// Store returns the current store, which a sync may replace.
func (m *Manager) Store() *engine.Store {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.store
}

// ReplicaOf makes the node a replica of the primary at host and port, replacing any previous
// primary. It returns once the store rejects writes; synchronization continues in the background.
func (m *Manager) ReplicaOf(host string, port int) error {
	m.roleMu.Lock()
	defer m.roleMu.Unlock()
	if err := m.stopLink(); err != nil {
		return err
	}
	if err := m.follow(); err != nil {
		return err
	}
	m.stopDiscarding()
	m.acks.forgetDeparted()
	l := &link{m: m, host: host, port: port}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.link = l
	l.start() // under mu, so that Repair finds a started link
	return nil
}

// Promote makes the node a primary (REPLICAOF NO ONE). A new term starts at the end of its log.
func (m *Manager) Promote() error {
	m.roleMu.Lock()
	defer m.roleMu.Unlock()
	if err := m.checkPromotable(); err != nil {
		return err
	}
	if err := cmp.Or(m.stopLink(), m.checkPromotable()); err != nil { // the link may just have begun a resync
		return err
	}
	if err := m.Store().Promote(); err != nil {
		return err
	}
	m.beginPrimaryTerm()
	m.filling.Store(false)
	m.forgetSource()
	m.discardInBackground()
	return nil
}

// Halt stops the node from accepting writes from clients or a primary: the store remains or becomes
// a follower, without a link. All earlier writes are in the log when it returns. ReplicaOf or
// Promote ends the halt.
func (m *Manager) Halt() error {
	m.roleMu.Lock()
	defer m.roleMu.Unlock()
	if err := m.stopLink(); err != nil {
		return err
	}
	return m.follow()
}

// PrimaryTerm returns a context that is cancelled when this primary stops accepting writes, so that
// callers stop waiting for its replicas. Call it before checking whether the node is a primary.
func (m *Manager) PrimaryTerm() context.Context {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.primaryTerm
}

func (m *Manager) beginPrimaryTerm() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.primaryTerm == nil || m.primaryTerm.Err() != nil {
		m.primaryTerm, m.endPrimaryTerm = context.WithCancel(context.Background())
	}
}

// follow makes the store a follower. The caller holds roleMu.
func (m *Manager) follow() error {
	err := m.Store().Follow()
	if err == nil {
		m.endPrimaryTerm()
	}
	return err
}

// Freeze is like Halt, but does not wait for the disk. Nothing more is appended to the log. It must
// be followed by Halt, ReplicaOf or Promote.
func (m *Manager) Freeze() error {
	m.roleMu.Lock()
	defer m.roleMu.Unlock()
	if err := m.stopLink(); err != nil {
		return err
	}
	m.Store().Freeze()
	return nil
}

// stopLink stops the link to the primary and waits for it to exit. The caller holds roleMu.
func (m *Manager) stopLink() error {
	m.mu.Lock()
	l := m.link
	m.link = nil
	closed := m.closed
	m.mu.Unlock()
	if l != nil {
		l.stop()
	}
	if closed {
		return ErrClosed
	}
	return nil
}

// Close stops all replication, but leaves the store open. It is idempotent.
func (m *Manager) Close() error {
	m.roleMu.Lock()
	defer m.roleMu.Unlock()
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	_ = m.stopLink()
	m.stopDiscarding()
	m.endSessions()
	m.mu.Lock()
	for id, r := range m.retained {
		m.release(id, r)
	}
	m.mu.Unlock()
	m.acks.close()
	m.endPrimaryTerm()
	return nil
}

const awaitPollInterval = 2 * time.Millisecond

// AwaitReplicas waits until the connected replicas have the entire log, or this node becomes a
// replica. It is called during shutdown, after clients have stopped writing. As in Redis, it also
// waits for unresponsive replicas. It returns an error if ctx is done first or the log cannot be
// written.
func (m *Manager) AwaitReplicas(ctx context.Context) error {
	store := m.Store()
	m.awaited.Store(0)
	if store.Following() {
		return nil
	}
	log := store.Log()
	_, err := log.Flush()
	end := log.Written() // no later record has been acknowledged
	if m.awaited.Store(end); err != nil {
		return err
	}
	defer m.acks.Request(Written)()
	for m.anyBehind(end) {
		if err := wake.Sleep(ctx, awaitPollInterval); err != nil {
			return err
		}
	}
	return nil
}

func (m *Manager) anyBehind(end engine.Offset) bool {
	if m.Store().Following() { // a planned failover happened in the meantime
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for s := range m.sessions {
		if s.online() && m.acks.of(s)[Written] < end {
			return true
		}
	}
	return false
}

// endSessions disconnects all replicas and waits for their sessions to end.
func (m *Manager) endSessions() {
	m.mu.Lock()
	for _, cancel := range m.sessions {
		cancel()
	}
	for _, cancel := range m.copies {
		cancel()
	}
	m.mu.Unlock()
	m.active.Wait()
}

// register adds a session. It replaces any existing session of the same node, which lingers if only
// the replica has noticed that the connection broke. done removes the session and retains the log
// for its replica for a while.
func (m *Manager) register(s *session) (ctx context.Context, done func(), err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed || m.replacing || m.store.Resyncing() != nil {
		return nil, nil, ErrClosed
	}
	sessions, changed := m.sessions, func() { m.sessionsChanged = time.Now() }
	if s.hello.copyOnly {
		sessions, changed = m.copies, func() {}
	}
	if r := m.retained[s.hello.nodeID]; r != nil {
		s.syncLag.Store(r.syncLag)
	}
	for old, cancel := range sessions {
		if old.hello.nodeID == s.hello.nodeID {
			s.syncLag.Store(old.syncLag.Load())
			cancel()
			m.acks.leave(old)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.ctx, s.store, s.since, s.initialEnd = ctx, m.store, time.Now(), m.store.End()
	sessions[s] = cancel
	changed()
	m.active.Add(1)
	return ctx, func() {
		cancel()
		m.mu.Lock()
		delete(sessions, s)
		changed()
		m.retain(s)
		m.mu.Unlock()
		m.active.Done()
	}, nil
}

// replace disconnects all replicas, which reconnect later, and replaces the store.
func (m *Manager) replace(ctx context.Context, swap func(dir string, o engine.Options) error) error {
	m.mu.Lock()
	m.replacing = true
	m.mu.Unlock()
	m.endSessions()
	m.mu.Lock()
	for id, r := range m.retained {
		m.release(id, r)
	}
	m.mu.Unlock()
	m.primarySynced.Store(0)
	m.acks.forgetDeparted()
	store, err := m.o.Replace(ctx, swap)
	m.mu.Lock()
	defer m.mu.Unlock()
	if store != nil {
		m.store = store
		m.replacing = false
	}
	return err
}

// compressFor reports whether to compress the stream on conn.
func (m *Manager) compressFor(conn net.Conn) bool {
	switch m.settings.Load().Compression {
	case CompressYes:
		return true
	case CompressNo:
		return false
	}
	addr, ok := conn.RemoteAddr().(*net.TCPAddr)
	return !ok || !addr.IP.IsLoopback()
}
