package proxy

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// controlTimeout bounds a connection attempt, and a request that a node answers from memory.
const controlTimeout = 2 * time.Second

// node tracks the health of one address. Links have no timeouts, because any request may be slow.
// Instead, they are closed if their node stops responding on the control connection.
type node struct {
	addr string
	// silentSince and demotedAt are clock values, or 0.
	silentSince, demotedAt atomic.Int64
	hung                   atomic.Bool            // the last check failed, and not at once
	checkStart             atomic.Int64           // a clock value, or 0 between the checks of watchNodes
	ticket                 atomic.Pointer[string] // makes the node accept a client's address
	outage                 outage
	batches                openBatches

	// These are guarded by cluster.mu.
	links   map[*link]struct{}
	callers int

	turn         chan struct{} // guards the following fields
	control      *wire.Conn
	loginErr     error
	lastLogin    time.Duration
	lastPassword string        // the newest one at lastLogin
	confirmed    time.Duration // when verifyLink last used control
}

// nodeLocked returns the node at addr. The caller must hold c.mu.
func (c *cluster) nodeLocked(addr string) *node {
	n := c.nodes[addr]
	if n == nil {
		n = &node{addr: addr, links: map[*link]struct{}{}, turn: make(chan struct{}, 1)}
		n.batches.all = map[batchKey]*batch{}
		c.nodes[addr] = n
	}
	return n
}

func (c *cluster) register(l *link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l.node = c.nodeLocked(l.addr)
	l.node.links[l] = struct{}{}
	c.stats.links.Add(1)
}

func (c *cluster) unregister(l *link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(l.node.links, l)
	c.stats.links.Add(-1)
}

// findNode returns nil if addr has not been contacted.
func (c *cluster) findNode(addr string) *node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[addr]
}

func (c *cluster) isSilent(addr string) bool {
	n := c.findNode(addr)
	return n != nil && n.silentSince.Load() != 0
}

// isSlow is true sooner than isSilent, for requests that can choose their node.
func (c *cluster) isSlow(addr string) bool {
	n := c.findNode(addr)
	if n == nil {
		return false
	}
	start := time.Duration(n.checkStart.Load())
	return n.silentSince.Load() != 0 || start != 0 && clock()-start > controlTimeout/10
}

func (c *cluster) noteDemotions(old, v *view) {
	c.mu.Lock()
	defer c.mu.Unlock()
	primaries := v.primaries()
	for _, addr := range old.primaries() {
		if !slices.Contains(primaries, addr) {
			c.nodeLocked(addr).demotedAt.Store(int64(clock()))
			c.o.Logger.Info("a node is no longer a primary", "node", addr)
		}
	}
}

func (c *cluster) addCaller(addr string, delta int) *node {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodeLocked(addr)
	n.callers += delta
	return n
}

// control calls fn with the connection to addr that uses the proxy's own account.
func (c *cluster) control(ctx context.Context, addr string, fn func(*wire.Conn) error) error {
	return c.controlWith(ctx, c.o.Access, addr, fn)
}

// controlWith is like control, but uses access if it has to connect.
func (c *cluster) controlWith(ctx context.Context, access wire.Access, addr string, fn func(*wire.Conn) error) error {
	n := c.addCaller(addr, 1)
	defer c.addCaller(addr, -1)
	select {
	case n.turn <- struct{}{}:
		defer func() { <-n.turn }()
	case <-time.After(controlTimeout):
		return errNoResponse(addr)
	}
	began := clock()
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	responded, err := n.call(ctx, access, fn)
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	n.hung.Store(!responded && clock()-began > controlTimeout/4)
	if responded && !isOutsider(err) {
		n.silentSince.Store(0)
	} else if n.silentSince.CompareAndSwap(0, int64(began)); ctx.Err() != nil {
		err = errNoResponse(addr)
	}
	if isOutsider(err) {
		c.exclude(n, err)
	}
	return err
}

