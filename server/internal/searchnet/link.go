package searchnet

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"io"
	"math"
	"net"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/codec"
	"github.com/cairndb/cairn/server/internal/budget"
)

// A link carries one request at a time, followed by its response. Each is one frame:
//
//	length(4, big-endian) gob
//
// The frames of each direction form one gob stream, so types are described once per link. The
// special length tooLarge indicates a message that exceeds maxFrame, and ends the link.
const (
	frameHeader = 4
	maxFrame    = 256 << 20
	tooLarge    = math.MaxUint32
	// maxReusedFrame is the largest frame after which a link is still reused. Its encoder and
	// decoder keep buffers of that size.
	maxReusedFrame = 1 << 20
)

type link struct {
	conn net.Conn
	r    *bufio.Reader
	body []byte // the latest frame; dec reads it through the field in
	in   bytes.Reader
	out  bytes.Buffer
	enc  *gob.Encoder
	dec  *gob.Decoder

	large     bool // a frame has exceeded maxReusedFrame
	idleSince time.Time
}

func newLink(conn net.Conn) *link {
	l := &link{conn: conn, r: bufio.NewReaderSize(conn, 16<<10)}
	l.enc, l.dec = gob.NewEncoder(&l.out), gob.NewDecoder(&l.in)
	return l
}

func (l *link) close() { _ = l.conn.Close() }

// onClose calls fn if the other node closes the link. The caller must call stop before the next
// receive; stop may block until the next frame arrives.
func (l *link) onClose(fn func()) (stop func()) {
	done := make(chan struct{})
	timer := time.AfterFunc(watchInterval, func() {
		defer close(done)
		if _, err := l.r.Peek(1); err != nil {
			fn()
		}
	})
	return func() {
		if !timer.Stop() {
			<-done
		}
	}
}

func (l *link) send(message any) error {
	l.out.Reset()
	var header [frameHeader]byte
	l.out.Write(header[:])
	if err := l.enc.Encode(message); err != nil {
		return err
	}
	frame := l.out.Bytes()
	size := len(frame) - frameHeader
	if size > maxFrame {
		_, _ = l.conn.Write(binary.BigEndian.AppendUint32(nil, tooLarge)) // the link ends anyway
		return errTooLarge
	}
	l.large = l.large || size > maxReusedFrame
	binary.BigEndian.PutUint32(frame, uint32(size))
	_, err := l.conn.Write(frame)
	return err
}

func (l *link) receive(message any) error {
	size, err := l.receiveHeader()
	if err != nil {
		return err
	}
	return l.receiveBody(size, message)
}

func (l *link) receiveHeader() (int, error) {
	var header [frameHeader]byte
	if _, err := io.ReadFull(l.r, header[:]); err != nil {
		return 0, err
	}
	size := binary.BigEndian.Uint32(header[:])
	if size > maxFrame {
		return 0, errTooLarge
	}
	return int(size), nil
}

func (l *link) receiveBody(size int, message any) error {
	l.large = l.large || size > maxReusedFrame
	body, err := codec.ReadBody(l.r, l.body, size, maxFrame)
	if err != nil {
		return err
	}
	l.body = body
	l.in.Reset(body)
	return l.dec.Decode(message)
}

const (
	maxIdleLinks = 32 // for each node
	maxLinkIdle  = time.Minute
)

// pool holds the idle links to other nodes.
type pool struct {
	mu     sync.Mutex
	idle   map[slotmap.NodeID][]*link // the most recently used is last
	closed bool
}

func (p *pool) take(to slotmap.NodeID) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	links := p.idle[to]
	if len(links) == 0 {
		return nil
	}
	l := links[len(links)-1]
	links[len(links)-1] = nil
	p.idle[to] = links[:len(links)-1]
	return l
}

func (p *pool) put(to slotmap.NodeID, l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || l.large || len(p.idle[to]) >= maxIdleLinks {
		l.close()
		return
	}
	if p.idle == nil {
		p.idle = map[slotmap.NodeID][]*link{}
	}
	l.idleSince = time.Now()
	p.idle[to] = append(p.idle[to], l)
}

// discard closes the idle links that match.
func (p *pool) discard(match func(slotmap.NodeID, *link) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for to, links := range p.idle {
		var rest []*link
		for _, l := range links {
			if match(to, l) {
				l.close()
			} else {
				rest = append(rest, l)
			}
		}
		if p.idle[to] = rest; rest == nil {
			delete(p.idle, to)
		}
	}
}

