package json

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
)

// This file converts CBOR (RFC 8949) to JSON text. General CBOR libraries hold an entire item in
// memory, but a document, or one string in it, can be larger than memory.

// ErrCBOR means that data is malformed CBOR, or has no equivalent in JSON.
var ErrCBOR = errors.New("invalid CBOR document")

// The major types, which are the top three bits of an item's first byte.
const (
	cborUnsigned = iota
	cborNegative
	cborBytes
	cborText
	cborArray
	cborMap
	cborTag
	cborSimple
)

// Values of the other five bits.
const (
	cborFalse      = 20
	cborTrue       = 21
	cborNull       = 22
	cborOneByte    = 24 // this and the next three: an argument of 1, 2, 4 or 8 bytes follows
	cborFloat16    = 25
	cborFloat32    = 26
	cborFloat64    = 27
	cborIndefinite = 31 // with cborSimple, the end of an item of indefinite length
)

// cborHead is the start of an item. Its argument is a value, a length or a tag.
type cborHead struct {
	major, info byte
	argument    uint64
}

// elementType describes the little-endian elements of a typed array.
type elementType struct {
	width     int
	signed    bool
	precision Precision // Exact for integers
}

// typedArrays has the tags of RFC 8746 that Redis writes, and its private tag for BF16.
var typedArrays = map[uint64]elementType{
	64: {width: 1}, 72: {width: 1, signed: true},
	69: {width: 2}, 77: {width: 2, signed: true}, 84: {width: 2, precision: FP16},
	70: {width: 4}, 78: {width: 4, signed: true}, 85: {width: 4, precision: FP32},
	71: {width: 8}, 79: {width: 8, signed: true}, 86: {width: 8, precision: FP64},
	65536: {width: 2, precision: BF16},
}

// cborFrame is an unfinished string, array, map or typed array. The head's argument is the number
// of its chunks, elements or members.
type cborFrame struct {
	cborHead
	started   uint64
	afterName bool
	element   elementType
}

// cborBuffer is the approximate size of a cborReader's input and output buffers.
const cborBuffer = 1 << 10

type cborReader struct {
	in       *bufio.Reader
	stack    []cborFrame
	textLeft uint64 // unread bytes of the current chunk of a string
	started  bool
	out      []byte
	next     int // offset of the unread text in out
	err      error
}

// NewCBORReader returns a reader of the JSON text for the single CBOR item in r. It uses constant
// memory, and leaves the validation of UTF-8 to the parser. Its errors wrap ErrCBOR, unless they
// come from r. The floats of a typed array are printed as described at [Precision].
func NewCBORReader(r io.Reader) io.Reader {
	return &cborReader{in: bufio.NewReaderSize(r, cborBuffer)}
}

func (r *cborReader) Read(p []byte) (int, error) {
	if r.next == len(r.out) {
		for r.out, r.next = r.out[:0], 0; r.err == nil && len(r.out) < cborBuffer; {
			r.step()
		}
	}
	if len(r.out) == 0 || r.err != nil && !errors.Is(r.err, io.EOF) {
		return 0, r.err
	}
	n := copy(p, r.out[r.next:])
	r.next += n
	return n, nil
}

func (r *cborReader) failf(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: %s", ErrCBOR, fmt.Sprintf(format, args...))
	}
}

// take consumes n bytes, which are valid until the next call. After an error, it returns zeros.
func (r *cborReader) take(n int) []byte {
	switch p, err := r.in.Peek(n); {
	case r.err != nil:
	case err == nil:
		_, r.err = r.in.Discard(n)
		return p
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		r.failf("unexpected end of the data")
	default:
		r.err = err
	}
	return make([]byte, n)
}

func (r *cborReader) head() cborHead {
	first := r.take(1)[0]
	h := cborHead{major: first >> 5, info: first & 31}
	switch {
	case h.info < cborOneByte:
		h.argument = uint64(h.info)
	case h.info <= cborFloat64:
		for _, b := range r.take(1 << (h.info - cborOneByte)) {
			h.argument = h.argument<<8 | uint64(b)
		}
	case h.info != cborIndefinite || h.major < cborText || h.major == cborTag:
		r.failf("unexpected byte %#02x", first)
	}
	return h
}

// step converts one token, or a part of a string.
func (r *cborReader) step() {
	switch {
	case r.textLeft > 0:
		n := min(r.textLeft, cborBuffer)
		r.out, r.textLeft = appendEscaped(r.out, r.take(int(n))), r.textLeft-n
	case len(r.stack) > 0:
		r.resume(&r.stack[len(r.stack)-1])
	case !r.started:
		r.started = true
		r.item(r.head())
	default:
		if _, r.err = r.in.ReadByte(); r.err == nil {
			r.failf("data follows the value")
		}
	}
}

