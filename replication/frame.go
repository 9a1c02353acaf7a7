package replication

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/cairndb/cairn/engine/codec"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	frameHeader = 10
	// maxPayload limits a frame's payload, both before and after compression.
	maxPayload = 1 << 20
	// chunkSize is the number of log or file bytes per frame.
	chunkSize = 256 << 10
	// minCompressed is the minimum payload size for which compression is attempted.
	minCompressed = 256
)

type frameKind byte

const (
	frameDecision frameKind = 'D'
	frameLog      frameKind = 'L'
	framePing     frameKind = 'P'
	frameFiles    frameKind = 'F'
	frameChunk    frameKind = 'C'
	frameEnd      frameKind = 'E'
	frameBegin    frameKind = 'B'
	frameMessages frameKind = 'M'
	frameError    frameKind = 'X'
	frameAck      frameKind = 'A'
	frameHave     frameKind = 'H'
	frameRepair   frameKind = 'R'
	frameMarks    frameKind = 'K'
	frameDigests  frameKind = 'G'
	frameVerdict  frameKind = 'V'
	frameRequest  frameKind = 'Q'
	frameSizes    frameKind = 'Z'
	framePosition frameKind = 'S'
)

const (
	flagS2         = 1
	flagAckWritten = 2
	flagAckStable  = 4
	flagAckSynced  = 8
	knownFlags     = flagS2 | flagAckWritten | flagAckStable | flagAckSynced
)

var (
	errFrame    = errors.New("replication: malformed frame")
	errChecksum = errors.New("replication: frame checksum mismatch")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// frame is a decoded frame. Its payload is valid until the next frame is read.
type frame struct {
	kind    frameKind
	flags   byte
	payload []byte
}

// appendFrame appends an encoded frame to b. If compress is set, it compresses the payload when
// that makes it smaller.
func appendFrame(b []byte, kind frameKind, flags byte, compress bool, parts ...[]byte) []byte {
	at := len(b)
	b = append(b, make([]byte, frameHeader)...)
	for _, p := range parts {
		b = append(b, p...)
	}
	payload := b[at+frameHeader:]
	if compress && len(payload) >= minCompressed {
		if small := s2.Encode(nil, payload); len(small) < len(payload) {
			b = append(b[:at+frameHeader], small...)
			flags |= flagS2
		}
	}
	h := b[at:]
	binary.LittleEndian.PutUint32(h[4:], uint32(len(h)-frameHeader))
	h[8], h[9] = byte(kind), flags
	binary.LittleEndian.PutUint32(h, crc32.Checksum(h[4:], castagnoli))
	return b
}

// frameReader reads frames from a connection. Each frame must arrive within the timeout.
type frameReader struct {
	in       io.Reader
	deadline func() error // sets the deadline for the next read
	buf      []byte
	plain    []byte // decompressed payload
}

func newFrameReader(conn net.Conn, buffered *bufio.Reader, timeout func() time.Duration) *frameReader {
	return &frameReader{in: buffered, deadline: func() error { return conn.SetReadDeadline(time.Now().Add(timeout())) }}
}

// next reads a frame. Its allocations are bounded by maxPayload.
func (r *frameReader) next() (frame, error) {
	if err := r.deadline(); err != nil {
		return frame{}, err
	}
	var h [frameHeader]byte
	if _, err := io.ReadFull(r.in, h[:]); err != nil {
		return frame{}, err
	}
	n := int(binary.LittleEndian.Uint32(h[4:]))
	f := frame{kind: frameKind(h[8]), flags: h[9]}
	if n > maxPayload || f.flags&^knownFlags != 0 {
		return frame{}, errFrame
	}
	var err error
	if f.payload, err = codec.ReadBody(r.in, r.buf, n, maxPayload); err != nil {
		return frame{}, err
	}
	r.buf = f.payload
	crc := crc32.Update(crc32.Checksum(h[4:], castagnoli), castagnoli, f.payload)
	if crc != binary.LittleEndian.Uint32(h[:]) {
		return frame{}, errChecksum
	}
	if f.flags&flagS2 == 0 {
		return f, nil
	}
	return r.decompress(f)
}

func (r *frameReader) decompress(f frame) (frame, error) {
	n, err := s2.DecodedLen(f.payload)
	if err != nil || n > maxPayload {
		return frame{}, errFrame
	}
	if cap(r.plain) < n {
		r.plain = make([]byte, n)
	}
	if f.payload, err = s2.Decode(r.plain[:n], f.payload); err != nil {
		return frame{}, fmt.Errorf("%w: %w", errFrame, err)
	}
	return f, nil
}

func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// frameWriter writes frames to a connection. It is safe for concurrent use.
type frameWriter struct {
	conn     net.Conn
	timeout  func() time.Duration
	compress bool

	mu   wake.Mutex // held while a slow link blocks a write
	buf  []byte
	sent uint64
}

func (w *frameWriter) write(kind frameKind, flags byte, parts ...[]byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	compress := w.compress && (kind == frameLog || kind == frameChunk || kind == frameMessages)
	w.buf = appendFrame(w.buf[:0], kind, flags, compress, parts...)
	if err := w.conn.SetWriteDeadline(time.Now().Add(w.timeout())); err != nil {
		return err
	}
	n, err := w.conn.Write(w.buf)
	w.sent += uint64(n)
	return err
}

// fields decodes integers from a payload. ok becomes false if the payload is too short.
type fields struct {
	b  []byte
	ok bool
}

func (p *fields) take(n int) []byte {
	if len(p.b) < n {
		p.ok, p.b = false, nil
		return make([]byte, n)
	}
	v := p.b[:n]
	p.b = p.b[n:]
	return v
}

func (p *fields) u8() byte    { return p.take(1)[0] }
func (p *fields) u16() uint16 { return binary.LittleEndian.Uint16(p.take(2)) }
func (p *fields) u32() uint32 { return binary.LittleEndian.Uint32(p.take(4)) }
func (p *fields) u64() uint64 { return binary.LittleEndian.Uint64(p.take(8)) }

// parse returns a decoder for the frame's payload.
func (f *frame) parse() *fields { return &fields{b: f.payload, ok: true} }

func u32(v uint32) []byte { return binary.LittleEndian.AppendUint32(nil, v) }
func u64(v uint64) []byte { return binary.LittleEndian.AppendUint64(nil, v) }
