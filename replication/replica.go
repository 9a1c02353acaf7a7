package replication

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

// linkConn is one connection to the primary.
type linkConn struct {
	l            *link
	conn         net.Conn
	store        *engine.Store
	buffered     *bufio.Reader
	in           *frameReader
	w            *frameWriter
	ack          chan byte     // flags of a requested acknowledgement
	frameArrived chan struct{} // signalled when a frame arrives
	pending      []byte        // an incomplete record
	need         int           // its full size, or 0 if unknown
	// catchUpOffset is the primary's end offset at the start of the stream, taken from its first
	// ping. The link is up once that offset is applied.
	catchUpOffset engine.Offset
	pinged        bool
	began         time.Time // origin of acknowledgement timestamps
	inbox         inbox
	digester      digester
	resync        *resyncState // set if a resync in place is incomplete
}

// greet authenticates and sends h.
func (c *linkConn) greet(h *hello) error {
	if err := c.login(); err != nil {
		return err
	}
	return c.command(h.args(), greeting)
}

func (c *linkConn) login() error {
	set := c.l.m.settings.Load()
	auth := func(password string) error {
		switch {
		case password == "":
			return nil
		case set.User == "":
			return c.command([]string{"AUTH", password}, "+OK")
		}
		return c.command([]string{"AUTH", set.User, password}, "+OK")
	}
	if login := c.l.m.o.Login; login != nil {
		return login(c.conn.RemoteAddr().String(), auth)
	}
	return auth(set.Password)
}

func (c *linkConn) newHello() hello {
	m, log := c.l.m, c.store.Log()
	set := m.settings.Load()
	h := hello{
		nodeID: m.o.NodeID, port: set.Port, addr: set.Address,
		s2: true, messages: m.o.OnMessage != nil, maxFormat: engine.MaxFormat,
	}
	if m.o.CurrentID != nil {
		h.nodeID = m.o.CurrentID()
	}
	h.end, h.link = log.Tail()
	h.terms = log.Terms()
	h.shard, _ = m.shard()
	return h
}

// command sends a command and expects the single-line reply want.
func (c *linkConn) command(args []string, want string) error {
	var b bytes.Buffer
	fmt.Fprintf(&b, "*%d\r\n", len(args))
	for _, a := range args {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(a), a)
	}
	if err := c.conn.SetDeadline(time.Now().Add(c.l.m.timeout())); err != nil {
		return err
	}
	if _, err := c.conn.Write(b.Bytes()); err != nil {
		return err
	}
	line, err := readLine(c.buffered)
	if err != nil {
		return err
	}
	c.touch()
	if line != want {
		return unexpectedReply(args[0], line)
	}
	return nil
}

// unexpectedReply returns the error for an unexpected reply to a command.
func unexpectedReply(command, line string) error {
	err := fmt.Errorf("replication: the primary replied to %s with %q", command, line)
	if strings.HasPrefix(line, "-NOAUTH") || strings.HasPrefix(line, "-WRONGPASS") || command == "AUTH" {
		return fmt.Errorf("%w: masterauth must match the primary's requirepass", err)
	}
	return err
}

// readLine reads a line of bounded length.
func readLine(in *bufio.Reader) (string, error) {
	var line []byte
	for len(line) < maxReplyLine {
		b, err := in.ReadByte()
		if err != nil {
			return "", noEOF(err)
		}
		if b == '\n' {
			return strings.TrimSuffix(string(line), "\r"), nil
		}
		line = append(line, b)
	}
	return "", errors.New("replication: the primary's reply is too long")
}

func (c *linkConn) touch() { c.l.lastIO.Store(wake.Nanos()) }

// readDecision returns the primary's decision, and the end of the common history.
func (c *linkConn) readDecision() (mode, engine.Offset, fork, error) {
	f, err := c.in.next()
	if err != nil {
		return 0, 0, fork{}, err
	}
	c.touch()
	p := f.parse()
	mode, off := mode(p.u8()), p.u64()
	lacksFork := p.ok && len(p.b) == 0
	common := fork{p.u64(), forkCause(p.u8())}
	switch {
	case f.kind == frameError:
		return 0, 0, fork{}, remoteError(&f)
	case f.kind == frameDecision && lacksFork: // checkDecision could not protect the data
		return 0, 0, fork{}, fmt.Errorf("replication: primary %s runs a release before 1.0.0-rc.1; upgrade the primary", c.l.address())
	case f.kind != frameDecision || !p.ok:
		return 0, 0, fork{}, errFrame
	}
	return mode, off, common, nil
}