// resume starts the next child of the innermost frame, or ends the frame.
func (r *cborReader) resume(f *cborFrame) {
	switch {
	case f.afterName:
		r.out, f.afterName = append(r.out, ':'), false
		r.item(r.head())
		return
	case f.info != cborIndefinite && f.started == f.argument:
		r.pop()
		return
	case f.major == cborBytes:
		r.separate(f)
		r.element(f.element)
		return
	}
	switch h := r.head(); {
	case f.info == cborIndefinite && h == cborHead{major: cborSimple, info: cborIndefinite}:
		r.pop()
	case f.major == cborText && (h.major != cborText || h.info == cborIndefinite):
		r.failf("malformed chunk of a string")
	case f.major == cborText:
		r.textLeft = h.argument
	case f.major == cborMap && h.major != cborText:
		r.failf("a member's name is not a string")
	default:
		f.afterName = f.major == cborMap
		r.separate(f)
		r.item(h)
	}
}

func (r *cborReader) separate(f *cborFrame) {
	if f.started++; f.started > 1 {
		r.out = append(r.out, ',')
	}
}

var cborDelimiters = [...]string{cborBytes: "[]", cborText: `""`, cborArray: "[]", cborMap: "{}"}

func (r *cborReader) push(f cborFrame) {
	if f.major != cborText && len(r.stack) == MaxDepth {
		r.failf("more than %d levels of nesting", MaxDepth)
	}
	r.out, r.stack = append(r.out, cborDelimiters[f.major][0]), append(r.stack, f)
}

func (r *cborReader) pop() {
	last := len(r.stack) - 1
	r.out, r.stack = append(r.out, cborDelimiters[r.stack[last].major][1]), r.stack[:last]
}

// item converts a number or a constant, or starts a frame.
func (r *cborReader) item(h cborHead) {
	switch h.major {
	case cborUnsigned:
		r.out = strconv.AppendUint(r.out, h.argument, 10)
	case cborNegative:
		if h.argument > math.MaxInt64 {
			r.failf("an integer is out of range")
		}
		r.out = strconv.AppendInt(r.out, ^int64(h.argument), 10)
	case cborBytes:
		r.failf("a byte string has no tag")
	case cborText:
		r.textLeft, h.argument = h.argument, 0
		r.push(cborFrame{cborHead: h})
	case cborArray, cborMap:
		r.push(cborFrame{cborHead: h})
	case cborTag:
		r.typedArray(h.argument)
	case cborSimple:
		r.simple(h)
	}
}

func (r *cborReader) simple(h cborHead) {
	switch h.info {
	case cborFalse, cborTrue:
		r.out = strconv.AppendBool(r.out, h.info == cborTrue)
	case cborNull:
		r.out = append(r.out, "null"...)
	case cborFloat16: // unlike in a typed array, a short float stands for its exact value
		r.float(halfFormatOf(tagFP16).exact(uint16(h.argument)))
	case cborFloat32:
		r.float(float64(math.Float32frombits(uint32(h.argument))))
	case cborFloat64:
		r.float(math.Float64frombits(h.argument))
	default:
		r.failf("unexpected byte %#02x", cborSimple<<5|h.info)
	}
}

func (r *cborReader) float(f float64) {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		r.failf("a number is not finite")
		return
	}
	r.out = AppendFloat(r.out, f)
}

func (r *cborReader) typedArray(tag uint64) {
	t, known := typedArrays[tag]
	if !known {
		r.failf("unknown tag %d", tag)
		return
	}
	h := r.head()
	if h.major != cborBytes || h.argument%uint64(t.width) != 0 {
		r.failf("malformed typed array")
		return
	}
	h.argument /= uint64(t.width)
	r.push(cborFrame{cborHead: h, element: t})
}

func (r *cborReader) element(t elementType) {
	var p [8]byte
	copy(p[:], r.take(t.width))
	switch n, unused := binary.LittleEndian.Uint64(p[:]), 64-8*t.width; {
	case t.precision != Exact:
		r.float(unpackFloat(t.precision.tag(), p[:]))
	case t.signed:
		r.out = strconv.AppendInt(r.out, int64(n)<<unused>>unused, 10)
	default:
		r.out = strconv.AppendUint(r.out, n, 10)
	}
}
