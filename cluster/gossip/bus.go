// Package gossip implements the cluster bus and the gossip protocol on top of it
// (hashicorp/memberlist), which tracks node liveness and spreads state updates.
// The package is not a stable API.
//
// The bus is a single TCP listener, shared by all traffic between nodes, plus UDP on the same port.
// Connections are multiplexed by a Kind in their first bytes. With TLS there is no UDP, and packets
// are sent over persistent connections (packets.go).
package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cairndb/cairn/cluster/network"
)

// Kind specifies the traffic on a bus connection. Its values are sent on the wire and must not
// change.
type Kind byte

// Connection kinds.
const (
	// KindGossip carries memberlist's streams.
	KindGossip Kind = 1
	// KindState exchanges node tables.
	KindState Kind = 2
	// KindPackets carries memberlist's packets under TLS.
	KindPackets Kind = 3
	// KindIdentity probes for a duplicate process with the same node ID.
	KindIdentity Kind = 4
	// KindWatch stays open for as long as the process is alive.
	KindWatch Kind = 5
	// KindYield asks a process to release the port of its previous run (see ListenOnFormerPort).
	KindYield Kind = 6
	// FirstKind is the first kind available to other subsystems.
	FirstKind Kind = 16
)

const (
	handshakeTimeout = 5 * time.Second
	// maxHandshakes limits unauthenticated connections, and maxConns all connections. Each costs a
	// file descriptor and a few KiB.
	maxHandshakes = 128
	maxConns      = 4096
)

// BusOptions configures a Bus.
type BusOptions struct {
	// Bind has the format of the bind directive. Port 0 selects any free port.
	Bind []string
	Port int
	// Secret is shared by all nodes. TLS enables encryption and certificate authentication. Both
	// may be set. If neither is, Plain must be set unless all bind addresses are loopback
	// addresses.
	Secret string
	TLS    *TLS
	Plain  bool
	// Generated, if not empty, is used as by SetSecrets in place of Secret. It may include OpenKey,
	// so it does not count as protection.
	Generated []string
	// Network defaults to network.System. Tests may replace it.
	Network network.Network
	Logger  *slog.Logger
}

// Bus is a node's endpoint of the cluster bus.
type Bus struct {
	o         BusOptions
	keyring   atomic.Pointer[keyring]
	noOpenKey atomic.Pointer[func() bool] // see RejectOpenKey
	sockets   *sockets
	former    atomic.Pointer[sockets] // see ListenOnFormerPort
	releasing sync.Mutex
	local     string // source address for dialing
	links     *links // nil without TLS
	ctx       context.Context
	cancel    context.CancelFunc

	handlers [256]atomic.Pointer[func(net.Conn)]
	packets  atomic.Pointer[func(b []byte, from net.Addr)]
	sent     atomic.Uint64
	received atomic.Uint64

	handshakes chan struct{}
	mu         struct {
		sync.Mutex
		closed bool
		conns  map[net.Conn]struct{}
	}
	wg sync.WaitGroup
}

// ErrPlain is returned if the bus would be reachable from other hosts without authentication.
var ErrPlain = errors.New("cluster bus: the node listens on a non-loopback address and its bus is unprotected: " +
	"set cluster-bus-secret to the same value on every node, use tls-cluster yes, or allow this with cluster-bus-plaintext yes")

// CheckProtection returns ErrPlain if the bus would be exposed without protection or permission.
func (o *BusOptions) CheckProtection() error {
	if o.Secret == "" && o.TLS == nil && !o.Plain && !loopbackOnly(o.Bind) {
		return ErrPlain
	}
	return nil
}

// Listen opens the bus's sockets and starts accepting connections.
func Listen(o BusOptions) (*Bus, error) {
	if o.Network == nil {
		o.Network = network.System{}
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if err := o.CheckProtection(); err != nil {
		return nil, err
	}
	b := &Bus{o: o, handshakes: make(chan struct{}, maxHandshakes), local: sourceAddr(o.Bind)}
	b.SetSecrets([]string{o.Secret})
	if len(o.Generated) > 0 {
		b.SetSecrets(o.Generated)
	}
	b.mu.conns = make(map[net.Conn]struct{})
	b.ctx, b.cancel = context.WithCancel(context.Background())
	socks, err := bind(o.Network, o.Bind, o.Port, o.TLS == nil)
	if errors.Is(err, syscall.EADDRINUSE) {
		b.askToYield() // no answer may mean that the port has just been released
		socks, err = bind(o.Network, o.Bind, o.Port, o.TLS == nil)
	}
	if err != nil {
		b.cancel()
		return nil, err
	}
	b.sockets = socks
	if o.TLS != nil {
		o.TLS.configs.Log = o.Logger
		b.links = &links{bus: b, to: make(map[string]chan []byte)}
		b.Handle(KindPackets, b.servePackets)
	}
	b.Handle(KindYield, func(conn net.Conn) {
		b.ReleaseFormerPort()
		_ = conn.Close()
	})
	for _, l := range socks.listeners {
		b.wg.Go(func() { b.accept(l) })
	}
	for _, p := range socks.packets {
		b.wg.Go(func() { b.receive(p) })
	}
	return b, nil
}

// ListenOnFormerPort also accepts connections on port, if it is free, for peers that know this
// node's address from a previous run.
func (b *Bus) ListenOnFormerPort(port int) error {
	socks, err := bind(b.o.Network, b.o.Bind, port, false)
	if err != nil {
		return err
	}
	b.former.Store(socks)
	for _, l := range socks.listeners {
		b.wg.Go(func() { b.accept(l) })
	}
	return nil
}

// askToYield asks the process that is listening on the bus port to release it, in case that process
// is a node that is using it as its former port.
func (b *Bus) askToYield() {
	for _, addr := range b.o.Bind {
		host := ListenHost(addr)
		if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
			host = "localhost"
		}
		conn, err := b.Dial(b.ctx, net.JoinHostPort(host, strconv.Itoa(b.o.Port)), KindYield)
		if err != nil {
			continue
		}
		_ = conn.SetReadDeadline(time.Now().Add(handshakeTimeout))
		_, _ = conn.Read(make([]byte, 1)) // the peer closes the connection once the port is free
		_ = conn.Close()
	}
}

