package replication

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/wake"
)

// sessionState is the state of a connected replica, with the names that Redis's INFO replication
// uses.
type sessionState int32

const (
	stateWaitCheckpoint sessionState = iota
	stateSendFiles
	stateOnline
)

func (s sessionState) String() string {
	return [...]string{"wait_bgsave", "send_bulk", "online"}[s]
}

// heartbeat is the maximum interval between pings, which replicas need to estimate their staleness.
const heartbeat = 500 * time.Millisecond

// session is the primary side of a replica's connection. It has four goroutines, which send data,
// read acknowledgements, send pings and limit the held log.
type session struct {
	m            *Manager
	ctx          context.Context // done once the session has ended or was replaced
	since        time.Time
	initialEnd   engine.Offset // of the log, when the session began
	store        *engine.Store
	conn         net.Conn
	hello        hello
	w            *frameWriter
	ackRequested chan struct{} // signalled to request an acknowledgement

	state   atomic.Int32
	lastAck atomic.Int64  // wake.Nanos
	stamp   atomic.Uint64 // timestamp of the last ack, by the replica's clock
	sentEnd atomic.Uint64
	settled atomic.Uint64 // the last result of Manager.settle
	copied  atomic.Uint64 // the end of the copy's log, if hello.copyOnly is set
	// prefixes receives the parts of a checkpoint's files that the replica already has.
	prefixes chan []filePrefix
	// repairs receives the slots that the replica requests when it cannot simply truncate its log.
	repairs  chan []uint16
	requests chan rangeRequest
	hold     *engine.LogHold
	outbox   *outbox // nil if the replica does not accept messages
	buf      []byte

	// awaitsReplica suspends pings while the replica works on its files before it replies. It
	// does not read meanwhile, so pings would eventually fill the socket's buffers and time out.
	awaitsReplica atomic.Bool
	sentAll       bool        // a full sync or a slot repair has been sent completely
	released      bool        // moveHold has released the hold
	revoked       atomic.Bool // the store has revoked a hold
	inPlace       bool        // the replica resyncs in place, or is about to; guarded by m.mu
	// syncLag is the part of the replica's lag that MaxHeld does not count: its smallest lag since a
	// full sync or a slot repair, or 0 without one. The replica's next session inherits it.
	syncLag atomic.Uint64

	progress progress
	digests  digestExchange
}

var errRepaired = errors.New("the log has lost records, whose writes the store may still contain")

// HandleSync serves a replica that has sent Command with the given arguments (excluding the name),
// until the connection ends or the manager closes it. It takes ownership of conn and closes it. No
// bytes after the command may have been read from conn.
func (m *Manager) HandleSync(conn net.Conn, args [][]byte) error {
	defer conn.Close()
	h, err := parseHello(args)
	if err != nil {
		m.reject(conn, "ERR "+err.Error())
		return err
	}
	if err := m.checkShard(&h); err != nil {
		m.reject(conn, "ERR "+err.Error())
		return err
	}
	s := &session{
		m: m, conn: conn, hello: h, requests: make(chan rangeRequest, 1),
		ackRequested: make(chan struct{}, 1), prefixes: make(chan []filePrefix, 1), repairs: make(chan []uint16, 1), buf: make([]byte, chunkSize),
		w: &frameWriter{conn: conn, timeout: m.timeout, compress: h.s2 && m.compressFor(conn)},
	}
	if err := cmp.Or(s.checkRelease(), h.checkReads(m.Store())); err != nil {
		m.reject(conn, "ERR "+err.Error())
		return err
	}
	s.digests.ready, s.digests.replied = make(chan struct{}, 1), make(chan struct{}, 1)
	if h.messages {
		s.outbox = &outbox{ready: make(chan struct{}, 1)}
	}
	ctx, done, err := m.register(s)
	if err != nil {
		m.reject(conn, "LOADING the dataset is being replaced or the node is shutting down")
		return err
	}
	defer done()
	err = s.run(ctx)
	event := "replication: replica disconnected"
	if h.copyOnly {
		event = "replication: stopped sending a copy for a repair"
	}
	m.notice(event, "replica", h.nodeID, "err", err)
	return err
}

func (m *Manager) reject(conn net.Conn, reply string) {
	_ = conn.SetWriteDeadline(time.Now().Add(m.timeout()))
	// The reply may quote the replica's arguments.
	_, _ = conn.Write([]byte("-" + strings.NewReplacer("\r", " ", "\n", " ").Replace(reply) + "\r\n"))
}

