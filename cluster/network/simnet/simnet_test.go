package simnet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/bubble"
)

const latency = time.Millisecond

var ipA, ipB = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")

// pair is two hosts with a stream and a datagram socket each.
type pair struct {
	*testing.T
	net            *Net
	a, b           *Host
	client, server net.Conn
	udpA, udpB     net.PacketConn
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func withPair(t *testing.T, test func(p *pair)) {
	bubble.Test(t, func(t *testing.T) {
		p := &pair{T: t, net: New(latency)}
		p.a, p.b = p.net.Attach(ipA), p.net.Attach(ipB)
		l := must(p.b.Listen(":7000"))
		p.client = must(p.a.Dial(t.Context(), "", "192.0.2.2:7000"))
		p.server = must(l.Accept())
		p.udpA, p.udpB = must(p.a.ListenPacket(":0")), must(p.b.ListenPacket(":7000"))
		test(p)
	})
}

func (p *pair) send(text string) {
	must(p.client.Write([]byte(text)))
	must(p.udpA.WriteTo([]byte(text), p.udpB.LocalAddr()))
}

// wantRead checks the result of one read, and its duration.
func (p *pair) wantRead(c net.Conn, want string, wantErr error, after time.Duration) {
	p.Helper()
	start, buf := time.Now(), make([]byte, 64)
	_ = c.SetReadDeadline(start.Add(time.Second))
	n, err := c.Read(buf)
	if took := time.Since(start); string(buf[:n]) != want || !errors.Is(err, wantErr) || took != after {
		p.Errorf("read %q, %v after %v; want %q, %v after %v", buf[:n], err, took, want, wantErr, after)
	}
}

// wantDatagram checks the next datagram for host b. An empty string means none.
func (p *pair) wantDatagram(want string) {
	p.Helper()
	buf := make([]byte, 64)
	_ = p.udpB.SetReadDeadline(time.Now().Add(time.Second))
	n, from, err := p.udpB.ReadFrom(buf)
	if string(buf[:n]) != want || err == nil && from.String() != p.udpA.LocalAddr().String() {
		p.Errorf("received %q from %v, %v; want %q", buf[:n], from, err, want)
	}
}

func (p *pair) wantDial(addr string, want error) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.Context(), 5*time.Second)
	defer cancel()
	if _, err := p.a.Dial(ctx, "", addr); !errors.Is(err, want) {
		p.Errorf("dial %s: %v, want %v", addr, err, want)
	}
}

func TestDeliveryAndClose(t *testing.T) {
	withPair(t, func(p *pair) {
		p.send("a")
		p.send("b")
		_ = p.client.Close()
		p.wantRead(p.client, "", net.ErrClosed, 0)
		p.wantRead(p.server, "ab", nil, latency)
		p.wantRead(p.server, "", io.EOF, 0)
		p.wantDatagram("a")
		p.wantDatagram("b")
		if _, err := p.server.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
			p.Errorf("write to a closed peer: %v", err)
		}
	})
}

func TestHalfClose(t *testing.T) {
	withPair(t, func(p *pair) {
		_ = p.client.(interface{ CloseWrite() error }).CloseWrite()
		p.wantRead(p.server, "", io.EOF, latency)
		must(p.server.Write([]byte("reply")))
		p.wantRead(p.client, "reply", nil, latency)
	})
}

func TestAddresses(t *testing.T) {
	withPair(t, func(p *pair) {
		for addr, want := range map[string]error{"127.0.0.1:7000": syscall.EADDRINUSE, "192.0.2.1:1": syscall.EADDRNOTAVAIL} {
			if _, err := p.b.Listen(addr); !errors.Is(err, want) {
				p.Errorf("listen on %s: %v, want %v", addr, err, want)
			}
		}
		p.wantDial("192.0.2.2:7001", syscall.ECONNREFUSED)
		p.wantDial("localhost:7000", syscall.ECONNREFUSED)
		if _, err := p.a.Dial(p.Context(), "", "node.invalid:1"); !errors.As(err, new(*net.DNSError)) {
			p.Errorf("dial a name: %v", err)
		}
	})
}

