package keymigrate

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

// An erase request is sent when it has eraseKeys keys or eraseBytes bytes of names.
const (
	eraseKeys  = 1024
	eraseBytes = 1 << 20
)

// The delay between attempts to erase duplicates doubles from minEraseBackoff to maxEraseBackoff.
const (
	minEraseBackoff = 100 * time.Millisecond
	maxEraseBackoff = time.Second
)

// duplicates holds the keys of a MIGRATING slot that this node serves although the target may have
// a copy. They are neither modified nor migrated until those copies are erased.
type duplicates struct {
	all    bool // every key that this node has in the slot
	names  map[string]struct{}
	eraser *eraser // nil unless one is running
}

func (d *duplicates) any() bool { return d.all || len(d.names) > 0 }

// eraser is the background task that erases the duplicates of one slot.
type eraser struct {
	done chan struct{}
	// young ends with the task or after clientWait. Requests wait only until then.
	young context.Context
	err   error // of the last attempt
}

// AddDuplicates records that a failed MIGRATE may have delivered keys, or may yet do so, and starts
// erasing them on the target. The keys must still be in flight.
func (m *Manager) AddDuplicates(term context.Context, names []string) {
	for _, name := range names {
		slot := keys.Slot([]byte(name))
		if m.targetOf(slot) == nil {
			continue // no client is redirected to the copy
		}
		if s := m.lockSlot(slot); s.term == term {
			if s.duplicates.names == nil {
				s.duplicates.names = make(map[string]struct{})
			}
			s.duplicates.names[name] = struct{}{}
			m.startEraser(s)
		}
		m.slotsMu.Unlock()
	}
}

// Duplicated reports whether a key's slot is MIGRATING and the target may have a duplicate of the
// key. exists reports whether the key exists here. If the result is true, the caller must retry
// when wait is closed, or reject the request if wait is nil. It must have checked InFlight first.
func (m *Manager) Duplicated(slot uint16, name []byte, exists bool) (duplicated bool, wait <-chan struct{}) {
	if m.o.Cluster == nil || m.targetOf(slot) == nil {
		return false, nil
	}
	s := m.lockSlot(slot)
	defer m.slotsMu.Unlock()
	e := m.startEraser(s)
	_, listed := s.duplicates.names[string(name)]
	duplicated = listed || exists && s.duplicates.all
	if duplicated && e != nil && e.young.Err() == nil {
		wait = e.young.Done()
	}
	return duplicated, wait
}

// DeleteDelay is Duplicated for a background job that deletes keys. It returns nil, or a channel
// that is closed when the job should check again.
func (m *Manager) DeleteDelay(names [][]byte) <-chan struct{} {
	for _, name := range names {
		if duplicated, _ := m.Duplicated(keys.Slot(name), name, true); duplicated {
			retry := make(chan struct{})
			time.AfterFunc(minEraseBackoff, func() { close(retry) })
			return retry
		}
	}
	return nil
}

// Start answers the calls of other nodes, and erases the duplicates of inherited slots even if no
// request needs that. The node must be in cluster mode.
func (m *Manager) Start() {
	m.o.Cluster.HandleKeyMigration(m.serve)
	m.spawn(func() {
		for wake.Sleep(m.ctx, maxEraseBackoff) == nil {
			m.startErasers()
		}
	})
}

func (m *Manager) startErasers() {
	for slot := range m.o.Cluster.View().MigratingSlots() {
		if m.o.Cluster.Serving() && m.targetOf(slot) != nil {
			m.startEraser(m.lockSlot(slot))
			m.slotsMu.Unlock()
		}
	}
}

// AwaitNoDuplicates waits until a slot has no duplicates or is not MIGRATING.
func (m *Manager) AwaitNoDuplicates(slot uint16, timeout time.Duration) error {
	if m.targetOf(slot) == nil {
		return nil
	}
	s := m.lockSlot(slot)
	e := m.startEraser(s)
	m.slotsMu.Unlock()
	ctx, cancel := m.during(s.term, timeout)
	defer cancel()
	if e != nil {
		select {
		case <-e.done:
		case <-ctx.Done():
		}
	}
	m.slotsMu.Lock()
	defer m.slotsMu.Unlock()
	switch {
	case !s.duplicates.any():
		return nil
	case e == nil || s.term.Err() != nil:
		return errNotPrimary
	}
	return cluster.TryAgain(fmt.Sprintf("The target of slot %d has not yet deleted the copies left by an interrupted MIGRATE: %v",
		slot, cmp.Or(e.err, context.DeadlineExceeded)))
}

