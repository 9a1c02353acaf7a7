package peers

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// callIdleTimeout is how long a stream is kept for the next call.
const callIdleTimeout = 10 * time.Second

// maxRequestSize allows a request to name the longest key.
const maxRequestSize = 1 << 30

// Calls exchanges requests and responses on a channel that older releases may not have. Each is one
// frame. A response starts with a status byte, which is followed by the result or an error's text.
//
// A request may be executed twice, or after its call has failed.
type Calls struct {
	channel, baseline *Channel
	table             *shared.Table

	mu   sync.Mutex
	idle map[slotmap.NodeID]*idleStream
	// unsupported holds the nonces of the processes that lack the channel. Detecting one takes four
	// connections, which is too many to repeat for each slot of a reshard.
	unsupported map[slotmap.NodeID]uint64
}

type idleStream struct {
	net.Conn
	expiry *time.Timer
}

// RemoteError is an error that the handler of a call has returned.
type RemoteError string

func (e RemoteError) Error() string { return string(e) }

// Calls returns the calls of a kind. Every release must serve the kind baseline, and a node must
// register its handler after that of kind.
func (m *Manager) Calls(kind, baseline gossip.Kind) *Calls {
	return &Calls{
		channel: m.Channel(kind), baseline: m.Channel(baseline), table: m.table,
		idle: make(map[slotmap.NodeID]*idleStream), unsupported: make(map[slotmap.NodeID]uint64),
	}
}

// Handle registers the function that answers requests.
func (c *Calls) Handle(fn func(from slotmap.NodeID, request []byte) ([]byte, error)) {
	c.channel.Handle(func(from slotmap.NodeID, conn net.Conn) {
		defer conn.Close()
		for {
			_ = conn.SetDeadline(time.Now().Add(2 * callIdleTimeout))
			request, err := readFrame(conn, maxRequestSize)
			if err != nil {
				return
			}
			status := byte(statusOK)
			result, err := fn(from, request)
			if err != nil {
				status, result = statusOther, []byte(err.Error())
			}
			_ = conn.SetDeadline(time.Now().Add(channelTimeout))
			if WriteFrame(conn, append([]byte{status}, result...)) != nil {
				return
			}
		}
	})
}

// Call sends a request and returns the result. It returns errors.ErrUnsupported if the node runs a
// release without this channel.
func (c *Calls) Call(ctx context.Context, to slotmap.NodeID, request []byte) ([]byte, error) {
	if conn := c.take(to); conn != nil {
		result, err := c.exchange(ctx, to, conn, request)
		if err == nil || ctx.Err() != nil || errors.As(err, new(RemoteError)) {
			return result, err
		}
	}
	conn, err := c.dial(ctx, to)
	if err != nil {
		return nil, err
	}
	return c.exchange(ctx, to, conn, request)
}

// CallDirect is like Call, but does not take the table's lock. It does not distinguish a release
// without this channel from a failed connection.
func (c *Calls) CallDirect(ctx context.Context, to slotmap.NodeID, request []byte) ([]byte, error) {
	conn, err := c.channel.Dial(ctx, to)
	if err != nil {
		return nil, err
	}
	return c.exchange(ctx, to, conn, request)
}

func (c *Calls) exchange(ctx context.Context, to slotmap.NodeID, conn net.Conn, request []byte) ([]byte, error) {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	var response []byte
	err := WriteFrame(conn, request)
	if err == nil {
		response, err = ReadFrame(conn)
	}
	if !stop() {
		err = ctx.Err()
	} else if err == nil && len(response) == 0 {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	c.put(to, conn)
	if response[0] != statusOK {
		return nil, RemoteError(response[1:])
	}
	return response[1:], nil
}

// Reach returns nil if a node of any release accepts a stream now.
func (c *Calls) Reach(ctx context.Context, to slotmap.NodeID) error {
	conn, err := c.baseline.Dial(ctx, to)
	if err == nil {
		_ = conn.Close()
	}
	return err
}

// dial opens a stream. A node rejects an unknown kind by disconnecting, but so does a node that is
// starting or stopping. The kind is unknown only if it is rejected between two accepted streams.
func (c *Calls) dial(ctx context.Context, to slotmap.NodeID) (net.Conn, error) {
	nonce := shared.Locked(c.table, func(t *topology.Table) uint64 { return t.Nonce(to) })
	c.mu.Lock()
	known := nonce != 0 && c.unsupported[to] == nonce
	c.mu.Unlock()
	if known {
		return nil, errors.ErrUnsupported
	}
	for range 2 {
		conn, err := c.channel.Dial(ctx, to)
		if !errors.Is(err, gossip.ErrHandshake) || !errors.Is(err, io.EOF) {
			return conn, err
		}
		if err := c.Reach(ctx, to); err != nil {
			return nil, err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unsupported[to] = nonce
	return nil, errors.ErrUnsupported
}

func (c *Calls) take(to slotmap.NodeID) net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.idle[to]
	delete(c.idle, to)
	if s == nil || !s.expiry.Stop() {
		return nil
	}
	return s.Conn
}

func (c *Calls) put(to slotmap.NodeID, conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.idle[to]; s != nil {
		s.expiry.Reset(0)
	}
	c.idle[to] = &idleStream{conn, time.AfterFunc(callIdleTimeout, func() { _ = conn.Close() })}
}
