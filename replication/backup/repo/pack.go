package repo

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/log"
)

// A piece is stored as a Zstandard stream, encrypted as a whole if the backup is encrypted. The
// stream consists of a skippable frame that holds the Index, followed by the records exactly as
// they appear in the log, so `age -d -i KEY | zstd -d` outputs the records. All integers are little
// endian.
//
//	 0  magic    4  0x184D2A5C
//	 4  length   4  of the rest of this frame
//	 8  version  1  4 (earlier, 1 to 4), or a higher data format that a record raises the store to
//	 9  kind     1  slot encoding: 0 unknown, 1 a list, 2 a bitmap of 2048 bytes
//	10  n        2  number of slots in the list
//	12  slot     2  each, ascending; or the bitmap, in which slot s is bit s%8 of byte s/8
//	    m        4  number of marks
//	    offset   8  per mark: a log offset
//	    wall     8  per mark: a time at which the log ended there
//	    skew     8  ms by which the storage's clock was ahead of the record timestamps

const (
	indexMagic   = 0x184D2A5C
	indexVersion = 1
	indexFixed   = 8 // magic and length

	slotsUnknown = 0
	slotsList    = 1
	slotsBitmap  = 2

	bitmapSize = log.MaxSlots / 8
	maxIndex   = 16 << 20
	// partLimit is the size above which a record is consumed in parts, so that memory use does not
	// depend on record size.
	partLimit = 4 << 20
	// recordWall is the position of the timestamp in a record header; see engine/log.
	recordWall = 24
	// packWindow is the compression window. It is small because records mostly repeat nearby data.
	// Readers accept up to maxPackWindow.
	packWindow    = 128 << 10
	maxPackWindow = 8 << 20
)

// databasesOp is the prefix of an operation that renumbers the databases, which affects every slot.
// It consists of Pebble's kind for a set, the key length, and engine/keys.DatabasesKey.
var databasesOp = []byte{1, 2, 0xF0, 'd'}

// raiseFormatPayload is the payload of a record that raises the data format, without its last byte,
// which is the new format. It consists of the operation count (1), Pebble's kind for a set, the key
// length, engine/keys.FormatKey and the value length.
var raiseFormatPayload = []byte{1, 1, 2, 0xF0, 'v', 1}

// Mark maps a time to a log offset: the records before Offset were written by Wall, and the rest
// later.
type Mark struct {
	Offset uint64
	Wall   int64
}

// Index is the metadata that a piece's object holds about its records.
type Index struct {
	slots  []byte // a bitmap; nil if any slot may be affected
	format byte   // the data format that a record raises the store to, or 0
	// Marks holds the marks of the smaller pieces that were merged into this one.
	Marks []Mark
	// Skew is the number of ms by which the storage's clock was ahead of the record timestamps, or
	// 0 if the difference is small.
	Skew int64
}

// Affects reports whether any record may have changed the slot.
func (i *Index) Affects(slot uint16) bool {
	return i.slots == nil || i.slots[slot/8]&(1<<(slot%8)) != 0
}

// AffectsAny reports whether any record may have changed one of the slots.
func (i *Index) AffectsAny(slots *slotmap.Set) bool {
	for slot := range uint16(slotmap.Slots) {
		if slots.Has(slot) && i.Affects(slot) {
			return true
		}
	}
	return false
}

func (i *Index) encode() []byte {
	b := make([]byte, indexFixed, 64)
	b = append(b, max(contentVersion, i.format), slotsUnknown, 0, 0)
	if i.slots != nil {
		b = i.encodeSlots(b)
	}
	b = binary.LittleEndian.AppendUint32(b, uint32(len(i.Marks)))
	for _, m := range i.Marks {
		b = binary.LittleEndian.AppendUint64(b, m.Offset)
		b = binary.LittleEndian.AppendUint64(b, uint64(m.Wall))
	}
	b = binary.LittleEndian.AppendUint64(b, uint64(i.Skew))
	binary.LittleEndian.PutUint32(b, indexMagic)
	binary.LittleEndian.PutUint32(b[4:], uint32(len(b)-indexFixed))
	return b
}

func (i *Index) encodeSlots(b []byte) []byte {
	at := len(b)
	n := 0
	for slot := range uint16(log.MaxSlots) {
		if i.Affects(slot) {
			b = binary.LittleEndian.AppendUint16(b, slot)
			n++
		}
	}
	if 2*n >= bitmapSize {
		b[at-3] = slotsBitmap
		return append(b[:at], i.slots...)
	}
	b[at-3] = slotsList
	binary.LittleEndian.PutUint16(b[at-2:], uint16(n))
	return b
}

var errIndex = fmt.Errorf("%w: its index is invalid", ErrCorrupt)