// follow reads the primary's decision and carries it out.
func (c *linkConn) follow(ctx context.Context) (err error) {
	mode, off, common, err := c.readDecision()
	if err == nil {
		err = c.checkDecision(mode, common)
	}
	if before := c.l.m.o.BeforeSync; err == nil && before != nil {
		err = before()
	}
	if err != nil {
		return err
	}
	if mode != modePartial {
		_, release, err := c.l.staging.claim(ctx, useSync)
		if err != nil {
			return err
		}
		defer release()
		if err := c.beforeDiscard(ctx, common); err != nil {
			return err
		}
	}
	c.l.clearRefusal()
	c.l.m.notice("replication: connected to the primary", "primary", c.l.address(), "mode", mode.String(), "offset", off)
	c.l.m.discardResync()
	defer func() { c.l.short.note(mode, c.store.End(), err) }()
	if mode == modeRanges {
		return c.resyncShortOfSpace(ctx, common)
	}
	if mode == modeRewind && mayFailToReopen(ctx, c.store) {
		c.l.m.notice("replication: the log has diverged, and the damaged store might not reopen; requesting a full sync")
		c.l.full = true
		return errRetry
	}
	if mode == modeRewind && !c.l.ahead {
		_ = c.conn.Close()
		return c.l.m.pause.run(ctx, nil, func() error { return c.rewind(ctx, off) })
	}
	linkCtx := ctx
	ctx, cancel := context.WithCancel(ctx)
	acksEnded := make(chan struct{})
	go func() {
		defer close(acksEnded)
		c.acknowledge(ctx)
	}()
	finish := c.install
	switch {
	case mode == modeRewind:
		err, finish = c.fetchSlots(ctx, off), c.repair
	case mode == modeFull:
		err = c.fetchAll(ctx)
	case mode == modePartial && off == c.store.End():
		err = c.stream(ctx, acksEnded)
	default:
		err = errFrame
	}
	cancel()
	_ = c.conn.Close()
	<-acksEnded
	c.digester.close()
	if err == nil {
		return c.l.m.pause.run(linkCtx, nil, func() error { return finish(ctx) })
	}
	if !errors.Is(err, engine.ErrDiverged) {
		c.l.diverged = 0
	} else if c.l.diverged++; c.l.diverged >= maxDiverged {
		c.l.full = true
	}
	return err
}

// stream applies incoming frames until the connection breaks. Until the replica reaches the
// primary's initial end offset, it behaves as in a full sync: the link is not up, and a store that
// was empty serves no requests (see Filling). A paused replica does not read, so it detects a
// broken connection through acksEnded.
func (c *linkConn) stream(ctx context.Context, acksEnded <-chan struct{}) error {
	c.l.state.Store(int32(linkSync))
	c.l.markConverged()
	c.l.saveSource()
	c.l.expireStaged()
	if c.store.End() == 0 {
		c.l.m.filling.Store(true)
	}
	c.l.mu.Lock()
	c.l.fresh.asOf = time.Time{} // an offset from an earlier connection may never arrive
	c.l.mu.Unlock()
	c.requestAck(flagAckWritten) // the responding ping establishes this node's staleness
	for {
		f, err := c.in.next()
		if err != nil {
			return err
		}
		c.touch()
		switch f.kind {
		case frameLog:
			err = c.l.m.pause.run(ctx, acksEnded, func() error { return c.apply(ctx, &f) })
		case framePing:
			err = c.handlePing(&f)
		case frameMarks:
			err = c.digester.handleMarks(ctx, &f)
		case frameVerdict:
			err = c.digester.handleVerdict(&f, c.l.m.o.OnCompared)
		case frameMessages:
			err = c.deliverMessages(&f)
		case frameError:
			err = remoteError(&f)
		default:
			err = errFrame
		}
		if err != nil {
			return err
		}
		c.checkCaughtUp()
		wake.Notify(c.frameArrived)
		if f.flags&^flagS2 != 0 {
			c.requestAck(f.flags)
		}
	}
}

// checkCaughtUp marks the link as up once the stream has reached its goal.
func (c *linkConn) checkCaughtUp() {
	if c.pinged && c.store.End() >= c.catchUpOffset && linkState(c.l.state.Load()) == linkSync {
		c.l.m.filling.Store(false)
		c.l.state.Store(int32(linkConnected))
	}
}

