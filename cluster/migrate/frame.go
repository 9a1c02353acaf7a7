package migrate

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/codec"
)

// A link carries frames in both directions:
//
//	length(4, big endian) kind(1) flags(1) payload
//
// From source to target:
//
//	B  begin: name(20) format(1), the migration group's ranges, all remaining ranges
//	D  an engine batch, s2-compressed if flagged
//	M  mark: number(8); respond once everything has arrived
//	F  final mark: number(8); like M, but writes have stopped
//	G  granted: version(8) of the Raft group's table that contains the grant
//	X  abort: the reason
//	H  heartbeat
//
// From target to source:
//
//	a  accept: number of databases served(1), newest data format that it reads(1); each is one
//	   if omitted
//	r  reject: retryable(1) reason
//	m  response to M or F: number(8)
//	e  response to G: the slots are being served
//	h  heartbeat
//
// Engine batches carry their own checksums. The bus has already authenticated both sides.
const (
	frameBegin     = 'B'
	frameBatch     = 'D'
	frameMark      = 'M'
	frameFinal     = 'F'
	frameGranted   = 'G'
	frameAbort     = 'X'
	frameHeartbeat = 'H'

	frameAccept = 'a'
	frameRefuse = 'r'
	frameMarked = 'm'
	frameEnded  = 'e'
	frameAlive  = 'h'
)

const (
	linkFormat  = 1
	frameHeader = 6
	flagS2      = 1
	// maxControl limits all frames except batches. It allows 2 × 8192 ranges plus overhead.
	maxControl = 128 << 10
	// maxBatch limits a batch frame, allowing for expansion by s2.
	maxBatch = engine.MaxSlotBatch + engine.MaxSlotBatch/6 + 64
	// maxText limits the length of an error message sent to the other side.
	maxText = 1 << 10
	// linkTimeout closes a link on which a read or write stalls. heartbeatInterval is how often
	// each side sends a heartbeat.
	linkTimeout       = 10 * time.Second
	heartbeatInterval = 2 * time.Second
)

var errFrame = errors.New("migrate: malformed frame")

// link is a connection between source and target. One goroutine reads, and any may write.
type link struct {
	conn     net.Conn
	in       *bufio.Reader
	compress bool

	head  [frameHeader]byte
	buf   []byte
	plain []byte

	mu  sync.Mutex
	out []byte
}

func newLink(conn net.Conn) *link {
	return &link{conn: conn, in: bufio.NewReaderSize(stallReader{conn}, 64<<10), compress: !loopback(conn)}
}

// stallReader fails a read that receives nothing for linkTimeout. A large frame may take longer.
type stallReader struct{ conn net.Conn }

func (r stallReader) Read(b []byte) (int, error) {
	if err := r.conn.SetReadDeadline(time.Now().Add(linkTimeout)); err != nil {
		return 0, err
	}
	return r.conn.Read(b)
}

func loopback(conn net.Conn) bool {
	a, ok := conn.RemoteAddr().(*net.TCPAddr)
	return ok && a.IP.IsLoopback()
}

// write sends a frame and returns the number of bytes written to the connection.
func (l *link) write(kind byte, payload ...[]byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := append(l.out[:0], make([]byte, frameHeader)...)
	b[4] = kind
	for _, p := range payload {
		b = append(b, p...)
	}
	if kind == frameBatch && l.compress {
		if small := s2.Encode(nil, b[frameHeader:]); len(small) < len(b)-frameHeader {
			b = append(b[:frameHeader], small...)
			b[5] = flagS2
		}
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-frameHeader))
	if cap(b) <= maxRetainedBuffer {
		l.out = b
	}
	if err := l.conn.SetWriteDeadline(time.Now().Add(linkTimeout)); err != nil {
		return 0, err
	}
	return l.conn.Write(b)
}

// maxRetainedBuffer limits the size of the buffers that are reused between frames.
const maxRetainedBuffer = 4 << 20