// decodeIndex decodes the content of the index frame.
func decodeIndex(b []byte) (i Index, err error) {
	take := func(n int) []byte {
		if n > len(b) {
			err = errIndex
			return make([]byte, n)
		}
		consumed := b[:n]
		b = b[n:]
		return consumed
	}
	head := take(4)
	if err == nil && (head[0] < indexVersion || head[0] > MaxFormat) {
		return i, fmt.Errorf("%w: index version %d, but this program supports %d", ErrVersion, head[0], MaxFormat)
	}
	switch head[1] {
	case slotsBitmap:
		i.slots = take(bitmapSize)
	case slotsList:
		i.slots = make([]byte, bitmapSize)
		list := take(2 * int(binary.LittleEndian.Uint16(head[2:])))
		for ; len(list) > 0; list = list[2:] {
			slot := binary.LittleEndian.Uint16(list)
			if slot >= log.MaxSlots {
				return i, errIndex
			}
			i.slots[slot/8] |= 1 << (slot % 8)
		}
	}
	n := int(binary.LittleEndian.Uint32(take(4)))
	if err != nil || n > len(b)/16 {
		return i, errIndex
	}
	i.Marks = make([]Mark, n)
	for j := range i.Marks {
		m := take(16)
		i.Marks[j] = Mark{binary.LittleEndian.Uint64(m), int64(binary.LittleEndian.Uint64(m[8:]))}
	}
	if len(b) >= 8 {
		i.Skew = int64(binary.LittleEndian.Uint64(take(8)))
	}
	return i, nil
}

// Pack compresses records into the object for one piece. It is not safe for concurrent use.
type Pack struct {
	from, to uint64
	since    int64 // timestamp of the first record
	wall     int64 // timestamp of the last record
	index    Index
	buf      bytes.Buffer
	enc      *zstd.Encoder
	object   []byte // result of Seal
	rest     int    // remaining bytes of a record that is consumed in parts
	term     bool   // the next record starts a term
}

// maxReusedBuffer limits the size of the buffers that a Pack reuses for its next piece.
const maxReusedBuffer = 4 << 20

// NewPack starts a piece at from, which must be a record boundary.
func NewPack(from uint64) (*Pack, error) {
	p := &Pack{from: from, to: from, index: Index{slots: make([]byte, bitmapSize)}}
	var err error
	p.enc, err = zstd.NewWriter(&p.buf, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(packWindow), zstd.WithEncoderCRC(false), zstd.WithLowerEncoderMem(true))
	return p, err
}

// Reset starts a new piece, reusing the buffers of the previous one.
func (p *Pack) Reset(from uint64) {
	was := *p
	*p = Pack{from: from, to: from, index: Index{slots: make([]byte, bitmapSize)}, enc: was.enc}
	if was.buf.Cap() <= maxReusedBuffer {
		p.buf = was.buf
		p.buf.Reset()
	}
	if cap(was.object) <= maxReusedBuffer {
		p.object = was.object
	}
	p.enc.Reset(&p.buf)
}

// Add consumes complete records from the start of raw, which holds the log from To on, and returns
// the number of bytes consumed. The caller must pass a trailing partial record again with more
// data, so its buffer should hold at least 4 MiB; larger records are consumed in parts. Add stops
// before a record that starts a term, unless it is the piece's first; see AtTermStart. Invalid
// records result in log.ErrNotRecord.
func (p *Pack) Add(raw []byte) (consumed int, err error) {
	var slots []uint16
	for !p.term {
		rest := raw[consumed:]
		if p.rest > 0 {
			rest = rest[:min(p.rest, len(rest))]
			p.rest -= len(rest)
		} else {
			v, size, ok, err := log.DecodeRecord(rest, p.to, slots[:0])
			switch {
			case err != nil:
				return consumed, err
			case ok && v.Kind == log.KindTerm && p.to > p.from:
				p.term = true
				continue
			case ok:
				rest = rest[:size]
				p.recordTime(v.WallMillis)
				p.indexRecord(&v.Record)
				slots = v.Slots
			case size > partLimit:
				p.recordTime(int64(binary.LittleEndian.Uint64(rest[recordWall:])))
				p.index.slots = nil
				p.rest = size - len(rest)
			default:
				return consumed, nil
			}
		}
		if len(rest) == 0 {
			return consumed, nil
		}
		if _, err := p.enc.Write(rest); err != nil {
			return consumed, err
		}
		consumed += len(rest)
		p.to += uint64(len(rest))
	}
	return consumed, nil
}

// recordTime records the timestamp of a record.
func (p *Pack) recordTime(wall int64) {
	wall = max(wall, 0)
	if p.to == p.from {
		p.since = wall
	}
	p.wall = wall
}

// indexRecord adds a record's slots, and the data format that it raises, to the index.
func (p *Pack) indexRecord(r *log.Record) {
	if format, ok := bytes.CutPrefix(r.Payload, raiseFormatPayload); ok && len(format) == 1 {
		p.index.format = max(p.index.format, format[0])
	}
	if p.index.slots == nil || r.Kind == log.KindTerm {
		return
	}
	if affectsAll(r) {
		p.index.slots = nil
		return
	}
	for _, slot := range r.Slots {
		if slot < log.MaxSlots {
			p.index.slots[slot/8] |= 1 << (slot % 8)
		}
	}
}

// affectsAll reports whether a record may change any slot.
func affectsAll(r *log.Record) bool {
	return len(r.Slots) == 0 || bytes.Contains(r.Payload, databasesOp)
}