// run chooses the sync mode and sends data, while other goroutines read acknowledgements and send
// pings.
func (s *session) run(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer s.conn.Close()
	defer cancel(nil)
	if err := s.greet(); err != nil {
		return err
	}
	s.store.NoteReplication()
	d, err := s.awaitDecision(ctx)
	if err != nil {
		_ = s.w.write(frameError, 0, []byte(err.Error()))
		return err
	}
	// The writes so far fit into the socket's buffer, so they needed no interruption.
	stop := context.AfterFunc(ctx, func() { _ = s.conn.Close() })
	defer stop()
	s.m.notice("replication: replica connected", "replica", s.hello.nodeID, "address", s.conn.RemoteAddr().String(),
		"mode", d.mode.String(), "offset", d.offset, "reason", d.reason)
	s.lastAck.Store(wake.Nanos())
	for _, fn := range []func(context.Context) error{s.receive, s.ping, s.watchHold} {
		wg.Go(func() {
			if err := fn(ctx); err != nil {
				cancel(err)
			}
		})
	}
	err = s.serve(ctx, d)
	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Canceled) {
		return cause
	}
	if err != nil && ctx.Err() == nil {
		_ = s.w.write(frameError, 0, []byte(err.Error()))
		_ = wake.Sleep(ctx, heartbeat) // closing before the replica does could discard the error
	}
	return err
}

func (s *session) greet() error {
	if err := s.conn.SetWriteDeadline(time.Now().Add(s.m.timeout())); err != nil {
		return err
	}
	_, err := s.conn.Write([]byte(greeting + "\r\n"))
	return err
}

// awaitDecision retries decide while this node is behind the replica. It is then often about to be
// promoted, and the replica's backoff would delay writes.
func (s *session) awaitDecision(ctx context.Context) (decision, error) {
	ctx, cancel := context.WithTimeout(ctx, min(maxBackoff, s.m.timeout()/2))
	defer cancel()
	for {
		if d, err := s.decide(); !errors.Is(err, errBehind) || wake.Sleep(ctx, behindPoll) != nil {
			return d, err
		}
	}
}

// decide chooses the sync mode, sends it to the replica, and holds the log at the offset where the
// stream will start.
func (s *session) decide() (decision, error) {
	// The role is read first: a position from before a promotion lacks the term that shows its cause.
	log, following, relays := s.store.Log(), s.store.Following(), s.m.relays()
	if _, err := log.Flush(); err != nil && !errors.Is(err, wal.ErrStalled) {
		return decision{}, err
	}
	own := position{start: log.Start(), end: log.Written(), terms: log.Terms()}
	f := findFork(own, s.hello.position, relays)
	if following && f.at == own.end && f.at < s.hello.end {
		return decision{}, errBehind
	}
	d := decide(own, &s.hello, log.LinkAt)
	if c := log.Corruption(); c != nil && d.continuesLog() && d.offset <= c.Offset {
		d = decision{modeFull, 0, fmt.Sprintf("the log is corrupt at %d", c.Offset)}
	}
	if d.continuesLog() && d.offset < s.store.RepairEnd() {
		d = decision{modeFull, 0, errRepaired.Error()}
	}
	if d.mode == modePartial && d.offset == 0 && s.store.InRetainedLog(0) {
		d = decision{modeFull, 0, "the replica is empty, and copying files is faster than replaying the retained log"}
	}
	if d.continuesLog() { // a replica that rewinds reconnects for the rest of the log
		if err := s.holdLog(d.offset); err != nil {
			d = decision{modeFull, 0, err.Error()}
		}
	}
	switch d.mode {
	case modePartial:
		s.m.partialOK.Add(1)
		s.m.resumed(s.hello.nodeID)
	case modeFull:
		s.m.fullSyncs.Add(1)
		if len(s.hello.terms) > 0 && !s.hello.copyOnly {
			s.m.partialErr.Add(1)
		}
	}
	return d, s.w.write(frameDecision, 0, []byte{byte(d.mode)}, u64(d.offset), u64(f.at), []byte{byte(f.cause)})
}

func (s *session) serve(ctx context.Context, d decision) error {
	switch d.mode {
	case modePartial:
		return s.stream(ctx, d.offset)
	case modeRanges:
		return s.serveRanges(ctx)
	case modeFull:
		if err := s.sendFull(ctx); err != nil || !s.hello.copyOnly {
			return err
		}
		return s.followCopy(ctx, s.hold.Offset())
	}
	select {
	case <-ctx.Done(): // the replica disconnects, truncates its log and reconnects
		return nil
	case slots := <-s.repairs:
		return s.sendSlots(ctx, d.offset, slots)
	}
}

// stream sends the log starting at from, and follows it as it grows.
func (s *session) stream(ctx context.Context, from engine.Offset) error {
	in, err := s.store.Log().ReadVerified(from)
	if err != nil {
		return err
	}
	defer in.Close()
	s.state.Store(int32(stateOnline))
	s.m.acks.join(s)
	defer s.m.acks.leave(s)
	if s.outbox != nil {
		s.m.outboxes.add(s.outbox)
		defer s.m.outboxes.remove(s.outbox)
	}
	if err := s.sendPing(0); err != nil { // gives the replica its catch-up goal
		return err
	}
	grown := make(chan error, 1)
	for {
		if err := s.sendMessages(in.Offset()); err != nil {
			return err
		}
		more, err := s.sendLog(in, chunkSize)
		if err != nil {
			return err
		}
		if more {
			continue
		}
		s.store.Log().OnWritten(in.Offset()+1, func(err error) { grown <- err })
	idle:
		for {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case err := <-grown:
				if err != nil {
					return err
				}
				break idle
			case <-s.messagesReady(): // if the log has grown too, the next iteration sees it
				if err := s.sendMessages(in.Offset()); err != nil {
					return err
				}
			case <-s.digests.ready:
				if err := s.digests.send(s.w); err != nil {
					return err
				}
			case <-s.ackRequested:
				if err := s.sendPing(s.m.acks.wanted(s)); err != nil {
					return err
				}
			}
		}
	}
}

