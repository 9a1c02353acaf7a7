package keymigrate

import (
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

// redirects tracks how much of a MIGRATING slot is known to be synced. Syncs run in numbered
// rounds, one at a time, and all waiting requests share them.
type redirects struct {
	started, succeeded uint64
	synced             engine.Offset // as of round succeeded
	running            chan struct{} // closed when the current round ends; nil if there is none
}

// Redirect is the state of a connection whose ASK redirect is delayed. No key is created in a
// MIGRATING slot, so any round that starts after the request's keys were first found missing is
// sufficient. Later writes to the slot therefore cannot starve the request.
type Redirect struct {
	slot     *outgoingSlot
	keys     uint64
	round    uint64
	deadline time.Time
}

// MayRedirect reports whether a write to missing keys of a MIGRATING slot may be redirected. keys
// is a hash of their names, and off covers the slot's writes. If the result is false, the caller
// must retry when wait is closed, or reject the request if wait is nil.
func (m *Manager) MayRedirect(r *Redirect, slot uint16, keys uint64, off engine.Offset) (ok bool, wait <-chan struct{}) {
	s := m.lockSlot(slot)
	defer m.slotsMu.Unlock()
	d := &s.redirects
	if r.slot != s || r.keys != keys {
		*r = Redirect{slot: s, keys: keys, round: d.started + 1, deadline: time.Now().Add(clientWait)}
	}
	if ok = d.succeeded >= r.round || d.succeeded > 0 && d.synced >= off; ok || !time.Now().Before(r.deadline) {
		*r = Redirect{}
		return ok, nil
	}
	if d.running == nil && m.spawn(func() { m.syncRound(s) }) {
		d.started++
		d.running = make(chan struct{})
	}
	return false, d.running
}

func (m *Manager) syncRound(s *outgoingSlot) {
	_, end, err := m.slotOffset(s.slot)
	if err == nil {
		err = m.syncShard(s.term, end, cluster.PromotableReplicas, clientWait)
	}
	if err != nil {
		_ = wake.Sleep(m.ctx, minEraseBackoff) // the waiting requests start the next round
	}
	m.slotsMu.Lock()
	defer m.slotsMu.Unlock()
	d := &s.redirects
	if err == nil {
		d.succeeded, d.synced = d.started, end
	}
	close(d.running)
	d.running = nil
}
