package replication

import (
	"net"
	"sync"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
)

// gatedConn passes a limited number of bytes to the replica until it is opened.
type gatedConn struct {
	net.Conn
	open chan struct{}
	left int
}

func (d *gatedConn) Read(b []byte) (int, error) {
	if d.left == 0 {
		<-d.open
		return d.Conn.Read(b)
	}
	n, err := d.Conn.Read(b[:min(len(b), d.left)])
	d.left -= n
	return n, err
}

// TestLinkIsUpOnlyWhenCaughtUp blocks a new replica's first stream halfway. The link is not up, and
// the replica reports that it cannot serve yet.
func TestLinkIsUpOnlyWhenCaughtUp(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a")
	a.put(0, 2200, 300)
	end := a.m.Store().End()
	d := &gatedConn{open: make(chan struct{}), left: 600 << 10}
	var once sync.Once
	release := func() { once.Do(func() { close(d.open) }) }
	b := newNode(t, "b", func(n *node) {
		n.wrap = func(c net.Conn) net.Conn {
			d.Conn = c
			return d
		}
	})
	defer release()
	b.follow(a)
	poll.Until(t, "b has received some data", func() bool { return b.m.Store().End() > 1000 })
	if l := b.m.Status().Link; l.Up || l.State != "sync" || !b.m.Filling() || b.m.Store().End() >= end {
		t.Errorf("midway: up %v, %s, filling %v, %d of %d bytes", l.Up, l.State, b.m.Filling(), b.m.Store().End(), end)
	}
	release()
	poll.Until(t, "b is up", func() bool { return b.m.Status().Link.Up })
	if got := b.m.Store().End(); got < end || b.m.Filling() {
		t.Errorf("up with %d of %d bytes, filling %v", got, end, b.m.Filling())
	}
	converge(t, a, b)
}

// TestEmptyReplicaIsFilling starts a replica without data, which must not pass for a copy of an
// empty primary before it has reached that primary.
func TestEmptyReplicaIsFilling(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a")
	b := newNode(t, "b", func(n *node) { n.o.Follow = true })
	if !b.m.Filling() {
		t.Error("the replica serves an empty store")
	}
	b.follow(a)
	poll.Until(t, "b serves the data of a", func() bool { return !b.m.Filling() })
}

// TestOwnDataIsDiscarded makes a node with its own history a replica. After discarding that
// history, it does not serve its empty store.
func TestOwnDataIsDiscarded(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a")
	a.put(0, 100, 100)
	b := newNode(t, "b")
	b.put(100, 110, 10)
	b.follow(a)
	poll.Until(t, "b has a's data, or reports that it has none", func() bool {
		// The store is fetched first, because Filling is set before an empty one replaces it.
		if store := b.m.Store(); !b.m.Filling() && store.End() == 0 {
			t.Error("the replica serves an empty store")
		}
		return b.m.Status().Link.Up
	})
	converge(t, a, b)
}
