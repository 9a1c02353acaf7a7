package replication

import "github.com/cairndb/cairn/engine"

// maxDeparted limits the disconnected replicas whose offsets are remembered.
const maxDeparted = 1024

// LastWritten returns the last offset that a replica has acknowledged as written, even if it has
// disconnected since. It returns 0 if there is none since this node last replicated another one.
func (m *Manager) LastWritten(nodeID string) engine.Offset {
	a := &m.acks
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.position(nodeID)[Written]
}

// position returns the offsets that a replica has last acknowledged, on any connection. The caller
// holds mu.
func (a *Acks) position(nodeID string) ackState {
	if r := a.replicas[nodeID]; r != nil && r.state[Written] > 0 {
		return r.state
	}
	return a.departed[nodeID]
}

// depart remembers the offsets of a replica that disconnects. The caller holds mu.
func (a *Acks) depart(nodeID string, has ackState) {
	if a.departed == nil || len(a.departed) >= maxDeparted {
		a.departed = make(map[string]ackState)
	}
	if has[Written] > 0 {
		a.departed[nodeID] = has
	}
}

// forgetDeparted must be called when the offsets may no longer refer to this node's history.
func (a *Acks) forgetDeparted() {
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.departed)
}

// FinalOffset returns an offset that covers all writes of clients. After Close, it excludes the
// records that the store has written on its own since AwaitReplicas, which no replica can receive.
func (m *Manager) FinalOffset() engine.Offset {
	m.mu.Lock()
	defer m.mu.Unlock()
	if awaited := m.awaited.Load(); m.closed && awaited > 0 {
		return awaited
	}
	return m.store.End()
}