// startEraser returns the slot's eraser, which it starts if necessary, or nil if none is needed or
// can run. The caller must hold slotsMu.
func (m *Manager) startEraser(s *outgoingSlot) *eraser {
	d := &s.duplicates
	if d.eraser != nil || !d.any() || s.term.Err() != nil {
		return d.eraser
	}
	young, cancel := context.WithTimeout(m.ctx, clientWait)
	e := &eraser{done: make(chan struct{}), young: young}
	if !m.spawn(func() { defer cancel(); m.runEraser(s, e) }) {
		cancel()
		return nil
	}
	d.eraser = e
	return e
}

func (m *Manager) runEraser(s *outgoingSlot, e *eraser) {
	d := &s.duplicates
	m.slotsMu.Lock()
	defer m.slotsMu.Unlock()
	for pause := minEraseBackoff; d.any() && s.term.Err() == nil && m.ctx.Err() == nil; {
		to := m.targetOf(s.slot)
		if to == nil {
			break
		}
		all, names := d.all, make([][]byte, 0, len(d.names))
		for name := range d.names {
			names = append(names, []byte(name))
		}
		m.slotsMu.Unlock()
		err := m.eraseDuplicates(s, to, all, names)
		if err != nil {
			if pause == minEraseBackoff {
				m.o.Logger.Warn("failed to delete duplicate keys on the target of a migrating slot; retrying, and replying TRYAGAIN to writes to those keys",
					"slot", s.slot, "target", to.ID, "err", err)
			}
			_ = wake.Sleep(m.ctx, pause)
			pause = min(2*pause, maxEraseBackoff)
		}
		m.slotsMu.Lock()
		if e.err = err; err == nil {
			d.all = false
			for _, name := range names {
				delete(d.names, string(name))
			}
		}
	}
	d.eraser = nil
	close(e.done)
}

// eraseDuplicates makes one attempt to erase the target's copies of names and, if all is set, of
// every key that this node has in the slot.
func (m *Manager) eraseDuplicates(s *outgoingSlot, to *cluster.Node, all bool, names [][]byte) error {
	m.erasing <- struct{}{}
	defer func() { <-m.erasing }()
	// The local copies are about to become the only ones.
	_, end, err := m.slotOffset(s.slot)
	if err == nil {
		err = m.syncShard(s.term, end, cluster.PromotableReplicas, stepTimeout)
	}
	if err != nil {
		return err
	}
	token, err := m.call(s.term, to, &request{Op: opFence, Slot: s.slot})
	if err != nil {
		return err
	}
	// The keys are duplicates only if nothing has superseded s by the time of the fence.
	current := m.lockSlot(s.slot) == s
	m.slotsMu.Unlock()
	if !current || !m.o.Cluster.Serving() {
		return errNotPrimary
	}
	for cursor := keys.Cursor(s.slot, 0); all || len(names) > 0; {
		if len(names) == 0 {
			if names, cursor, err = m.scan(s.slot, cursor); err != nil {
				return err
			}
			all = cursor != 0
		}
		n := 0
		for size := 0; n < min(len(names), eraseKeys) && size < eraseBytes; n++ {
			size += len(names[n])
		}
		if _, err := m.call(s.term, to, &request{Op: opErase, Slot: s.slot, Token: token, Names: names[:n]}); err != nil {
			return err
		}
		names = names[n:]
	}
	_, err = m.call(s.term, to, &request{Op: opSync, Slot: s.slot, Token: token})
	return err
}

// scan returns the next keys of a slot. next is 0 at the end of the slot.
func (m *Manager) scan(slot uint16, cursor uint64) (names [][]byte, next uint64, err error) {
	err = m.o.Host.WithStore(func(store *engine.Store) (err error) {
		next, err = store.Scan(nil, store.DB(0), cursor, eraseKeys, int(slot), func(name []byte, _ engine.Record) {
			names = append(names, bytes.Clone(name))
		})
		return err
	})
	return names, next, err
}
