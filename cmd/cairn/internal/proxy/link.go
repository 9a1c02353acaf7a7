package proxy

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	linkBuffer = 8 << 10
	// maxDirectSend is the size up to which requests fit into the sockets' buffers. Larger ones
	// are sent concurrently, because a node may stop reading until its replies are read.
	maxDirectSend = 48 << 10
	// checkInterval is how often a link is checked before use. A write to a link that the node has
	// closed would have an unknown outcome.
	checkInterval = 20 * time.Millisecond
	// maxErrorPeek exceeds the length of any error that the proxy acts on.
	maxErrorPeek = 512
)

// link is a session's connection to one node.
type link struct {
	addr   string
	node   *node
	conn   net.Conn
	in     *bufio.Reader
	detach func() bool

	opened, used, checked time.Duration // clock values
	sending               sync.WaitGroup
	loggedIn              bool
	scripts               []uint32 // the IDs of those that load has sent
	halfClosed            bool
	closed                bool

	// unverified is why verifyLink could not identify the node. Such a link is never kept once it
	// is logged in.
	unverified error

	writes writeState
}

var requestWriters = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 16<<10) }}

// send writes requests. A failure shows when their replies are read. The arguments must not change
// until then, or until the link is dropped.
func (l *link) send(requests ...[][]byte) {
	l.sending.Wait()
	size := 0
	for _, args := range requests {
		size += sizeOf(args)
	}
	if size <= maxDirectSend {
		l.write(requests)
		return
	}
	kept := slices.Clone(requests)
	l.sending.Go(func() { l.write(kept) })
}

func (l *link) write(requests [][][]byte) {
	w := l.beginWrite()
	for _, args := range requests {
		writeRequest(w, args)
	}
	l.endWrite(w)
}

func (l *link) beginWrite() *bufio.Writer {
	w := requestWriters.Get().(*bufio.Writer)
	w.Reset(l.conn)
	return w
}

func (l *link) endWrite(w *bufio.Writer) {
	if w.Flush() != nil {
		closeWrite(socketOf(l.conn)) // replies that have arrived stay readable
	}
	w.Reset(nil)
	requestWriters.Put(w)
}

// peekError waits for the next reply. If that is an error, it returns the start of its text.
func (l *link) peekError() (string, error) {
	if l.closed {
		return "", net.ErrClosed
	}
	for n := 1; ; n = l.in.Buffered() + 1 {
		b, err := l.in.Peek(n)
		if err != nil || b[0] != '-' {
			return "", err
		}
		b, _ = l.in.Peek(min(l.in.Buffered(), maxErrorPeek))
		if text, _, found := bytes.Cut(b[1:], []byte("\r\n")); found || len(b) == maxErrorPeek {
			return string(text), nil
		}
	}
}

// status consumes the next reply, and returns the same as peekError.
func (l *link) status() (string, error) {
	text, err := l.peekError()
	if err == nil {
		err = copyValues(io.Discard, l.in, 1)
	}
	return text, err
}

// succeeds runs a request, and reports whether it got a reply other than an error.
func (l *link) succeeds(args [][]byte) bool {
	l.send(args)
	text, err := l.status()
	return text == "" && err == nil
}

func (l *link) isUsable(now time.Duration) bool {
	if l.halfClosed || l.checked != 0 && now-l.checked < checkInterval {
		return !l.halfClosed
	}
	l.checked = now
	return l.isQuiet()
}

// isQuiet reports whether an idle link is open and has nothing to read.
func (l *link) isQuiet() bool {
	conn, ok := socketOf(l.conn).(syscall.Conn)
	if !ok {
		return true
	}
	quiet := false
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK)
			quiet = errors.Is(err, syscall.EAGAIN)
		})
	}
	return quiet
}

// abort interrupts all I/O. Any goroutine may call it.
func (l *link) abort() { _ = socketOf(l.conn).Close() }

// linkTo returns the session's link to addr, which must have no unread replies, or opens one.
func (s *session) linkTo(addr string, now time.Duration) (*link, error) {
	for _, l := range s.links {
		if l.addr != addr {
			continue
		}
		if l.isUsable(now) {
			l.used = now
			return l, nil
		}
		s.drop(l)
		break
	}
	s.dropClosedLinks()
	l, err := s.dial(addr)
	if err == nil {
		l.used, l.checked = now, now
		s.links = append(s.links, l)
	}
	return l, err
}

// dropClosedLinks keeps a long session from accumulating links to nodes that have left.
func (s *session) dropClosedLinks() {
	members := s.cluster.view.Load().members()
	for _, l := range slices.Clone(s.links) {
		if !slices.Contains(members, l.addr) && clock()-l.used > time.Minute && !l.isQuiet() {
			s.drop(l)
		}
	}
}

// dial opens a link that has the client's user and settings.
func (s *session) dial(addr string) (*link, error) {
	if s.denied != nil {
		return nil, s.denied
	}
	size := connBytes(linkBytes, s.o.Access.TLS)
	if !s.budget.take(size, s.budget.limit) {
		return nil, errMemory
	}
	ctx, cancel := context.WithTimeout(s.ctx, controlTimeout)
	defer cancel()
	conn, err := s.o.Access.Dial(ctx, addr)
	if err != nil {
		s.budget.give(size)
		return nil, err
	}
	l := &link{addr: addr, conn: conn.Conn, in: bufio.NewReaderSize(conn.Conn, linkBuffer), opened: clock()}
	l.detach = context.AfterFunc(s.ctx, l.abort)
	s.cluster.register(l)
	if err := s.handshake(l); err != nil {
		s.drop(l)
		return nil, err
	}
	return l, nil
}

// drop closes a link. It is idempotent.
func (s *session) drop(l *link) {
	if l.closed {
		return
	}
	l.closed = true
	l.detach()
	l.abort()
	l.sending.Wait()
	s.orphan(l.writes)
	s.links = slices.DeleteFunc(s.links, func(other *link) bool { return other == l })
	s.cluster.unregister(l)
	s.budget.give(connBytes(linkBytes, s.o.Access.TLS))
}

// buffer reads the next reply into memory, which is charged until the request or round ends.
func (s *session) buffer(l *link) (value, error) {
	s.spool = spool{account: &s.scratch}
	err := copyValues(&s.spool, l.in, 1)
	v := s.spool.buf
	s.spool.buf = nil
	if err != nil {
		s.drop(l)
		return nil, err
	}
	if s.spool.overflow {
		return nil, errMemory
	}
	return v, nil
}

// discard refunds a result of buffer early.
func (s *session) discard(v value) { s.scratch.add(-cap(v)) }
