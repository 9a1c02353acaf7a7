package migration

import (
	"bytes"
	"net"
	"sync"
	"testing"
	"time"
)

// network is the set of TCP proxies in front of a deployment. It injects one fault at a time.
type network struct {
	wg sync.WaitGroup

	mu      sync.Mutex
	conns   map[net.Conn]struct{}
	bytes   int64     // forwarded since the last reset, in both directions
	resume  time.Time // nothing is forwarded before it
	down    bool      // connections are refused
	trigger *trigger
}

// trigger runs inject, with the network locked, once offset bytes have been forwarded. If marker
// is set, it waits for data that contains it instead.
type trigger struct {
	offset int64
	marker string
	inject func(*network)
}

type proxy struct{ net.Listener }

func (p proxy) port() int { return p.Addr().(*net.TCPAddr).Port }

func newNetwork(t *testing.T) *network {
	n := &network{conns: map[net.Conn]struct{}{}}
	t.Cleanup(func() {
		n.mu.Lock()
		n.outage()
		n.mu.Unlock()
		n.wg.Wait()
	})
	return n
}

func (n *network) listen(t *testing.T) proxy {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return proxy{l}
}

// serve forwards the proxy's connections to a node.
func (n *network) serve(p proxy, addr string) {
	n.wg.Go(func() {
		for {
			client, err := p.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", addr)
			if err != nil {
				_ = client.Close()
				continue
			}
			n.mu.Lock()
			n.conns[client], n.conns[server] = struct{}{}, struct{}{}
			if n.down {
				n.cut()
			}
			n.mu.Unlock()
			n.wg.Go(func() { n.forward(client, server) })
			n.wg.Go(func() { n.forward(server, client) })
		}
	})
}

func (n *network) forward(from, to net.Conn) {
	defer func() {
		_, _ = from.Close(), to.Close()
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.conns, from)
	}()
	buf := make([]byte, 32<<10)
	for {
		size, err := from.Read(buf)
		for data := buf[:size]; len(data) > 0; {
			allowed, resume := n.admit(data)
			time.Sleep(time.Until(resume))
			if _, err := to.Write(data[:allowed]); err != nil {
				return
			}
			data = data[allowed:]
		}
		if err != nil {
			return
		}
	}
}

// admit returns how much of data may be forwarded, and when. It splits the data at the trigger's
// offset, so that a fault can strike in the middle of a command.
func (n *network) admit(data []byte) (allowed int, resume time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	allowed = len(data)
	switch t := n.trigger; {
	case t == nil, t.marker != "" && !bytes.Contains(data, []byte(t.marker)):
	case t.marker == "" && n.bytes < t.offset:
		allowed = int(min(int64(allowed), t.offset-n.bytes))
	default:
		n.trigger = nil
		t.inject(n)
	}
	n.bytes += int64(allowed)
	return allowed, n.resume
}

// stall holds all data for longer than the short TTLs.
func (n *network) stall() { n.resume = time.Now().Add(2 * shortTTL) }

// cut closes all connections. New ones succeed.
func (n *network) cut() {
	for c := range n.conns {
		_ = c.Close()
	}
}

// outage closes all connections, and all new ones until the next disarm.
func (n *network) outage() {
	n.down = true
	n.cut()
}

func (n *network) arm(t trigger) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.trigger = &t
}

func (n *network) disarm() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.trigger, n.down = nil, false
}

// reset closes all connections and restarts the count of bytes.
func (n *network) reset() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut()
	n.bytes = 0
}

func (n *network) traffic() int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.bytes
}

func (n *network) isDown() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.down
}
