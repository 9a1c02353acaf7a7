package node

import (
	"bytes"
	"sync"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/engine"
)

// ImportMode suspends the deletion of expired keys while another server's history is replayed: as
// long as a connection is an import source, the directive import-mode is set, or the cluster is a
// standby. Tying it to connections means that expiry resumes if the importing tool dies.
type ImportMode struct {
	mu         sync.Mutex
	store      *engine.Store
	sources    int
	configured bool
	standby    bool
	// current holds, by connection ID, the key that each source used last. A large value arrives as
	// consecutive commands, and would be truncated if its key were evicted between them.
	current map[uint64][]byte
}

// AddSources changes the number of connections that are import sources.
func (m *ImportMode) AddSources(n int) { m.update(func() { m.sources += n }) }

// Use protects a key from eviction until the connection uses another one or ends. The key's slot
// must be locked.
func (m *ImportMode) Use(conn uint64, name []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current == nil {
		m.current = map[uint64][]byte{}
	}
	m.current[conn] = append(m.current[conn][:0], name...)
}

func (m *ImportMode) release(conn uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.current, conn)
}

func (m *ImportMode) uses(name []byte) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, current := range m.current {
		if bytes.Equal(current, name) {
			return true
		}
	}
	return false
}

// State returns the number of import sources and whether expiry is suspended.
func (m *ImportMode) State() (sources int, active bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sources, m.active()
}

func (m *ImportMode) active() bool { return m.sources > 0 || m.configured || m.standby }

// followStandby applies the standby record, and reports whether the cluster has stopped accepting
// the writes of clients. It reads the record under the lock, so that an older one cannot win.
func (m *ImportMode) followStandby(record func() epoch.Standby) (fenced bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if record().Role.RejectsClients() == m.standby {
		return false
	}
	m.standby = !m.standby
	m.apply()
	return m.standby
}

// adopt applies the mode to the node's new store, so that it survives a replica's full sync.
func (m *ImportMode) adopt(store *engine.Store) { m.update(func() { m.store = store }) }

func (m *ImportMode) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
	m.apply()
}

func (m *ImportMode) apply() {
	if m.sources == 0 {
		clear(m.current)
	}
	if m.store != nil {
		m.store.SuspendExpiry(m.active())
		m.store.DelegateExpiry(m.standby)
		// If import connections also suspended eviction, a bulk load would make all writes to a
		// full cache fail.
		m.store.SuspendEviction(m.configured || m.standby)
	}
}

// followImportMode applies the directive import-mode, now and whenever it changes.
func (n *Node) followImportMode() {
	apply := func() error {
		n.Import.update(func() { n.Import.configured = n.Config.ImportMode() })
		return nil
	}
	_ = apply()
	n.Config.OnChange([]string{"import-mode"}, apply)
}
