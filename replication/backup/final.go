package backup

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
)

// A node that leaves its line discards the line's log. A restore needs that log up to the loss of
// the line's last slot, and nothing of a line that has never had one, such as that of a new node.

// neededFile names the last line of this node that has owned slots. A standalone replica removes
// it once that line is complete.
const neededFile = "needed"

// neededLine caches neededFile.
type neededLine struct {
	promotions atomic.Uint64 // calls of NotePrimary

	mu    sync.Mutex
	line  string
	saved bool
}

// markNeeded records that restores need a line's log.
func (m *Manager) markNeeded(line string) error {
	n := &m.needed
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.line == line && n.saved {
		return nil
	}
	err := m.stateDir.write(neededFile, line)
	n.line, n.saved = line, err == nil
	return err
}

// clearNeeded undoes markNeeded, unless the node has been promoted since promotions was read.
func (m *Manager) clearNeeded(promotions uint64) error {
	n := &m.needed
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.promotions.Load() != promotions {
		return nil
	}
	n.line, n.saved = "", false
	return m.stateDir.remove(neededFile)
}

// isNeeded reports whether restores may need a line's log.
func (m *Manager) isNeeded(line string) bool {
	n := &m.needed
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.line != "" {
		return n.line == line
	}
	saved, err := m.stateDir.read(neededFile)
	return saved == line || err != nil
}

// AwaitFinal blocks until the archive has all that restores need from the log of this primary,
// which must have stopped accepting writes. The node may then leave its line.
func (m *Manager) AwaitFinal(ctx context.Context) error {
	role := m.o.Line.BackupRole()
	if role.Line == "" || !role.ownsKeys() && !m.isNeeded(role.Line) {
		return nil
	}
	end := m.o.Store().Log().End()
	return m.waitArchive(ctx, func(s *archived) bool { return s.at >= end && (s.drained || role.ownsKeys()) })
}

// Abandon releases the log and the checkpoint of a node that has left its line, without waiting for
// the storage. Log that is not archived yet is lost to the archive. It does nothing if the node has
// a line.
func (m *Manager) Abandon() {
	if m.archiveRole().Line != "" {
		return
	}
	m.snapshots.abort(errAbandoned)
	a := &m.archive
	a.mu.Lock()
	defer a.mu.Unlock()
	a.cancelRounds() // a round retries a request for as long as the storage is unreachable
	a.rounds, a.cancelRounds = context.WithCancel(m.ctx)
	a.release()
	a.wake()
}

var errAbandoned = fmt.Errorf("the node has left its shard: %w", context.Canceled)

// ownsKeys reports whether the line owns all or part of any slot.
func (r *Role) ownsKeys() bool { return r.Slots != "" || len(r.Open) > 0 }