// Affects reports whether a record may change one of the slots.
func Affects(r *log.Record, slots *slotmap.Set) bool {
	return r.Kind != log.KindTerm && (affectsAll(r) || slices.ContainsFunc(r.Slots, slots.Has))
}

// From returns the piece's start offset.
func (p *Pack) From() uint64 { return p.from }

// To returns the piece's current end offset.
func (p *Pack) To() uint64 { return p.to }

// AtRecordBoundary reports whether To is the end of a record, so that the piece may end there.
func (p *Pack) AtRecordBoundary() bool { return p.rest == 0 }

// Wall returns the timestamp of the last record.
func (p *Pack) Wall() int64 { return p.wall }

// AtTermStart reports whether a term starts at To, in which case the piece must end there.
func (p *Pack) AtTermStart() bool { return p.term }

// Size returns the approximate size of the object. It may not include the most recently added
// records.
func (p *Pack) Size() int { return p.buf.Len() }

// Mark adds marks within the piece, in ascending order: one for each smaller piece that is merged
// into it.
func (p *Pack) Mark(m ...Mark) { p.index.Marks = append(p.index.Marks, m...) }

// Skew records the number of ms by which the storage's clock, which the piece's name uses, is ahead
// of the record timestamps. It must be called before Seal.
func (p *Pack) Skew(ms int64) { p.index.Skew = ms }

// Seal finishes the piece and returns it with its object, which is valid until Reset. For wall, see
// Piece.Wall.
func (p *Pack) Seal(s *Sealer, line, term string, wall int64) (Piece, []byte, error) {
	if err := errors.Join(checkIDs(line, term), p.enc.Close()); err != nil {
		return Piece{}, nil, err
	}
	if p.from == p.to || !p.AtRecordBoundary() {
		return Piece{}, nil, errors.New("backup: log piece has no complete records")
	}
	index := p.index.encode()
	size := s.SealedSize(int64(len(index) + p.buf.Len()))
	if int64(cap(p.object)) < size {
		p.object = make([]byte, size)
	}
	object, sealed := p.object[:size], s.Seal(io.MultiReader(bytes.NewReader(index), &p.buf))
	if _, err := io.ReadFull(sealed, object); err != nil {
		return Piece{}, nil, err
	}
	return Piece{
		Line: line, Term: term, From: p.from, To: p.to, Since: max(p.since+p.index.Skew, 0), Wall: max(wall, 0), Size: size, CRC: sealed.CRC(),
	}, object, nil
}

// Unpacked reads the records of a piece.
type Unpacked struct {
	Index
	dec  *zstd.Decoder
	left uint64 // bytes not yet read
	rest uint64 // how many of those are not needed
}

// Unpack opens a piece's object. The index is available immediately, so a caller that does not need
// the records can skip them. The opener may be nil if nothing is encrypted.
func Unpack(r io.Reader, o *Opener, p Piece) (*Unpacked, error) {
	in := bufio.NewReaderSize(r, sealRead)
	begin, err := in.Peek(len(ageMagic))
	if err != nil {
		return nil, corrupt(err)
	}
	if string(begin) == ageMagic {
		content, err := o.Open(in)
		if err != nil {
			return nil, err
		}
		in = bufio.NewReaderSize(content, sealChunk)
	}
	u := &Unpacked{left: p.To - p.From}
	if u.Index, err = readIndex(in); err != nil {
		return nil, err
	}
	u.dec, err = zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxPackWindow))
	return u, err
}

func readIndex(in *bufio.Reader) (Index, error) {
	head, err := in.Peek(indexFixed)
	if err != nil {
		return Index{}, corrupt(err)
	}
	length := binary.LittleEndian.Uint32(head[4:])
	if binary.LittleEndian.Uint32(head) != indexMagic || length > maxIndex {
		return Index{}, errIndex
	}
	b := make([]byte, indexFixed+int(length))
	if _, err := io.ReadFull(in, b); err != nil {
		return Index{}, corrupt(err)
	}
	return decodeIndex(b[indexFixed:])
}

// Left returns the number of bytes that remain to be read.
func (u *Unpacked) Left() uint64 { return u.left - u.rest }

func (u *Unpacked) Read(p []byte) (int, error) {
	if u.rest > 0 {
		if u.left == u.rest {
			return 0, io.EOF
		}
		p = p[:min(uint64(len(p)), u.Left())]
	}
	n, err := u.dec.Read(p)
	left := u.left - uint64(n)
	switch {
	case left > u.left || errors.Is(err, io.EOF) && left > 0:
		return n, fmt.Errorf("%w: its records do not match its name", ErrCorrupt)
	case err != nil && !errors.Is(err, io.EOF):
		err = corrupt(err)
	}
	u.left = left
	return n, err
}

// Close releases the decoder. It does not close the source.
func (u *Unpacked) Close() { u.dec.Close() }

// corrupt wraps err to report that an object is truncated or altered. Errors from the source remain
// in the chain.
func corrupt(err error) error { return fmt.Errorf("%w: %w", ErrCorrupt, err) }
