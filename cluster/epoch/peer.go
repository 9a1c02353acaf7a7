package epoch

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/codec"
)

// An RPC connection carries frames in both directions:
//
//	length(4, little endian, of the rest) call(8) kind(1) body
//
// A response repeats the call's number and kind. Responses may arrive in any order.
const (
	frameHead = 4
	callHead  = 8 + 1
	maxFrame  = 4 << 20 // a table with fragmented slots and thousands of nodes is under 1 MiB
	maxCalls  = 64      // concurrent calls per connection; others wait in the socket
	maxQueued = 256     // frames waiting to be written
)

const writeTimeout = 5 * time.Second

// kind is the type of a call. Its values must not change.
type kind byte

const (
	callPropose kind = 1
	callFollow  kind = 2
	callInvite  kind = 3
	callRenew   kind = 4
	callRelease kind = 5
	callAgree   kind = 6
	callOffer   kind = 7
	callLeave   kind = 8
	callBallot  kind = 9
	callClaim   kind = 10
)

var (
	errBusy = errors.New("epoch: too many concurrent calls to this node")
	errLost = errors.New("epoch: connection lost")
)

// peers holds this node's outgoing RPC connections, at most one per node.
type peers struct {
	dialer Dialer
	ctx    context.Context // canceling it closes all connections
	mu     sync.Mutex
	conns  map[slotmap.NodeID]*peer
	wg     sync.WaitGroup
}

func newPeers(ctx context.Context, d Dialer) *peers {
	return &peers{dialer: d, ctx: ctx, conns: make(map[slotmap.NodeID]*peer)}
}

// call sends a request to a node and waits for the response.
func (p *peers) call(ctx context.Context, to slotmap.NodeID, k kind, body []byte) ([]byte, error) {
	c, err := p.get(to)
	if err != nil {
		return nil, err
	}
	return c.call(ctx, k, body)
}

func (p *peers) get(to slotmap.NodeID) (*peer, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil {
		return nil, net.ErrClosed
	}
	if c := p.conns[to]; c != nil && !c.isLost() {
		return c, nil
	}
	ctx, cancel := context.WithCancel(p.ctx)
	c := &peer{ctx: ctx, cancel: cancel, out: make(chan []byte, maxQueued), waiting: make(map[uint64]chan []byte)}
	p.conns[to] = c
	p.wg.Go(func() { c.run(p.dialer, to) })
	return c, nil
}

// close waits for all connections to end. p.ctx must already be canceled.
func (p *peers) close() { p.wg.Wait() }

// peer is the client side of one connection.
type peer struct {
	ctx      context.Context
	cancel   context.CancelFunc
	out      chan []byte
	received atomic.Uint64

	mu      sync.Mutex
	last    uint64
	waiting map[uint64]chan []byte
}

func (c *peer) isLost() bool { return c.ctx.Err() != nil }

func (c *peer) run(d Dialer, to slotmap.NodeID) {
	defer c.cancel()
	dial, cancel := context.WithTimeout(c.ctx, helloTimeout)
	conn, err := d.DialNode(dial, to)
	cancel()
	if err != nil {
		return
	}
	stop := context.AfterFunc(c.ctx, func() { _ = conn.Close() })
	defer stop()
	defer func() { _ = conn.Close() }()
	var wg sync.WaitGroup
	wg.Go(func() {
		defer c.cancel()
		if _, err := conn.Write([]byte{purposeCalls}); err == nil {
			writeFrames(c.ctx, conn, c.out)
		}
	})
	c.read(conn)
	c.cancel()
	_ = conn.Close()
	wg.Wait()
}

func (c *peer) read(conn net.Conn) {
	r := bufio.NewReader(conn)
	for {
		call, _, body, err := readFrame(r)
		if err != nil {
			return
		}
		c.received.Add(1)
		c.mu.Lock()
		ch := c.waiting[call]
		delete(c.waiting, call)
		c.mu.Unlock()
		if ch != nil {
			ch <- body // buffered; never blocks
		}
	}
}

func (c *peer) call(ctx context.Context, k kind, body []byte) ([]byte, error) {
	if len(body) > maxFrame-callHead {
		return nil, errEncoding
	}
	answer := make(chan []byte, 1)
	c.mu.Lock()
	c.last++
	call := c.last
	c.waiting[call] = answer
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		delete(c.waiting, call)
		c.mu.Unlock()
	}()
	before := c.received.Load()
	select {
	case c.out <- frame(call, k, body):
	default:
		return nil, errBusy
	}
	select {
	case b := <-answer:
		return b, nil
	case <-c.ctx.Done():
		return nil, errLost
	case <-ctx.Done():
		if errors.Is(ctx.Err(), context.DeadlineExceeded) && c.received.Load() == before {
			// The connection is unresponsive. The next call redials, possibly at a new address.
			c.cancel()
		}
		return nil, ctx.Err()
	}
}

func frame(call uint64, k kind, body []byte) []byte {
	b := make([]byte, 0, frameHead+callHead+len(body))
	b = binary.LittleEndian.AppendUint32(b, uint32(callHead+len(body)))
	b = binary.LittleEndian.AppendUint64(b, call)
	b = append(b, byte(k))
	return append(b, body...)
}

// readFrame reads one frame.
func readFrame(r *bufio.Reader) (call uint64, k kind, body []byte, err error) {
	var head [frameHead + callHead]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, 0, nil, err
	}
	n := binary.LittleEndian.Uint32(head[:])
	if n < callHead || n > maxFrame {
		return 0, 0, nil, errEncoding
	}
	body, err = codec.ReadBody(r, nil, int(n-callHead), maxFrame)
	return binary.LittleEndian.Uint64(head[frameHead:]), kind(head[frameHead+8]), body, err
}

func writeFrames(ctx context.Context, conn net.Conn, out <-chan []byte) {
	for {
		select {
		case b := <-out:
			_ = conn.SetWriteDeadline(time.Now().Add(writeTimeout))
			if _, err := conn.Write(b); err != nil {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// serveCalls handles a connection's calls until it ends. A nil response closes the connection.
func serveCalls(ctx context.Context, conn net.Conn, answer func(ctx context.Context, k kind, body []byte) []byte) {
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	out := make(chan []byte, maxCalls)
	slots := make(chan struct{}, maxCalls)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		defer cancel()
		writeFrames(ctx, conn, out)
	})
	r := bufio.NewReader(conn)
	for {
		call, k, body, err := readFrame(r)
		if err != nil {
			return
		}
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		wg.Go(func() {
			defer func() { <-slots }()
			reply := answer(ctx, k, body)
			if reply == nil {
				cancel()
				return
			}
			select {
			case out <- frame(call, k, reply):
			case <-ctx.Done():
			}
		})
	}
}