// read returns the next frame. The payload is valid until the next call. Memory is allocated only
// as data arrives.
func (l *link) read() (kind byte, payload []byte, err error) {
	if _, err := io.ReadFull(l.in, l.head[:]); err != nil {
		return 0, nil, err
	}
	kind, size := l.head[4], int(binary.BigEndian.Uint32(l.head[:]))
	limit, flags := maxControl, byte(0)
	if kind == frameBatch {
		limit, flags = maxBatch, flagS2
	}
	if size > limit || l.head[5]&^flags != 0 {
		return 0, nil, fmt.Errorf("%w: kind %q, %d bytes, flags %#x", errFrame, kind, size, l.head[5])
	}
	if cap(l.buf) > maxRetainedBuffer {
		l.buf = nil
	}
	if l.buf, err = codec.ReadBody(l.in, l.buf, size, limit); err != nil || l.head[5]&flagS2 == 0 {
		return kind, l.buf, err
	}
	payload, err = l.unpack(l.buf)
	return kind, payload, err
}

func (l *link) unpack(packed []byte) ([]byte, error) {
	n, err := s2.DecodedLen(packed)
	if err != nil || n > engine.MaxSlotBatch {
		return nil, errFrame
	}
	if cap(l.plain) < n || cap(l.plain) > maxRetainedBuffer {
		l.plain = make([]byte, n)
	}
	b, err := s2.Decode(l.plain[:n], packed)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errFrame, err)
	}
	return b, nil
}

func number(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

func parseNumber(b []byte) (uint64, bool) {
	if len(b) != 8 {
		return 0, false
	}
	return binary.BigEndian.Uint64(b), true
}

// beginPayload is the payload of the source's first frame.
type beginPayload struct {
	name slotmap.NodeID
	// group is the migration group that moves now. all also includes the job's remaining slots.
	group, all *slotmap.Set
}

func (o *beginPayload) encode() []byte {
	b := append(o.name.Append(nil), linkFormat)
	return appendRanges(appendRanges(b, o.group), o.all)
}

func appendRanges(b []byte, set *slotmap.Set) []byte {
	ranges := set.Ranges()
	b = binary.BigEndian.AppendUint16(b, uint16(len(ranges)))
	for _, r := range ranges {
		b = binary.BigEndian.AppendUint16(b, r.First)
		b = binary.BigEndian.AppendUint16(b, r.Last)
	}
	return b
}

func parseBeginPayload(b []byte) (*beginPayload, error) {
	if len(b) < slotmap.NodeIDBytes+1 {
		return nil, errFrame
	}
	o := &beginPayload{name: slotmap.DecodeNodeID(b)}
	if format := b[slotmap.NodeIDBytes]; format != linkFormat {
		return nil, fmt.Errorf("migrate: the source uses format %d, but this node uses format %d", format, linkFormat)
	}
	var ok bool
	b = b[slotmap.NodeIDBytes+1:]
	if o.group, b, ok = parseRanges(b); !ok {
		return nil, errFrame
	}
	if o.all, b, ok = parseRanges(b); !ok || len(b) > 0 || o.name == "" || o.group.Len() == 0 {
		return nil, errFrame
	}
	return o, nil
}

func parseRanges(b []byte) (set *slotmap.Set, rest []byte, ok bool) {
	if len(b) < 2 {
		return nil, nil, false
	}
	n := int(binary.BigEndian.Uint16(b))
	if b = b[2:]; len(b) < 4*n {
		return nil, nil, false
	}
	set = new(slotmap.Set)
	for ; n > 0; n-- {
		r := slotmap.Range{First: binary.BigEndian.Uint16(b), Last: binary.BigEndian.Uint16(b[2:])}
		if r.First > r.Last || int(r.Last) >= slotmap.Slots {
			return nil, nil, false
		}
		set.AddRange(r)
		b = b[4:]
	}
	return set, b, true
}
