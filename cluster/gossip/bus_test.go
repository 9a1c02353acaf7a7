package gossip

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/cairndb/cairn/cluster/network"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func listen(t *testing.T, secret string) *Bus {
	t.Helper()
	b, err := Listen(BusOptions{Bind: []string{"127.0.0.1"}, Secret: secret})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	return b
}

func addr(b *Bus) string { return b.sockets.listeners[0].Addr().String() }

func echo(conn net.Conn) {
	defer conn.Close()
	_, _ = io.Copy(conn, conn)
}

func TestBus(t *testing.T) {
	t.Parallel()
	for _, secret := range []string{"", "quarry"} {
		a, b := listen(t, secret), listen(t, secret)
		b.Handle(KindState, echo)
		conn, err := a.Dial(context.Background(), addr(b), KindState)
		if err != nil {
			t.Fatal(err)
		}
		want := make([]byte, 5*maxSealed+7)
		_, _ = rand.Read(want)
		go func() { _, _ = conn.Write(want) }()
		got := make([]byte, len(want))
		if _, err := io.ReadFull(conn, got); err != nil || !bytes.Equal(got, want) {
			t.Errorf("secret %q: %v", secret, err)
		}
		if _, err := a.Dial(context.Background(), addr(b), KindGossip); err == nil {
			t.Error("an unsupported connection kind was accepted")
		}
		_ = conn.Close()
	}
}

func TestBusRejectsOutsiders(t *testing.T) {
	t.Parallel()
	b := listen(t, "quarry")
	b.Handle(KindState, func(conn net.Conn) { t.Error("an outsider was served"); _ = conn.Close() })
	for _, secret := range []string{"", "gravel"} {
		if _, err := listen(t, secret).Dial(context.Background(), addr(b), KindState); !errors.Is(err, ErrHandshake) {
			t.Errorf("secret %q: %v", secret, err)
		}
	}
}

func TestBusNeedsProtection(t *testing.T) {
	t.Parallel()
	for _, bind := range [][]string{nil, {"*"}, {"127.0.0.1", "0.0.0.0"}, {"::"}} {
		if b, err := Listen(BusOptions{Bind: bind}); !errors.Is(err, ErrPlain) {
			t.Errorf("%v: %v", bind, err)
			_ = b.Close()
		}
	}
	b, err := Listen(BusOptions{Bind: []string{"127.0.0.1", "-no-such-host.invalid"}, Plain: true})
	if err != nil {
		t.Fatal(err)
	}
	_ = b.Close()
	if _, err := Listen(BusOptions{Bind: []string{"127.0.0.1"}, Port: listen(t, "").Port()}); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("listening on a port in use: got %v, want an error", err)
	}
}

// Clients that send garbage or nothing use a bounded number of connections and do not affect
// members.
func TestBusAndGarbage(t *testing.T) {
	t.Parallel()
	a, b := listen(t, "quarry"), listen(t, "quarry")
	b.Handle(KindState, echo)
	b.HandlePackets(func([]byte, net.Addr) {})
	var idle []net.Conn
	defer func() {
		for _, conn := range idle {
			_ = conn.Close()
		}
	}()
	for i := range 2 * maxHandshakes {
		conn, err := net.Dial("tcp", addr(b))
		if err != nil {
			t.Fatal(err)
		}
		idle = append(idle, conn)
		if i%2 == 0 {
			junk := make([]byte, 200)
			_, _ = rand.Read(junk)
			_, _ = conn.Write(junk)
		}
	}
	udp, err := net.Dial("udp", addr(b))
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	for n := range 500 {
		junk := make([]byte, n)
		_, _ = rand.Read(junk)
		_, _ = udp.Write(junk)
	}
	poll.Within(t, "a member can connect", 3*handshakeTimeout, func() bool {
		conn, err := a.Dial(context.Background(), addr(b), KindState)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	})
	// Rejected connections still count for a short time. The wait must end before the idle
	// connections time out.
	poll.Within(t, "the number of connections is bounded", handshakeTimeout/2, func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return len(b.mu.conns) <= maxHandshakes+1
	})
}

