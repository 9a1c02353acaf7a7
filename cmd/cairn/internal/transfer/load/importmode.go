package load

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// A log is replayed later than it was written, so a key's expiry can be in the past although a
// later command renews it. A node in import mode expires nothing while it has an import connection.
//
// The loader therefore holds one import connection, a guard, to every node from before the first
// command until after the last reply. The loss of a primary's guard fails the load. A node that was
// not in import mode throughout (it lacks the mode, or joined later) is unprotected: then the load
// succeeds only if expiryTracker shows that no expiry can have affected the result.

// guardInterval is how often a guard is checked, which also keeps idle timeouts from closing it.
const guardInterval = time.Second

// errUnproven marks a load in which every command succeeded, but data may be missing. A comparison
// of all keys can determine whether it is.
var errUnproven = errors.New("data may be missing")

// importMode holds the target of a Loader in import mode.
type importMode struct {
	guards      map[string]*guard // by address; not changed after startImport
	unprotected atomic.Pointer[string]
	expiries    expiryTracker
	owned       *importSwitch // to reset on close; nil if it is shared with other loaders
	wg          sync.WaitGroup
}

type guard struct {
	importing atomic.Bool // the node has been in import mode since then

	mu   wake.Mutex
	conn *wire.Conn
}

// check verifies that the connection is intact. A final check also verifies the mode, which Valkey
// lets an operator turn off. That command is audited, so it is not sent periodically.
func (g *guard) check(final bool) (err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if final && g.importing.Load() {
		err = markImport(g.conn)
	} else {
		_, err = g.conn.Do("PING")
	}
	if err != nil {
		g.importing.Store(false)
	}
	return err
}

func markImport(conn *wire.Conn) error {
	_, err := conn.Must("CLIENT", "IMPORT-SOURCE", "ON")
	return err
}

// Import checks that the target is up, and holds it in import mode until the loader is closed. It
// must be called before the first command. If it fails, the loader has been closed.
func (l *Loader) Import() error {
	sw := &importSwitch{endpoint: l.endpoint}
	err := l.startImport(sw)
	l.imports.owned = sw
	if err != nil {
		return l.Close(err)
	}
	return nil
}

// openLoader returns a new loader in import mode, for the target's current primaries.
func (t *target) openLoader(ctx context.Context, sw *importSwitch) (l *Loader, err error) {
	endpoint := t.endpoint
	if endpoint.Addr, _, err = t.locate(ctx); err != nil {
		return nil, err
	}
	if l, err = New(ctx, endpoint); err != nil {
		return nil, err
	}
	if err := l.startImport(sw); err != nil {
		return nil, l.Close(err)
	}
	return l, nil
}

func (l *Loader) startImport(sw *importSwitch) error {
	m := &importMode{guards: map[string]*guard{}}
	l.imports = m
	if err := l.checkUp(l.ctx); err != nil {
		return err
	}
	for _, shard := range l.topology.Shards {
		if err := l.addGuard(sw, shard.Primary, true); err != nil {
			return err
		}
		for _, addr := range shard.Replicas {
			_ = l.addGuard(sw, addr, false) // matters only if the replica is promoted: see join
		}
	}
	return nil
}

func (l *Loader) addGuard(sw *importSwitch, addr string, primary bool) error {
	conn, err := l.Dial(addr)
	if err != nil {
		return err
	}
	conn.CloseOnDone(l.ctx)
	if err = markImport(conn); err != nil && strings.Contains(err.Error(), "not in import mode") {
		if err = sw.turnOn(conn, addr); err == nil {
			err = markImport(conn)
		}
	}
	if err != nil && !wire.IsReply(err, "") {
		return err
	}
	if err != nil && primary {
		reply, _, _ := strings.Cut(errors.Unwrap(err).Error(), ",")
		l.imports.markUnprotected(fmt.Sprintf("%s has no import mode, or denies it (%s)", addr, reply))
		l.imports.expiries.trackKeys()
	}
	conn.Timeout = 2 * replyTimeout // a large command may block the node
	g := &guard{conn: conn}
	g.importing.Store(err == nil)
	l.imports.guards[addr] = g
	l.imports.wg.Go(func() {
		for wake.Sleep(l.ctx, guardInterval) == nil {
			if err := g.check(false); err != nil {
				if primary {
					l.cancel(lostGuard(addr, err))
				}
				return
			}
		}
	})
	return nil
}