func (c *linkConn) handlePing(f *frame) error {
	p := f.parse()
	end, stamp, behind := p.u64(), time.Duration(p.u64()), time.Duration(p.u64())
	if !p.ok || stamp < 0 || stamp > time.Since(c.began) {
		return errFrame
	}
	// An offset beyond this log may be that of a new primary, which did not write these records.
	if synced := p.u64(); synced > 0 && synced <= c.store.End() {
		c.l.m.primarySynced.Store(synced)
	}
	c.store.NoteReplication()
	c.l.m.saveSettled(c.store, p.u64())
	if !c.pinged {
		c.pinged, c.catchUpOffset = true, end
	}
	if stamp == 0 || behind < 0 {
		return nil
	}
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	c.l.fresh.applied(c.store.End())
	c.l.fresh.ping(end, c.began.Add(stamp-behind))
	c.l.fresh.applied(c.store.End())
	return nil
}

// apply appends and applies the complete records in a frame, and buffers a trailing partial record.
func (c *linkConn) apply(ctx context.Context, f *frame) error {
	p := f.parse()
	at := p.u64()
	if !p.ok || at != c.store.End()+uint64(len(c.pending)) {
		return fmt.Errorf("%w: log data at the wrong offset", errFrame)
	}
	c.l.received.Add(uint64(len(p.b)))
	raw := p.b
	if len(c.pending) > 0 {
		c.pending = append(c.pending, raw...)
		raw = c.pending
	}
	if len(raw) < c.need {
		return nil
	}
	n, need, err := c.digester.apply(ctx, raw)
	if err != nil {
		return err
	}
	c.need = need
	c.pending = append(c.pending[:0], raw[n:]...)
	if cap(c.pending) > 4*chunkSize && len(c.pending) == 0 {
		c.pending = nil
	}
	if n == 0 {
		return nil
	}
	if _, err := c.store.Log().Flush(); err != nil {
		return err
	}
	c.l.mu.Lock()
	c.l.fresh.applied(c.store.End())
	c.l.mu.Unlock()
	return nil
}

// requestAck asks the acknowledging goroutine to acknowledge the applied records now. It does not
// block.
func (c *linkConn) requestAck(flags byte) {
	for {
		select {
		case c.ack <- flags:
			return
		case old := <-c.ack:
			flags |= old
		}
	}
}

// acknowledge sends the written, stable and synced offsets to the primary, periodically and on
// request.
func (c *linkConn) acknowledge(ctx context.Context) {
	timer := time.NewTimer(ackPeriod)
	defer timer.Stop()
	log := c.store.Log()
	var sent ackState
	var sentAt time.Time
	var arrived <-chan struct{} // nil while the log is advancing
	for {
		var flags byte
		select {
		case <-ctx.Done():
			return
		case <-arrived:
			if c.acked() != sent {
				arrived = nil
				timer.Reset(ackPeriod)
			} else {
				timer.Reset(min(heartbeat-ackPeriod, time.Until(sentAt.Add(heartbeat))))
			}
			continue
		case <-timer.C:
		case flags = <-c.ack:
		}
		end, was := log.End(), sent
		if sent, sentAt = c.acked(), time.Now(); sent == was {
			arrived = c.frameArrived
			timer.Reset(heartbeat)
		} else {
			arrived = nil
			timer.Reset(ackPeriod)
		}
		if err := c.sendAck(); err != nil {
			_ = c.conn.Close()
			return
		}
		switch {
		case flags&flagAckSynced != 0 && log.Synced() < end:
			if log.Sync() == nil && c.sendAck() != nil {
				_ = c.conn.Close()
				return
			}
		case flags&flagAckStable != 0 && log.Stable() < end:
			log.OnStable(end, func(err error) {
				if err == nil {
					c.tryRequestAck()
				}
			})
		}
	}
}

// tryRequestAck is requestAck for callbacks. It does nothing if a request is already pending.
func (c *linkConn) tryRequestAck() {
	select {
	case c.ack <- flagAckWritten:
	default:
	}
}

// acked returns the offsets to acknowledge.
func (c *linkConn) acked() ackState {
	log := c.store.Log()
	synced := log.Synced() // read first, so that it never exceeds the others
	return ackState{Written: log.Written(), Stable: log.Stable(), Synced: synced}
}

func (c *linkConn) sendAck() error {
	a, stamp := c.acked(), uint64(time.Since(c.began))
	var note []byte
	if take := c.l.m.o.AckNote; take != nil {
		note = take()
	}
	return c.w.write(frameAck, 0, u64(a[Written]), u64(a[Stable]), u64(a[Synced]), u64(stamp), note)
}