func (n *node) call(ctx context.Context, access wire.Access, fn func(*wire.Conn) error) (responded bool, err error) {
	fresh := n.control == nil
	if fresh {
		if n.control, err = access.Dial(ctx, n.addr); err != nil {
			return wire.IsReply(err, ""), err
		}
	}
	stop := n.control.CloseOnDone(ctx)
	if fresh {
		// A node delays logins after failures, which must not look like a hang.
		if _, err = n.control.Do("HELLO"); err == nil {
			responded, err = true, n.login(access)
		}
		if err == nil {
			err = access.Pin.Check(n.control)
		}
		if err == nil {
			err = n.readTicket()
		}
	}
	if err == nil {
		err = fn(n.control)
	}
	if !stop() || err != nil {
		n.closeControl()
	}
	if err != nil && !fresh && ctx.Err() == nil { // the node may have closed an idle connection
		return n.call(ctx, access, fn)
	}
	return responded || err == nil, err
}

// readTicket gets none if the proxy's account lacks the permission.
func (n *node) readTicket() error {
	v, err := n.control.Do("CAIRN.PROXY", "TICKET")
	if n.ticket.Store(nil); err == nil && v.Kind == '$' {
		n.ticket.Store(&v.Text)
	}
	return err
}

// login repeats a failed login rarely, because the node would also throttle the clients' logins.
func (n *node) login(access wire.Access) error {
	const retryInterval = 10 * time.Second
	password := ownPasswords(access)[0]
	if !wire.IsReply(n.loginErr, "WRONGPASS") || password != n.lastPassword || clock()-n.lastLogin > retryInterval {
		n.loginErr, n.lastLogin, n.lastPassword = access.Login(n.control), clock(), password
	}
	return n.loginErr
}

func (n *node) closeControl() {
	if n.control != nil {
		_ = socketOf(n.control.Conn).Close()
		n.control, n.confirmed = nil, 0
	}
}

func (c *cluster) readTopology(ctx context.Context, addr string) (t wire.Topology, err error) {
	err = c.control(ctx, addr, func(conn *wire.Conn) (err error) {
		// The cluster may have formed, or the node been reset, since the connection was opened.
		if t, err = conn.Topology(addr); err == nil {
			err = c.o.Access.Pin.Check(conn)
		}
		return err
	})
	return t, err
}

// watchNodes checks the nodes, and forgets those that have left. It includes unused members, so
// that the start of an outage is known, and links can still be verified after a change of password.
func (c *cluster) watchNodes(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for wake.Sleep(ctx, refreshInterval/2) == nil {
		v := c.view.Load()
		primaries, members := v.primaries(), v.members()
		c.mu.Lock()
		for _, addr := range members {
			c.nodeLocked(addr)
		}
		for addr, n := range c.nodes {
			if len(n.links) == 0 && n.callers == 0 && !slices.Contains(members, addr) {
				n.closeControl()
				delete(c.nodes, addr)
				continue
			}
			c.abandonIfHung(n, slices.Contains(primaries, addr))
			if n.checkStart.CompareAndSwap(0, int64(clock())) {
				wg.Go(func() {
					c.ping(ctx, addr)
					n.checkStart.Store(0)
				})
			}
		}
		c.mu.Unlock()
	}
}

// ping updates the result of isSilent.
func (c *cluster) ping(ctx context.Context, addr string) {
	_ = c.control(ctx, addr, func(conn *wire.Conn) error {
		_, err := conn.Do("HELLO") // ACLs cannot deny it
		return err
	})
}

// abandonIfHung closes the links to a silent node. A primary gets more time for the requests that
// have nowhere else to go. The caller must hold c.mu.
func (c *cluster) abandonIfHung(n *node, primary bool) {
	since := time.Duration(n.silentSince.Load())
	if since == 0 || clock()-since < controlTimeout {
		return
	}
	expired := !primary || clock()-since >= c.o.RetryFor
	alternatives := len(c.view.Load().Shards) > 1
	for l := range n.links {
		// A new link can mean that the node has just returned.
		if clock()-l.opened >= controlTimeout && (expired || alternatives && l.interchangeable.Load()) {
			l.abort()
		}
	}
}

func (c *cluster) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		n.closeControl()
	}
}
