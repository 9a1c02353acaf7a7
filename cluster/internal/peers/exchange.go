package peers

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"time"

	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/codec"
)

// In an exchange, two nodes send each other their full state in one request and response over the
// bus:
//
//	length(4, big endian) format(1) flags(1) expected(20) state     →
//	                      ← length(4, big endian) status(1) state
//
// The caller specifies the node that it expects at the address, so a different node there neither
// merges nor reveals any state. A node that does not know the caller, because it was reset or has
// forgotten it, responds with only its own record. No particular node is expected for CLUSTER MEET
// (flagMeet), or when any node that knows the caller is acceptable (flagMember).
//
// A caller from another cluster, or of a release that is too old, gets statusOther, which no
// release takes for a successful MEET, and this node's own record, which shows the reason.
//
// On a guarded node, a MEET without a secret gets only statusOther, unless it is from a member.
//
// After a recovery, a node sends its own record to every unknown caller, so that a superseded node
// learns of the recovery even if the survivors' addresses have changed.
const (
	exchangeFormat  = 1
	flagMeet        = 1
	flagMember      = 2
	exchangeTimeout = 3 * time.Second
	requestHead     = 2 + slotmap.NodeIDBytes
)

// Response status codes.
const (
	statusOK = iota
	statusOther
	statusUnknownCaller
)

var (
	errOther         = errors.New("a different node is at this address")
	errUnknownToPeer = errors.New("the remote node does not know this node")
	errUnknownPeer   = errors.New("this node does not know the remote node")

	errNoSecret  = errors.New("the node does not have the bus secret")
	errWithdrawn = errors.New("another process runs with this node's ID")
)

// exchanger performs and serves exchanges.
type exchanger struct {
	env
	gossiper *gossiper
	guarded  func() bool
}

// exchange exchanges states with the expected node at an address.
func (e *exchanger) exchange(ctx context.Context, addr string, expect slotmap.NodeID) error {
	return e.exchangeWith(ctx, addr, 0, expect)
}

// exchangeWith exchanges states with any node that flags allows, or otherwise with the expected
// node.
func (e *exchanger) exchangeWith(ctx context.Context, addr string, flags byte, expect slotmap.NodeID) error {
	if e.table.View().Withdrawn() {
		return errWithdrawn
	}
	answer, err := e.roundTrip(ctx, addr, flags, expect, e.gossiper.encodeState)
	if err != nil {
		return err
	}
	return e.mergeResponse(answer, flags == flagMeet)
}

// roundTrip sends a request and returns the response, which is not empty. It calls state once this
// node knows its own address.
func (e *exchanger) roundTrip(ctx context.Context, addr string, flags byte, expect slotmap.NodeID, state func() []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	conn, err := e.bus.Dial(ctx, addr, gossip.KindState)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	e.learnIP(conn.LocalAddr())

	request := expect.Append([]byte{exchangeFormat, flags})
	if err := WriteFrame(conn, append(request, state()...)); err != nil {
		return nil, err
	}
	answer, err := ReadFrame(conn)
	if err == nil && len(answer) == 0 {
		err = topology.ErrMalformed
	}
	return answer, err
}

// mergeResponse merges the state in a response.
func (e *exchanger) mergeResponse(answer []byte, met bool) error {
	if len(answer) == 0 {
		return topology.ErrMalformed
	}
	if answer[0] == statusOther {
		if s, err := topology.DecodeState(answer[1:]); err == nil && s.Sender != e.table.View().Self().ID {
			// This has no effect unless this node knows the sender.
			if err := e.gossiper.merge(s, false); err != nil {
				return err
			}
		}
		return errOther
	}
	s, err := topology.DecodeState(answer[1:])
	if err != nil {
		return err
	}
	if err := e.gossiper.merge(s, met); err != nil {
		return err
	}
	t := e.table.Lock()
	t.SetKnownTo(s.Sender, answer[0] != statusUnknownCaller)
	e.table.Unlock()
	switch {
	case answer[0] == statusUnknownCaller:
		return errUnknownToPeer
	case e.table.View().Node(s.Sender) == nil:
		return errUnknownPeer
	}
	return nil
}

