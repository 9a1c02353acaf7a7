package keymigrate

import (
	"cmp"
	"context"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// Backoff for deleting stale copies. The maximum is short, because the copies become authoritative
// if the slot's migration completes before they are deleted.
const (
	minEraseBackoff  = 100 * time.Millisecond
	maxEraseBackoff  = time.Second
	eraseDialTimeout = 5 * time.Second
)

// DeleteStaleCopies marks keys as possibly having stale copies on the target (see StaleCopies) and
// deletes those copies in the background. It keeps trying until the target confirms, term ends, or
// the slot is no longer migrating there. last is the connection on which the keys may still arrive,
// or nil. The node must be in cluster mode.
func (m *Manager) DeleteStaleCopies(term context.Context, names []string, addr string, auth []string, last *Target) {
	d := &staleBatch{names: names, addr: addr, auth: auth, drained: make(chan struct{})}
	for _, name := range names {
		d.to = cmp.Or(d.to, m.migrationTarget(name))
	}
	if d.to == "" { // no client is redirected to the copies
		if last != nil {
			_ = last.Close()
		}
		return
	}
	m.StaleCopies.add(d)
	m.tasks.Go(func() {
		ctx, cancel := context.WithCancel(m.ctx)
		defer cancel()
		defer context.AfterFunc(term, cancel)()
		defer m.StaleCopies.resolve(d, names...)
		if last != nil {
			last.Finish(ctx)
		}
		close(d.drained)
		m.eraseCopies(ctx, d)
	})
}

// migrationTarget returns the node that a key's slot is migrating to from this node, or "".
func (m *Manager) migrationTarget(name string) slotmap.NodeID {
	if to := m.targetOf(keys.Slot([]byte(name))); to != nil {
		return to.ID
	}
	return ""
}

// eraseCopies retries until all of d's copies are deleted or ctx is canceled.
func (m *Manager) eraseCopies(ctx context.Context, d *staleBatch) {
	logged := false
	for pause := minEraseBackoff; ; pause = min(2*pause, maxEraseBackoff) {
		left := m.stillStale(d)
		if len(left) == 0 {
			return
		}
		err := m.tryErase(ctx, d, left)
		if wire.IsReply(err, "") && !logged {
			m.o.Logger.Warn("failed to delete stale copies of keys on the MIGRATE target; retrying, and replying TRYAGAIN for those keys if they no longer exist here", "target", d.addr, "err", err)
			logged = true
		}
		if wake.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// stillStale returns the keys that still belong to d and whose slot is still migrating.
func (m *Manager) stillStale(d *staleBatch) (names []string) {
	for _, name := range m.StaleCopies.remaining(d) {
		if m.migrationTarget(name) == d.to {
			names = append(names, name)
		} else {
			m.StaleCopies.resolve(d, name)
		}
	}
	return names
}

func (m *Manager) tryErase(ctx context.Context, d *staleBatch, names []string) error {
	dialing, cancel := context.WithTimeout(ctx, eraseDialTimeout)
	defer cancel()
	plain, err := m.o.Dial(dialing, d.addr)
	if err != nil {
		return err
	}
	conn := wire.NewConn(plain)
	defer conn.Close()
	defer conn.CloseOnDone(ctx)()
	if len(d.auth) > 0 {
		if _, err := conn.Must(append([]string{"AUTH"}, d.auth...)...); err != nil {
			return err
		}
	}
	// Another cluster may have taken over the address, and have keys of the same names.
	if err := conn.ExpectNode(string(d.to)); err != nil {
		return err
	}
	for _, name := range names {
		if err := m.eraseCopy(conn, d, name); err != nil {
			return err
		}
	}
	return nil
}

// eraseCopy deletes one copy if it is certain to be stale. A plain DEL that is delayed in transit
// could delete a value that a later MIGRATE delivered, or that clients wrote after the target took
// over the slot. So the target WATCHes the key before this node checks that the copy is stale, and
// deletes nothing if the key has changed since.
func (m *Manager) eraseCopy(conn *wire.Conn, d *staleBatch, name string) error {
	if !m.isStale(d, name) {
		return nil
	}
	v, err := conn.Pipeline([]string{"UNWATCH"}, []string{"ASKING"}, []string{"WATCH", name})
	if err != nil || v.IsError() {
		return cmp.Or(err, v.Err())
	}
	if !m.isStale(d, name) {
		return nil
	}
	v, err = conn.Pipeline([]string{"ASKING"}, []string{"MULTI"}, []string{"DEL", name}, []string{"EXEC"})
	if err == nil && len(v.Elems) == 1 && !v.Elems[0].IsError() {
		m.StaleCopies.resolve(d, name)
	}
	return cmp.Or(err, v.Err())
}

// isStale reports whether the target's copy of a key is the one that d tracks, and the local key is
// authoritative. A later MIGRATE removes its key from StaleCopies before removing it from
// InFlightKeys, so the two are checked in the opposite order.
func (m *Manager) isStale(d *staleBatch, name string) bool {
	if m.InFlight.WaitChan([]byte(name)) != nil || !m.StaleCopies.belongsTo(d, name) || !m.o.Cluster.Serving() {
		return false
	}
	_, undecided := m.o.Cluster.View().Suspended([]uint16{keys.Slot([]byte(name))}, false)
	return !undecided && m.migrationTarget(name) == d.to
}