func (p *pool) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.discard(func(slotmap.NodeID, *link) bool { return true })
}

const (
	dialTimeout = 2 * time.Second
	// replyGrace is how long after its deadline a request waits for the other node to report the
	// timeout, which distinguishes a slow query from a node that is down.
	replyGrace = 250 * time.Millisecond
	// watchInterval is how often a waiting request checks whether the cluster has declared the other
	// node failed.
	watchInterval = 100 * time.Millisecond
)

// errNoResponse means that a request may have reached the other node.
var errNoResponse = errors.New("TRYAGAIN another node did not respond")

// busTrusted reports whether documents and definitions may travel on the bus. An unprotected bus
// must not grant more access than the client port does.
func (s *Service) busTrusted() bool { return s.o.Cluster.Protected() || s.o.Host.Unrestricted() }

// call sends a request to a node, which may be this one. It returns errNotServed if the node cannot
// be reached, and errNoResponse if the link fails afterwards.
func (s *Service) call(ctx context.Context, to slotmap.NodeID, r *request) (*response, error) {
	if to == s.view().Self().ID {
		return s.handle(ctx, r)
	}
	if !s.busTrusted() {
		return nil, errPlainBus
	}
	// An idle link may lead to a process that has ended. A definition must not be sent twice, so it
	// uses a new link.
	if r.Op != opDefine {
		if l := s.pool.take(to); l != nil {
			if res, err := s.exchange(ctx, to, l, r); !errors.Is(err, errNoResponse) || ctx.Err() != nil {
				return res, err
			}
			s.pool.discard(func(id slotmap.NodeID, _ *link) bool { return id == to })
		}
	}
	if !s.alive(to) {
		return nil, errNotServed
	}
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := s.o.Cluster.DialSearch(dialing, to)
	if err != nil {
		s.log.Debug("search: failed to connect to node", "node", to, "err", err)
		return nil, errNotServed
	}
	return s.exchange(ctx, to, newLink(conn), r)
}

func (s *Service) alive(id slotmap.NodeID) bool {
	n := s.view().Node(id)
	return n != nil && !n.Fail
}

// exchange sends a request on a link and waits for the response. It then returns the link to the
// pool, passes it on in response.rest, or closes it.
func (s *Service) exchange(ctx context.Context, to slotmap.NodeID, l *link, r *request) (*response, error) {
	sent := *r
	var limit time.Time
	if deadline, ok := ctx.Deadline(); ok {
		sent.Timeout, limit = max(time.Until(deadline), 1), deadline.Add(replyGrace)
	}
	stop := context.AfterFunc(ctx, func() {
		if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
			l.close()
		}
	})
	res := &response{node: to}
	stopWatching := s.watch(to, l)
	_ = l.conn.SetDeadline(limit)
	err := l.send(&sent)
	if err == nil && r.Op.hasResult() {
		err = l.receiveResult(ctx, res)
	} else if err == nil {
		err = l.receive(res)
	}
	intact := stop() || errors.Is(ctx.Err(), context.DeadlineExceeded)
	intact = stopWatching() && intact
	switch {
	case errors.Is(err, errTooLarge), errors.Is(err, budget.ErrRepeat):
		l.close()
		return nil, err
	case err != nil || !intact:
		l.close()
		s.log.Debug("search: request to node failed", "node", to, "err", err)
		return nil, errNoResponse
	case res.More:
		res.rest = &remoteStream{s: s, node: to, link: l}
		return res, nil
	}
	s.pool.put(to, l)
	if res.Err != nil {
		return nil, res.Err
	}
	return res, nil
}

// watch closes a link if the cluster declares its node failed, until stop is called. A machine that
// loses power does not close its connections. stop reports whether the link is still open.
func (s *Service) watch(node slotmap.NodeID, l *link) (stop func() bool) {
	var mu sync.Mutex
	var timer *time.Timer
	stopped, failed := false, false
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(watchInterval, func() {
		mu.Lock()
		defer mu.Unlock()
		if stopped {
			return
		}
		if failed = !s.alive(node); failed {
			l.close()
			return
		}
		timer.Reset(watchInterval)
	})
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		stopped = true
		timer.Stop()
		return !failed
	}
}