// serve handles an incoming exchange.
func (e *exchanger) serve(conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(exchangeTimeout))
	request, err := ReadFrame(conn)
	if err != nil {
		return
	}
	answer, err := e.answer(request, conn.LocalAddr(), gossip.Anonymous(conn) && e.guarded())
	if err != nil {
		e.log.Debug("cluster: malformed exchange", "peer", conn.RemoteAddr(), "err", err)
		return
	}
	_ = WriteFrame(conn, answer)
}

// answer returns the response to a request. membersOnly is set if the caller may not join.
func (e *exchanger) answer(request []byte, local net.Addr, membersOnly bool) ([]byte, error) {
	if len(request) < requestHead || request[0] != exchangeFormat {
		return nil, topology.ErrMalformed
	}
	meet, anyMember := request[1]&flagMeet != 0, request[1]&flagMember != 0
	expected := slotmap.DecodeNodeID(request[2:])
	s, err := topology.DecodeState(request[requestHead:])
	if err != nil {
		return nil, err
	}
	view := e.table.View()
	known := view.Node(s.Sender) != nil && s.Sender != view.Self().ID
	switch {
	case view.Withdrawn():
		return []byte{statusOther}, nil
	case meet && !known && membersOnly:
		t := e.table.Lock()
		defer e.table.Unlock()
		e.gossiper.logRejection(t, "cluster: rejected a node; it can join only after a login", s.Sender, errNoSecret)
		return []byte{statusOther}, nil
	case anyMember && !known, !meet && !anyMember && expected != view.Self().ID:
		if own := shared.Locked(e.table, (*topology.Table).OwnState); !known && own.Records[0].Generation > 0 {
			return topology.AppendState([]byte{statusOther}, own), nil
		}
		return []byte{statusOther}, nil
	case !meet && view.Node(s.Sender) == nil:
		return topology.AppendState([]byte{statusUnknownCaller}, shared.Locked(e.table, (*topology.Table).OwnState)), nil
	}
	e.learnIP(local)
	return e.mergeAndRespond(s, meet), nil
}

// mergeAndRespond merges a caller's state and returns the response. If the caller's ID previously
// belonged to another process, the response contains that process's record, because it may still be
// running (duplicate_node.go).
func (e *exchanger) mergeAndRespond(s *topology.State, met bool) []byte {
	t := e.table.Lock()
	before, _ := t.Record(s.Sender)
	t.SetKnownTo(s.Sender, true)
	e.table.Unlock()
	if e.gossiper.merge(s, met) != nil {
		return topology.AppendState([]byte{statusOther}, shared.Locked(e.table, (*topology.Table).OwnState))
	}
	mine := shared.Locked(e.table, (*topology.Table).State)
	for i, r := range mine.Records {
		if r.ID == before.ID && r.Nonce != before.Nonce {
			mine.Records[i] = before
		}
	}
	return topology.AppendState([]byte{statusOK}, mine)
}

// WriteFrame writes b after its length, as in an exchange.
func WriteFrame(w io.Writer, b []byte) error {
	frame := binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(b)), uint32(len(b)))
	_, err := w.Write(append(frame, b...))
	return err
}

// ReadFrame reads a frame that WriteFrame wrote.
func ReadFrame(r io.Reader) ([]byte, error) { return readFrame(r, topology.MaxStateSize) }

func readFrame(r io.Reader, limit int) ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	return codec.ReadBody(r, nil, int(binary.BigEndian.Uint32(head[:])), limit)
}

// learnIP offers a connection's local address to the table as this node's IP address.
func (e *exchanger) learnIP(local net.Addr) {
	host, _, err := net.SplitHostPort(local.String())
	ip := net.ParseIP(host)
	if err != nil || ip == nil || ip.IsUnspecified() {
		return
	}
	t := e.table.Lock()
	defer e.table.Unlock()
	if t.LearnIP(ip) {
		_ = e.table.Publish() // logged, and retried by the next save
	}
}
