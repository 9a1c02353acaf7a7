package proxy

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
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

	// process identifies the node's process. It is empty until the first handshake.
	process     string
	tenant      tenant // the last one, if the link has been in the pool
	smallWrites int64  // of that tenant's client

	opened, used, checked, greeted, loginAt time.Duration // clock values
	sending                                 sync.WaitGroup
	uploading, halfClosed                   atomic.Bool
	// interchangeable is set if another node could answer the link's current request.
	interchangeable atomic.Bool
	loggedIn        bool
	scripts         []uint32 // the IDs of those that load has sent
	farewell        bool     // see errFarewell
	closed          bool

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
	l.uploading.Store(true)
	l.sending.Go(func() {
		l.write(kept)
		l.uploading.Store(false)
	})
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
func (l *link) peekError() (text string, err error) {
	if !l.farewell {
		text, err = l.peekElement()
		l.farewell = strings.HasPrefix(text, "CLOSING ")
	}
	if l.farewell {
		return "", errFarewell
	}
	return text, err
}

// peekElement is like peekError for a value inside a reply.
func (l *link) peekElement() (string, error) {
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
	if l.halfClosed.Load() || l.farewell {
		return false
	}
	if l.checked != 0 && now-l.checked < checkInterval {
		return true
	}
	l.checked = now
	return isQuiet(l.conn)
}

// use records which kind of request a link is about to carry.
func (l *link) use(slot int, e effect) {
	if is := slot == anyNode && e&once == 0; is != l.interchangeable.Load() {
		l.interchangeable.Store(is)
	}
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
	l, err := s.acquire(addr)
	if err == nil {
		l.used = now
		s.links = append(s.links, l)
		s.inheritWrites(l)
	}
	return l, err
}

// responsiveLink is like linkTo, but returns nil instead of waiting for a silent node.
func (s *session) responsiveLink(addr string, now time.Duration) *link {
	if i := slices.IndexFunc(s.links, func(l *link) bool { return l.addr == addr }); i >= 0 {
		if s.links[i].node.silentSince.Load() != 0 {
			return nil
		}
	} else if s.cluster.isSilent(addr) {
		return nil
	}
	l, _ := s.linkTo(addr, now)
	return l
}

// dropClosedLinks keeps a long session from accumulating links to nodes that have left.
func (s *session) dropClosedLinks() {
	for _, l := range slices.Clone(s.links) {
		if clock()-l.used > time.Minute && !slices.Contains(s.cluster.view.Load().members(), l.addr) && !isQuiet(l.conn) {
			s.drop(l)
		}
	}
}

// dial opens a link that has the client's user and settings.
func (s *session) dial(addr string) (*link, error) {
	if err := s.cluster.checkHung(addr); err != nil {
		return nil, err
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
		return nil, s.dialError(addr, err)
	}
	resetOnClose(conn.Conn)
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
	l.detach()
	s.closeLink(l)
	s.releaseWrites(l)
	s.links = slices.DeleteFunc(s.links, func(other *link) bool { return other == l })
}

func (p *Proxy) closeLink(l *link) {
	l.closed = true
	l.abort()
	l.sending.Wait()
	p.cluster.unregister(l)
	p.budget.give(connBytes(linkBytes, p.o.Access.TLS))
}

// buffer reads the next reply into memory, which is charged until the request or round ends.
func (s *session) buffer(l *link) (value, error) {
	s.spool = spool{account: &s.scratch}
	_, err := l.peekError()
	if err == nil {
		err = copyValues(&s.spool, l.in, 1)
	}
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
