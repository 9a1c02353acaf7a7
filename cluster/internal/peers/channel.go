package peers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// Channel carries one kind of stream between cluster nodes. Nodes are addressed by ID and resolved
// on every dial, so their addresses may change. Streams share the bus's listener, authentication
// and encryption. After the bus handshake, the nodes exchange:
//
//	caller → node: expected(20) caller(20)
//	node → caller: status(1)
//
// This ensures that a different node at a reused address receives no data, and that a node missing
// from the table gets no stream.
type Channel struct {
	env
	kind gossip.Kind
}

// Channel returns the channel for a kind of stream. Each subsystem has its own kind, starting at
// gossip.FirstKind.
func (m *Manager) Channel(kind gossip.Kind) *Channel { return &Channel{m.env, kind} }

// Errors that Dial may return in addition to network errors.
var (
	ErrUnknownNode = errors.New("cluster: unknown node or node address")
	ErrOtherNode   = errors.New("cluster: a different node is at the address, or the node does not know this one")
)

const (
	channelHead    = 2 * slotmap.NodeIDBytes
	channelTimeout = 5 * time.Second
)

// Dial opens a stream to a node.
func (ch *Channel) Dial(ctx context.Context, id slotmap.NodeID) (net.Conn, error) {
	addr, ok := ch.resolve(id)
	if !ok {
		return nil, ErrUnknownNode
	}
	if err := ch.checkRelease(id); err != nil {
		return nil, err
	}
	conn, err := ch.bus.Dial(ctx, addr, ch.kind)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	_ = conn.SetDeadline(time.Now().Add(channelTimeout))
	if err := ch.sendHandshake(conn, id); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return conn, conn.SetDeadline(time.Time{})
}

func (ch *Channel) checkRelease(id slotmap.NodeID) error {
	if n := ch.table.View().Node(id); n != nil {
		return n.CheckRelease()
	}
	return nil
}

func (ch *Channel) sendHandshake(conn net.Conn, id slotmap.NodeID) error {
	if _, err := conn.Write(ch.table.View().Self().ID.Append(id.Append(nil))); err != nil {
		return err
	}
	var status [1]byte
	if _, err := io.ReadFull(conn, status[:]); err != nil {
		return err
	}
	if status[0] != statusOK {
		return ErrOtherNode
	}
	return nil
}

// Handle registers fn for incoming streams. fn runs in its own goroutine for each stream and must
// close it. A nil fn unregisters the handler.
func (ch *Channel) Handle(fn func(from slotmap.NodeID, conn net.Conn)) {
	if fn == nil {
		ch.bus.Handle(ch.kind, nil)
		return
	}
	ch.bus.Handle(ch.kind, func(conn net.Conn) {
		from, err := ch.answerHandshake(conn)
		if err != nil {
			ch.log.Debug("cluster: rejected stream", "kind", ch.kind, "peer", conn.RemoteAddr(), "err", err)
			_ = conn.Close()
			return
		}
		fn(from, conn)
	})
}

func (ch *Channel) answerHandshake(conn net.Conn) (from slotmap.NodeID, err error) {
	_ = conn.SetDeadline(time.Now().Add(channelTimeout))
	head := make([]byte, channelHead)
	if _, err := io.ReadFull(conn, head); err != nil {
		return "", err
	}
	expected, from := slotmap.DecodeNodeID(head), slotmap.DecodeNodeID(head[slotmap.NodeIDBytes:])
	if err := ch.checkRelease(from); err != nil {
		return "", err
	}
	status := byte(statusOK)
	if v := ch.table.View(); expected != v.Self().ID || v.Node(from) == nil || v.Withdrawn() {
		status = statusOther
	}
	if _, err := conn.Write([]byte{status}); err != nil {
		return "", err
	}
	if status != statusOK {
		return "", ErrOtherNode
	}
	return from, conn.SetDeadline(time.Time{})
}