// ReleaseFormerPort undoes ListenOnFormerPort and reports whether the port was in use.
func (b *Bus) ReleaseFormerPort() bool {
	b.releasing.Lock() // every caller returns only once the port is free
	defer b.releasing.Unlock()
	socks := b.former.Swap(nil)
	if socks != nil {
		_ = socks.close()
	}
	return socks != nil
}

// Protected reports whether the bus rejects outsiders: it uses a secret or certificates, or listens
// only on loopback.
func (b *Bus) Protected() bool { return b.o.Secret != "" || b.o.TLS != nil || loopbackOnly(b.o.Bind) }

func loopbackOnly(addrs []string) bool {
	for _, a := range addrs {
		host := ListenHost(a)
		if ip := net.ParseIP(host); host != "localhost" && (ip == nil || !ip.IsLoopback()) {
			return false
		}
	}
	return len(addrs) > 0
}

// sourceAddr returns the first specific bind address. Outgoing connections use it, so that peers
// see this node there.
func sourceAddr(addrs []string) string {
	for _, a := range addrs {
		if ip := net.ParseIP(ListenHost(a)); ip != nil && !ip.IsUnspecified() {
			return ip.String()
		}
	}
	return ""
}

// Port returns the bus port.
func (b *Bus) Port() int { return b.sockets.port }

// Traffic returns the number of packets and connections sent and received.
func (b *Bus) Traffic() (sent, received uint64) { return b.sent.Load(), b.received.Load() }

// Handle registers fn for connections of a kind. fn runs in its own goroutine for each connection
// and must close it. A nil fn unregisters the handler.
func (b *Bus) Handle(kind Kind, fn func(net.Conn)) {
	if fn == nil {
		b.handlers[kind].Store(nil)
		return
	}
	b.handlers[kind].Store(&fn)
}

func (b *Bus) served(kind Kind) bool { return b.handlers[kind].Load() != nil }

// HandlePackets registers the packet handler. fn takes ownership of b.
func (b *Bus) HandlePackets(fn func(b []byte, from net.Addr)) {
	if fn == nil {
		b.packets.Store(nil)
		return
	}
	b.packets.Store(&fn)
}

func (b *Bus) accept(l net.Listener) {
	for pause := time.Millisecond; ; {
		conn, err := l.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) || b.isClosed() {
				return
			}
			time.Sleep(pause) // most likely out of file descriptors
			pause = min(2*pause, time.Second)
			continue
		}
		pause = time.Millisecond
		select {
		case b.handshakes <- struct{}{}:
			if b.track(conn) {
				b.wg.Go(func() { b.serve(conn) })
				continue
			}
			<-b.handshakes
		default:
		}
		_ = conn.Close()
	}
}

func (b *Bus) serve(raw net.Conn) {
	defer b.untrack(raw)
	conn, kind, err := b.handshakeAsServer(raw)
	<-b.handshakes
	if err != nil {
		b.o.Logger.Debug("cluster bus: connection rejected", "peer", raw.RemoteAddr(), "err", err)
		_ = raw.Close()
		return
	}
	b.received.Add(1)
	if fn := b.handlers[kind].Load(); fn != nil {
		(*fn)(conn)
		return
	}
	_ = conn.Close()
}