// sendLog sends up to limit bytes of the log. It returns false at the end of the log.
func (s *session) sendLog(in *wal.RawReader, limit uint64) (more bool, err error) {
	at := in.Offset()
	n, err := in.Read(s.buf[:limit])
	if errors.Is(err, io.EOF) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if err := s.hello.checkReads(s.store); err != nil {
		return false, err
	}
	if at < s.store.RepairEnd() {
		return false, errRepaired
	}
	if err := s.digests.send(s.w); err != nil { // must follow the read; see digest.go
		return false, err
	}
	s.sentEnd.Store(at + uint64(n)) // the acknowledgement may arrive before write returns
	if err := s.w.write(frameLog, s.m.acks.wanted(s), u64(at), s.buf[:n]); err != nil {
		return false, err
	}
	return true, nil
}

// ping periodically sends the written offset to the replica.
func (s *session) ping(ctx context.Context) error {
	for {
		if err := wake.Sleep(ctx, min(heartbeat, s.m.settings.Load().PingPeriod)); err != nil {
			return nil
		}
		// Records without a waiter are not flushed immediately, so flush them periodically.
		if _, err := s.store.Log().Flush(); err != nil && !errors.Is(err, wal.ErrStalled) {
			return err
		}
		if s.awaitsReplica.Load() {
			continue
		}
		s.settled.Store(s.m.settle(s.store))
		if err := s.sendPing(0); err != nil {
			return err
		}
	}
}

func (s *session) online() bool { return sessionState(s.state.Load()) == stateOnline }

// sendPing sends the written offset, the timestamp of the latest acknowledgement received before
// that offset was read, this node's own staleness if it is a replica, and otherwise its synced
// and settled offsets.
func (s *session) sendPing(flags byte) error {
	echo, behind, synced := s.stamp.Load(), time.Duration(0), uint64(0)
	if s.store.Following() {
		_, behind = s.m.Link()
	} else {
		synced = s.store.Log().Synced()
	}
	end := s.store.Log().Written() // read last, so it is no older than echo and behind
	return s.w.write(framePing, flags, u64(end), u64(echo), u64(uint64(behind)), u64(synced), u64(s.settled.Load()))
}

// requestAck makes the session request an acknowledgement from its replica.
func (s *session) requestAck() {
	wake.Notify(s.ackRequested)
}

// receive reads and handles frames from the replica.
func (s *session) receive(ctx context.Context) error {
	in := newFrameReader(s.conn, bufio.NewReader(s.conn), s.m.timeout)
	var prefixes []filePrefix
	for {
		f, err := in.next()
		if err != nil {
			return fmt.Errorf("replication: reading from the replica: %w", err)
		}
		s.lastAck.Store(wake.Nanos())
		switch f.kind {
		case frameAck:
			if err := s.handleAck(&f); err != nil {
				return err
			}
		case frameDigests:
			if err := s.digests.receive(&f); err != nil {
				return err
			}
		case frameRequest:
			if err := s.handleRangeRequest(&f); err != nil {
				return err
			}
		case frameHave:
			more, last, err := parsePrefixes(&f)
			if err != nil || len(prefixes)+len(more) > maxFiles {
				return errFrame
			}
			if prefixes = append(prefixes, more...); last {
				select {
				case s.prefixes <- prefixes:
				case <-ctx.Done():
					return nil
				}
				prefixes = nil
			}
		case frameRepair:
			if len(f.payload) != engine.SlotSetBytes {
				return errFrame
			}
			select {
			case s.repairs <- engine.DecodeSlotSet(f.payload):
			default:
				return errFrame
			}
		default:
			return errFrame
		}
	}
}

func (s *session) handleAck(f *frame) error {
	p := f.parse()
	state := ackState{p.u64(), p.u64(), p.u64()}
	stamp := p.u64()
	if !p.ok {
		return errFrame
	}
	if s.hello.copyOnly {
		s.copied.Store(state[Written])
		return nil
	}
	if len(p.b) > 0 && s.m.o.OnAckNote != nil {
		s.m.o.OnAckNote(p.b)
	}
	if s.stamp.Swap(stamp) == 0 {
		s.requestAck() // the ping gives the replica its first staleness estimate
	}
	if end := s.sentEnd.Load(); s.online() {
		for l := range state {
			state[l] = min(state[l], max(end, s.hello.end))
		}
		s.m.acks.update(s, state)
	}
	return nil
}