// A modified, replayed or reordered frame ends the connection.
func TestSealedFrames(t *testing.T) {
	t.Parallel()
	record := func() ([]byte, *session) {
		s := &session{&key{handshake: []byte("quarry")}, []byte("transcript")}
		wire := &pipe{}
		conn, err := seal(wire, s, true)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if _, err := conn.Write([]byte("stone")); err != nil {
				t.Fatal(err)
			}
		}
		return wire.Bytes(), s
	}
	frame := 2 + 5 + 16
	for name, corrupt := range map[string]func([]byte) []byte{
		"changed":   func(b []byte) []byte { b[4] ^= 1; return b },
		"repeated":  func(b []byte) []byte { return append(bytes.Clone(b[:frame]), b[:frame]...) },
		"reordered": func(b []byte) []byte { return append(bytes.Clone(b[frame:]), b[:frame]...) },
		"cut":       func(b []byte) []byte { return b[:2*frame-1] },
		"too long":  func(b []byte) []byte { b[0] = 0xff; return b },
	} {
		wire, s := record()
		conn, err := seal(&pipe{Buffer: *bytes.NewBuffer(corrupt(wire))}, s, false)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(conn); err == nil {
			t.Errorf("%s: %q", name, got)
		}
	}
	wire, s := record()
	conn, _ := seal(&pipe{Buffer: *bytes.NewBuffer(wire)}, s, false)
	if got, err := io.ReadAll(conn); err != nil || string(got) != "stonestone" {
		t.Errorf("%q %v", got, err)
	}
}

// pipe is a connection backed by a buffer.
type pipe struct {
	bytes.Buffer
	net.Conn
}

func (p *pipe) Read(b []byte) (int, error)  { return p.Buffer.Read(b) }
func (p *pipe) Write(b []byte) (int, error) { return p.Buffer.Write(b) }

func TestUpdateEncoding(t *testing.T) {
	t.Parallel()
	want := Update{slotmap.NewNodeID(), 1 << 60, slotmap.NewNodeID(), []byte("a record")}
	b := appendUpdate(nil, want)
	if got, err := decodeUpdate(append(b, "more"...)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v %v", got, err)
	}
	released := len(b) - len(want.Record) - 2 // the first release sends no record
	for i := range b {
		n, err := decodeUpdate(b[:i])
		if ok := i == released || i == released+1; ok != (err == nil) || ok && (n.Version != want.Version || n.Record != nil) {
			t.Errorf("%d bytes: %v %v", i, n, err)
		}
	}
}

func FuzzServerHandshake(f *testing.F) {
	hello := append([]byte(magic), busVersion, byte(KindState))
	f.Add(append(hello, make([]byte, 100)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, _, err := serverHandshake(&pipe{Buffer: *bytes.NewBuffer(b)}, newKeyring([]string{"quarry"}), nil, func(Kind) bool { return true }); err == nil {
			t.Fatal("a peer without the secret was admitted")
		}
	})
}

func FuzzSealed(f *testing.F) {
	f.Add([]byte{0, 20, 1, 2, 3})
	f.Fuzz(func(t *testing.T, b []byte) {
		conn, err := seal(&pipe{Buffer: *bytes.NewBuffer(b)}, &session{&key{handshake: []byte("quarry")}, nil}, false)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := io.ReadAll(conn); len(got) > 0 {
			t.Fatalf("input %x yielded plaintext %x", b, got)
		}
	})
}

func FuzzUpdate(f *testing.F) {
	f.Add(appendUpdate(nil, Update{slotmap.NewNodeID(), 7, slotmap.NewNodeID(), []byte("r")}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if n, err := decodeUpdate(b); err == nil && len(n.Record) > 0 && !bytes.HasPrefix(b, appendUpdate(nil, n)) {
			t.Fatalf("%x", b)
		}
	})
}

// busyOnce is a network on which the first Listen finds its port in use.
type busyOnce struct {
	network.System
	tried bool
}

func (n *busyOnce) Listen(addr string) (net.Listener, error) {
	if !n.tried {
		n.tried = true
		return nil, syscall.EADDRINUSE
	}
	return n.System.Listen(addr)
}

// Another node may release its former port before it is asked to.
func TestPortReleasedUnasked(t *testing.T) {
	t.Parallel()
	port, err := testnode.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	b, err := Listen(BusOptions{Network: new(busyOnce), Bind: []string{"127.0.0.1"}, Port: port})
	if err != nil {
		t.Fatal(err)
	}
	_ = b.Close()
}
