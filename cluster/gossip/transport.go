package gossip

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// transport runs memberlist over the bus. memberlist identifies nodes only by name (their ID). The
// addresses that it sees are derived from the IDs, and every send resolves the real address in the
// node table. As a result, an address can change without a conflict, a different node at a reused
// address is not mistaken for the previous one, and nothing is sent to a forgotten node.
type transport struct {
	self    slotmap.NodeID
	bus     *Bus
	resolve func(slotmap.NodeID) (addr string, ok bool)

	packets chan *memberlist.Packet
	streams chan net.Conn
	done    chan struct{}
	once    sync.Once
}

var errUnknownNode = errors.New("not in the node table")

// queued limits the packets and streams waiting for memberlist.
const queued = 128

func newTransport(self slotmap.NodeID, bus *Bus, resolve func(slotmap.NodeID) (string, bool)) *transport {
	t := &transport{
		self: self, bus: bus, resolve: resolve,
		packets: make(chan *memberlist.Packet, queued),
		streams: make(chan net.Conn, queued),
		done:    make(chan struct{}),
	}
	bus.Handle(KindGossip, t.acceptStream)
	bus.HandlePackets(t.acceptPacket)
	return t
}

func (t *transport) acceptStream(conn net.Conn) {
	select {
	case t.streams <- conn:
	default:
		_ = conn.Close()
	}
}

func (t *transport) acceptPacket(b []byte, from net.Addr) {
	if t.bus.o.TLS == nil {
		b = t.bus.openPacket(b)
	}
	if len(b) == 0 {
		return
	}
	select {
	case t.packets <- &memberlist.Packet{Buf: b, From: from, Timestamp: time.Now()}:
	default: // memberlist is overloaded; gossip tolerates loss
	}
}

// FinalAdvertiseAddr returns a unique local IPv6 address (RFC 4193) derived from the node's ID.
func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return nameAddr(t.self), namePort, nil
}

const namePort = 1

func nameAddr(id slotmap.NodeID) net.IP {
	ip := net.IP{0xfd}
	return append(ip, id.Append(nil)[:net.IPv6len-1]...)
}

// WriteTo always fails, because memberlist must specify the node's name.
func (t *transport) WriteTo([]byte, string) (time.Time, error) { return time.Time{}, errUnknownNode }

// DialTimeout always fails, because memberlist must specify the node's name.
func (t *transport) DialTimeout(string, time.Duration) (net.Conn, error) {
	return nil, errUnknownNode
}

// WriteToAddress sends a packet to the named node.
func (t *transport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	addr, ok := t.resolve(slotmap.NodeID(a.Name))
	if !ok {
		return time.Now(), nil // treated as packet loss
	}
	sent := time.Now()
	if t.bus.o.TLS != nil {
		return sent, t.bus.SendPacket(b, addr)
	}
	for _, k := range t.bus.keyring.Load().packetKeys(addr) {
		if err := t.bus.SendPacket(k.wrap(nil, b), addr); err != nil {
			return sent, err
		}
	}
	return sent, nil
}

// DialAddressTimeout opens a stream to the named node.
func (t *transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	addr, ok := t.resolve(slotmap.NodeID(a.Name))
	if !ok {
		return nil, errUnknownNode
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return t.bus.Dial(ctx, addr, KindGossip)
}

func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }
func (t *transport) StreamCh() <-chan net.Conn           { return t.streams }

// Shutdown detaches from the bus, which stays open.
func (t *transport) Shutdown() error {
	t.once.Do(func() {
		t.bus.Handle(KindGossip, nil)
		t.bus.HandlePackets(nil)
		close(t.done)
		for {
			select {
			case conn := <-t.streams:
				_ = conn.Close()
			default:
				return
			}
		}
	})
	return nil
}