// handshakeAsServer performs the server side of the handshakes.
func (b *Bus) handshakeAsServer(raw net.Conn) (net.Conn, Kind, error) {
	ctx, cancel := context.WithTimeout(b.ctx, handshakeTimeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	_ = raw.SetDeadline(deadline)
	conn, err := b.o.TLS.serve(ctx, raw)
	if err != nil {
		return nil, 0, errors.Join(ErrHandshake, err)
	}
	bound, err := binding(conn)
	if err != nil {
		return nil, 0, err
	}
	kind, s, err := serverHandshake(conn, b.keyring.Load(), bound, b.served)
	if err != nil {
		return nil, 0, err
	}
	if !b.accepts(s.key) {
		return nil, 0, ErrHandshake
	}
	conn, err = b.protect(conn, kind, s, false)
	_ = raw.SetDeadline(time.Time{})
	return conn, kind, err
}

// protect adds the encryption that a connection needs if TLS is not in use.
func (b *Bus) protect(conn net.Conn, kind Kind, s *session, client bool) (_ net.Conn, err error) {
	if b.o.TLS != nil {
		return conn, nil
	}
	if !s.key.open {
		conn, err = seal(conn, s, client)
	} else if kind == KindState {
		conn = openConn{conn}
	}
	if err == nil && kind == KindGossip {
		conn = &envelopeConn{Conn: conn, key: s.key}
	}
	return conn, err
}

type openConn struct{ net.Conn }

// Anonymous reports whether the peer of an accepted KindState connection has presented neither a
// secret nor a certificate.
func Anonymous(conn net.Conn) bool {
	_, open := conn.(openConn)
	return open
}

// Dial opens a connection of the given kind to the bus at addr.
func (b *Bus) Dial(ctx context.Context, addr string, kind Kind) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	raw, err := b.o.Network.Dial(ctx, b.local, addr)
	if err != nil {
		return nil, err
	}
	if !b.track(raw) {
		_ = raw.Close()
		return nil, net.ErrClosed
	}
	conn, err := b.handshakeAsClient(ctx, raw, addr, kind)
	if err != nil {
		_ = raw.Close()
		b.untrack(raw)
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	b.sent.Add(1)
	return &trackedConn{Conn: conn, done: func() { b.untrack(raw) }}, nil
}

// handshakeAsClient performs the client side of the handshakes.
func (b *Bus) handshakeAsClient(ctx context.Context, raw net.Conn, addr string, kind Kind) (net.Conn, error) {
	deadline, _ := ctx.Deadline()
	_ = raw.SetDeadline(deadline)
	conn, err := b.o.TLS.connect(ctx, raw)
	if err != nil {
		return nil, errors.Join(ErrHandshake, err)
	}
	bound, err := binding(conn)
	if err != nil {
		return nil, err
	}
	ring := b.keyring.Load()
	s, err := clientHandshake(conn, ring, bound, kind)
	if err != nil {
		return nil, err
	}
	ring.noteHandshake(addr, s.key)
	conn, err = b.protect(conn, kind, s, true)
	_ = raw.SetDeadline(time.Time{})
	return conn, err
}

// trackedConn unregisters itself from the bus when it is closed.
type trackedConn struct {
	net.Conn
	once sync.Once
	done func()
}

func (c *trackedConn) Close() error {
	c.once.Do(c.done)
	return c.Conn.Close()
}

// maxPacket is the maximum packet size, as in UDP.
const maxPacket = 64 << 10

func (b *Bus) receive(p net.PacketConn) {
	buf := make([]byte, maxPacket)
	for {
		n, from, err := p.ReadFrom(buf)
		if err != nil {
			if errors.Is(err, net.ErrClosed) || b.isClosed() {
				return
			}
			continue // an ICMP error from an earlier send
		}
		b.deliver(buf[:n], from)
	}
}

// deliver passes a copy of a packet to the handler.
func (b *Bus) deliver(p []byte, from net.Addr) {
	b.received.Add(1)
	if fn := b.packets.Load(); fn != nil {
		(*fn)(append([]byte(nil), p...), from)
	}
}

// SendPacket sends one packet. Delivery is not guaranteed.
func (b *Bus) SendPacket(p []byte, addr string) error {
	if b.links != nil {
		b.sent.Add(1)
		b.links.send(p, addr)
		return nil
	}
	to, err := net.ResolveUDPAddr("udp", addr)
	if err != nil {
		return err
	}
	b.sent.Add(1)
	_, err = b.sockets.packetConn(to).WriteTo(p, to)
	return err
}

// spawn runs fn in a goroutine unless the bus is closed, and reports whether it did.
func (b *Bus) spawn(fn func()) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.closed {
		return false
	}
	b.wg.Go(fn)
	return true
}

func (b *Bus) track(conn net.Conn) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.closed || len(b.mu.conns) >= maxConns {
		return false
	}
	b.mu.conns[conn] = struct{}{}
	return true
}

func (b *Bus) untrack(conn net.Conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.mu.conns, conn)
}

func (b *Bus) isClosed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.closed
}

// Close closes all connections and waits for the handlers. It is idempotent.
func (b *Bus) Close() error {
	b.mu.Lock()
	if b.mu.closed {
		b.mu.Unlock()
		return nil
	}
	b.mu.closed = true
	b.cancel()
	for conn := range b.mu.conns {
		_ = conn.Close()
	}
	b.mu.Unlock()
	b.ReleaseFormerPort()
	err := b.sockets.close()
	b.wg.Wait()
	return err
}
