package replication

import (
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
)

// A shard's settled offset is the offset up to which all its members have synced the log. No
// failover loses those records, so a primary that lacks them has lost data, even if it was promoted
// in the ordinary way. The primary determines the offset and sends it in its pings, and each member
// saves it, because the loss usually comes to light after a restart.

// settledFile holds the settled offset, the ID of the term that ends there, and the shard's ID. It
// has no effect on another history or in another shard.
const settledFile = "SETTLED"

// settledOffset caches the contents of settledFile.
type settledOffset struct {
	mu     sync.Mutex
	saved  string
	failed bool // the last write has failed
}

// settle saves and returns the settled offset on a cluster's primary. It returns 0 on any other
// node, and while a member is not connected.
func (m *Manager) settle(store *engine.Store) engine.Offset {
	if m.o.Members == nil || store.Following() {
		return 0
	}
	off := min(store.Log().Synced(), m.acks.least(m.o.Members(), Synced))
	m.saveSettled(store, off)
	return off
}

// saveSettled overwrites the file in place and does not sync it. An older offset is still correct,
// and a sync would delay replication. The offset never decreases, not even while a member that has
// lost data catches up.
func (m *Manager) saveSettled(store *engine.Store, off engine.Offset) {
	shard, _ := m.shard()
	record := settledRecord(store, off, shard)
	s := &m.settled
	s.mu.Lock()
	defer s.mu.Unlock()
	if record == "" || record == s.saved || off < m.loadSettled(store) {
		return
	}
	f, err := m.o.FS.OpenReadWrite(m.path(settledFile), vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = f.WriteAt([]byte(record), 0)
		err = errors.Join(err, f.Close())
	}
	if err == nil {
		s.saved = record
	} else if !s.failed {
		m.o.Logger.Warn("replication: failed to save the offset that the whole shard has synced; retrying", "err", err)
	}
	s.failed = err != nil
}

// loadSettled returns the settled offset of the store's history, or 0 if it is unknown.
func (m *Manager) loadSettled(store *engine.Store) engine.Offset {
	off, savedIn := m.readSettled(store)
	if shard, _ := m.shard(); shard != savedIn {
		return 0
	}
	return off
}

// readSettled is like loadSettled, but also finds the offset of a shard that this node has left.
func (m *Manager) readSettled(store *engine.Store) (off engine.Offset, shard string) {
	saved, _ := m.readFile(settledFile)
	var term string
	if _, err := fmt.Sscanf(saved, "%d %s %s", &off, &term, &shard); err != nil || saved != settledRecord(store, off, shard) {
		return 0, ""
	}
	return off, shard
}

// settledRecord returns the contents of settledFile, or "" if the log does not include off.
// All records are equally long.
func settledRecord(store *engine.Store, off engine.Offset, shard string) string {
	term := ""
	for _, t := range store.Log().Terms() {
		if t.Start < off {
			term = t.ID
		}
	}
	if shard == "" || term == "" || off > store.End() {
		return ""
	}
	return fmt.Sprintf("%020d %s %40s", off, term, shard)
}