// checkGuards verifies that no primary has restarted. It may be called from any goroutine.
func (l *Loader) checkGuards() error {
	for _, addr := range l.Primaries() {
		if err := l.imports.guards[addr].check(false); err != nil {
			return lostGuard(addr, err)
		}
	}
	return nil
}

func lostGuard(addr string, err error) error {
	return fmt.Errorf("lost the import connection to %s, so keys may have expired there: %w", addr, err)
}

func (m *importMode) markUnprotected(cause string) { m.unprotected.CompareAndSwap(nil, &cause) }

// join makes conn, a new connection to the node at addr, an import connection.
func (m *importMode) join(conn *wire.Conn, addr string) error {
	err := markImport(conn)
	if err != nil && !wire.IsReply(err, "") {
		return err
	}
	if g := m.guards[addr]; err != nil || g == nil || !g.importing.Load() {
		m.markUnprotected(addr + " has not been in import mode throughout")
	}
	return nil
}

// checkImport verifies that no expiry or failover has interfered with the commands that have been
// answered. It may be called from any goroutine. An error that wraps errUnproven leaves the loader
// usable.
func (l *Loader) checkImport(ctx context.Context) error {
	m := l.imports
	if m == nil {
		return l.checkFailover(ctx)
	}
	if err := context.Cause(l.ctx); err != nil {
		return err
	}
	reachable, owners, err := l.locate(ctx)
	if err != nil {
		return err
	}
	now := int64(0)
	err = withConn(ctx, l.endpoint, reachable, func(conn *wire.Conn) error {
		v, err := conn.Do("TIME")
		if len(v.Elems) == 2 {
			now = v.Elems[0].Int()*1000 + v.Elems[1].Int()/1000
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, addr := range primaries(&owners) {
		if m.guards[addr] == nil {
			m.markUnprotected(addr + " has not been in import mode throughout")
		}
	}
	for _, addr := range l.Primaries() {
		if err := m.guards[addr].check(true); err != nil {
			return lostGuard(addr, err)
		}
	}
	if err := l.failoverIn(&owners); err != nil {
		return err
	}
	if cause := m.unprotected.Load(); cause != nil && m.expiries.atRisk(max(now, time.Now().UnixMilli())) {
		return fmt.Errorf("%w: keys may have expired on the target before a later command changed or renewed them, because %s", errUnproven, *cause)
	}
	return nil
}

// close waits for the guards, whose loader's context has ended.
func (m *importMode) close() error {
	m.wg.Wait()
	if m.owned == nil {
		return nil
	}
	return m.owned.reset()
}

// importSwitch sets and resets the import-mode directive, without which Valkey accepts no import
// connection. Nodes on which it was already set are left as they are.
type importSwitch struct {
	endpoint wire.Endpoint
	nodes    sync.Map // addresses at which the directive has been set
}

func (s *importSwitch) turnOn(conn *wire.Conn, addr string) error {
	_, err := conn.Must("CONFIG", "SET", "import-mode", "yes")
	if !wire.IsReply(err, "") { // without a reply it may have been set
		s.nodes.Store(addr, nil)
	}
	return err
}

// isOn reports whether the directive has to be reset on some node.
func (s *importSwitch) isOn() bool {
	for range s.nodes.Range {
		return true
	}
	return false
}

// reset has no context, because it must also run after an interrupt.
func (s *importSwitch) reset() (err error) {
	for addr := range s.nodes.Range {
		failed := withConn(context.Background(), s.endpoint, addr.(string), func(conn *wire.Conn) error {
			_, err := conn.Must("CONFIG", "SET", "import-mode", "no")
			return err
		})
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%s expires no keys until you run CONFIG SET import-mode no there: %w", addr, failed))
		}
	}
	return err
}
