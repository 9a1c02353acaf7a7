package admin

import (
	"sync"

	"github.com/cairndb/cairn/server/wire"
)

// Idle keeps a connection to each node between two looks: otherwise a caller that looks every
// second would fill the nodes' logs with logins. The nil Idle keeps none.
type Idle struct {
	mu     sync.Mutex
	conns  map[string]*wire.Conn // by address
	closed bool
}

// take returns a connection to addr that is logged in, nil if there is none.
func (i *Idle) take(addr string) *wire.Conn {
	if i == nil {
		return nil
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	conn := i.conns[addr]
	delete(i.conns, addr)
	return conn
}

// put takes a connection back, or closes it: after an error replies may be left in it.
func (i *Idle) put(addr string, conn *wire.Conn, err error) {
	if i == nil || err != nil {
		_ = conn.Close()
		return
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.closed || i.conns[addr] != nil {
		_ = conn.Close()
		return
	}
	if i.conns == nil {
		i.conns = map[string]*wire.Conn{}
	}
	i.conns[addr] = conn
}

// Close closes all connections, and those that come back later.
func (i *Idle) Close() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.closed = true
	for _, conn := range i.conns {
		_ = conn.Close()
	}
	i.conns = nil
}
