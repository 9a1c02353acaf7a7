package gossip

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/codec"
)

// With TLS there is no UDP. Packets are sent over one persistent connection per peer (KindPackets),
// as frames that the receiver acknowledges:
//
//	→ length(2, big endian) packet
//	← one byte for each packet
//
// As with UDP, packets are lost if the peer is unreachable or slow. The acknowledgements detect a
// dead connection quickly, whereas TCP alone takes minutes.

const (
	packetsQueued = 128
	// ackTimeout is how long packets may remain unacknowledged. linkIdle is how long an idle
	// connection stays open.
	ackTimeout = 2 * time.Second
	linkIdle   = time.Minute
)

var errUnacked = errors.New("cluster bus: packets were not acknowledged")

// links holds the connections that carry packets, by peer address.
type links struct {
	bus *Bus
	mu  sync.Mutex
	to  map[string]chan []byte
}

// send queues a packet and opens a connection if there is none. It never blocks.
func (l *links) send(p []byte, addr string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	queue := l.to[addr]
	if queue == nil {
		queue = make(chan []byte, packetsQueued)
		if !l.bus.spawn(func() { l.run(addr, queue) }) {
			return
		}
		l.to[addr] = queue
	}
	select {
	case queue <- append([]byte(nil), p...):
	default:
	}
}

// run sends a queue's packets until the connection fails or becomes idle.
func (l *links) run(addr string, queue chan []byte) {
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.to, addr)
	}()
	conn, err := l.bus.Dial(l.bus.ctx, addr, KindPackets)
	if err == nil {
		err = sendPackets(l.bus.ctx, conn, queue)
	}
	if err != nil {
		l.bus.o.Logger.Debug("cluster bus: failed to send packets", "peer", addr, "err", err)
	}
}

func sendPackets(ctx context.Context, conn net.Conn, queue <-chan []byte) error {
	var counted atomic.Uint64
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		buf := make([]byte, packetsQueued)
		for {
			n, err := conn.Read(buf)
			counted.Add(uint64(n))
			if err != nil {
				return
			}
		}
	}()
	defer func() {
		_ = conn.Close()
		<-ended
	}()
	idle := time.NewTimer(linkIdle)
	defer idle.Stop()
	var sent, seen uint64
	progress := time.Now()
	for {
		select {
		case p := <-queue:
			if n := counted.Load(); n > seen || sent == n {
				seen, progress = n, time.Now()
			} else if time.Since(progress) > ackTimeout {
				return errUnacked
			}
			_ = conn.SetWriteDeadline(time.Now().Add(ackTimeout))
			if err := writePacket(conn, p); err != nil {
				return err
			}
			sent++
			idle.Reset(linkIdle)
		case <-ended:
			return io.ErrUnexpectedEOF
		case <-idle.C:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

func writePacket(w io.Writer, p []byte) error {
	if len(p) >= maxPacket {
		return errors.New("cluster bus: the packet is too large")
	}
	_, err := w.Write(append(binary.BigEndian.AppendUint16(make([]byte, 0, 2+len(p)), uint16(len(p))), p...))
	return err
}

// servePackets receives and acknowledges packets.
func (b *Bus) servePackets(conn net.Conn) {
	defer conn.Close()
	buf := make([]byte, maxPacket)
	for {
		_ = conn.SetReadDeadline(time.Now().Add(2 * linkIdle))
		if _, err := io.ReadFull(conn, buf[:2]); err != nil {
			return
		}
		p, err := codec.ReadBody(conn, buf, int(binary.BigEndian.Uint16(buf)), maxPacket)
		if err != nil {
			return
		}
		b.deliver(p, conn.RemoteAddr())
		_ = conn.SetWriteDeadline(time.Now().Add(ackTimeout))
		if _, err := conn.Write([]byte{1}); err != nil {
			return
		}
	}
}
