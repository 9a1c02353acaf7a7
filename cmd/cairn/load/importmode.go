package load

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// A log is replayed later than it was written, so a key's expiry can be in the past although a later
// command renews it. A node in import mode expires nothing while it has an import connection.
//
// The loader therefore holds one import connection, a guard, to every node from before the first
// command until after the last reply. The loss of a primary's guard fails the load. A node without
// a guard (it lacks import mode, or joined later) is exposed: then the load succeeds only if
// expiryTracker shows that no expiry can have affected the result.

// guardInterval is how often a guard is checked, which also keeps idle timeouts from closing it.
const guardInterval = time.Second

// errExposed reports that keys may have expired on the target before the source renewed them.
var errExposed = errors.New("keys may have expired on the target before a later command changed or renewed them")

// importMode holds the target of a Loader in import mode.
type importMode struct {
	guards   map[string]*guard // by address; not changed after startImport
	exposed  atomic.Pointer[string]
	expiries expiryTracker
	owned    *importSwitch // to reset on close; nil if it is shared with other loaders
	wg       sync.WaitGroup
}

type guard struct {
	mu   sync.Mutex
	conn *wire.Conn
	lost atomic.Bool
}

// check verifies that the node is still in import mode. Valkey rejects the command if it is not.
func (g *guard) check() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	err := markImport(g.conn)
	if err != nil {
		g.lost.Store(true)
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

func (l *Loader) startImport(sw *importSwitch) error {
	m := &importMode{guards: map[string]*guard{}}
	l.imports = m
	if err := l.checkUp(l.ctx); err != nil {
		return err
	}
	for _, shard := range l.topology.Shards {
		err := l.addGuard(sw, shard.Primary, true)
		if wire.IsReply(err, "") {
			m.expose(fmt.Sprintf("%s does not support import mode or denies it (%v)", shard.Primary, err))
			m.expiries.trackKeys()
		} else if err != nil {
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
	context.AfterFunc(l.ctx, func() { _ = conn.Close() })
	if err = markImport(conn); err != nil && strings.Contains(err.Error(), "not in import mode") {
		if err = sw.turnOn(conn, addr); err == nil {
			err = markImport(conn)
		}
	}
	if err != nil {
		_ = conn.Close()
		return err
	}
	conn.Timeout = timeoutFor(MaxArgument) // the largest command may block the node
	g := &guard{conn: conn}
	l.imports.guards[addr] = g
	l.imports.wg.Go(func() {
		for sleep(l.ctx, guardInterval) {
			if err := g.check(); err != nil {
				if primary {
					l.cancel(lostGuard(addr, err))
				}
				return
			}
		}
	})
	return nil
}

func lostGuard(addr string, err error) error {
	return fmt.Errorf("lost the import connection to %s, so keys may have expired there: %w", addr, err)
}

func (m *importMode) expose(cause string) { m.exposed.CompareAndSwap(nil, &cause) }

// join makes conn, a new connection to the node at addr, an import connection.
func (m *importMode) join(conn *wire.Conn, addr string) error {
	err := markImport(conn)
	if err != nil && !wire.IsReply(err, "") {
		return err
	}
	if g := m.guards[addr]; err != nil || g == nil || g.lost.Load() {
		m.expose(addr + " took over slots without having been in import mode")
	}
	return nil
}

// checkImport verifies that no expiry has interfered with the commands that have been answered. It
// may be called from any goroutine. An error that wraps errExposed leaves the loader usable.
func (l *Loader) checkImport(ctx context.Context) error {
	m := l.imports
	if m == nil {
		return nil
	}
	if err := context.Cause(l.ctx); err != nil {
		return err
	}
	var owners wire.Topology
	now := int64(0)
	err := visit(ctx, l.endpoint, l.endpoint.Addr, func(conn *wire.Conn) (err error) {
		if v, _ := conn.Do("TIME"); len(v.Elems) == 2 {
			now = v.Elems[0].Int()*1000 + v.Elems[1].Int()/1000
		}
		owners, err = conn.Topology(l.endpoint.Addr)
		return err
	})
	if err != nil {
		return err
	}
	for _, addr := range primaries(&owners) {
		if g := m.guards[addr]; g == nil {
			m.expose(addr + " took over slots without having been in import mode")
		} else if err := g.check(); err != nil {
			return lostGuard(addr, err)
		}
	}
	if cause := m.exposed.Load(); cause != nil && m.expiries.atRisk(max(now, time.Now().UnixMilli())) {
		return fmt.Errorf("%w: %s", errExposed, *cause)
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

// reset has no context, because it must also run after an interrupt.
func (s *importSwitch) reset() (err error) {
	for addr := range s.nodes.Range {
		failed := visit(context.Background(), s.endpoint, addr.(string), func(conn *wire.Conn) error {
			_, err := conn.Must("CONFIG", "SET", "import-mode", "no")
			return err
		})
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%s expires no keys until you run CONFIG SET import-mode no there: %w", addr, failed))
		}
	}
	return err
}