func TestDeadlineInterruptsRead(t *testing.T) {
	withPair(t, func(p *pair) {
		time.AfterFunc(latency, func() { _ = p.server.SetDeadline(time.Unix(1, 0)) })
		p.wantRead(p.server, "", os.ErrDeadlineExceeded, latency)
	})
}

func TestBackpressure(t *testing.T) {
	withPair(t, func(p *pair) {
		data := bytes.Repeat([]byte("abc"), window)
		_ = p.client.SetWriteDeadline(time.Now().Add(time.Second))
		n, err := p.client.Write(data)
		if n != window || !errors.Is(err, os.ErrDeadlineExceeded) {
			p.Fatalf("wrote %d bytes without a reader: %v", n, err)
		}
		_ = p.client.SetWriteDeadline(time.Time{})
		go func() {
			must(p.client.Write(data[n:]))
			_ = p.client.Close()
		}()
		if !bytes.Equal(must(io.ReadAll(p.server)), data) {
			p.Error("the stream differs")
		}
	})
}

func TestCutIsOneWay(t *testing.T) {
	withPair(t, func(p *pair) {
		p.net.Cut(ipA, ipB)
		p.send("held")
		p.wantRead(p.server, "", os.ErrDeadlineExceeded, time.Second)
		must(p.server.Write([]byte("back")))
		p.wantRead(p.client, "back", nil, latency)
		p.net.Heal()
		// The retransmissions are 0.2, 0.6 and 1.4 s after the first attempt.
		p.wantRead(p.server, "held", nil, 400*time.Millisecond)
		p.wantDatagram("")
	})
}

func TestPartition(t *testing.T) {
	withPair(t, func(p *pair) {
		p.send("early")
		time.Sleep(latency)
		p.net.Partition([]netip.Addr{ipB}, []netip.Addr{ipA})
		p.send("late")
		p.wantRead(p.server, "early", nil, 0)
		p.wantDial("192.0.2.2:7000", context.DeadlineExceeded)
		time.AfterFunc(2*time.Second, p.net.Heal)
		p.wantDial("192.0.2.2:7000", nil)
	})
}

func TestPauseLosesNothing(t *testing.T) {
	withPair(t, func(p *pair) {
		p.net.Pause(ipB)
		p.send("held")
		p.wantDial("192.0.2.2:7000", nil)
		time.AfterFunc(time.Second/2, func() { p.net.Resume(ipB) })
		p.wantRead(p.server, "held", nil, time.Second/2)
		p.wantDatagram("held")
	})
}

func TestDelayReordersOnlyDatagrams(t *testing.T) {
	withPair(t, func(p *pair) {
		p.net.Delay(ipA, 9*latency)
		p.send("a")
		p.net.Delay(ipA, 0)
		p.send("b")
		p.wantDatagram("b")
		p.wantRead(p.server, "ab", nil, 9*latency)
		p.wantDatagram("a")
	})
}

func TestCrash(t *testing.T) {
	withPair(t, func(p *pair) {
		must(p.server.Write([]byte("last")))
		p.b.Crash()
		p.wantRead(p.client, "last", nil, latency)
		p.wantRead(p.client, "", syscall.ECONNRESET, 0)
		p.wantDial("192.0.2.2:7000", syscall.ECONNREFUSED)
		if _, err := p.b.Listen(":7000"); err == nil {
			p.Error("a crashed host can listen")
		}
		must(p.net.Attach(ipB).Listen(":7000"))
		p.wantDial("192.0.2.2:7000", nil)
	})
}

func TestThrottle(t *testing.T) {
	withPair(t, func(p *pair) {
		const rate = 16 << 10
		p.net.Throttle(ipA, ipB, rate)
		start := time.Now()
		time.AfterFunc(3*time.Second+latency, p.a.Crash)
		go func() { _, _ = p.client.Write(make([]byte, window)) }()
		must(p.server.Write([]byte("back")))
		p.wantRead(p.client, "back", nil, latency)
		got, _ := io.ReadAll(p.server)
		const want = 3*rate + sendBuffer + throttledPacket
		if took := time.Since(start); len(got) != want || took != sendTime(want, rate)+latency {
			p.Errorf("received %d bytes in %v, want %d at %d per second", len(got), took, want, rate)
		}
	})
}
