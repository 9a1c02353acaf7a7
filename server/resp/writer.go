package resp

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/tidwall/redcon"
)

// Writer appends RESP2 or RESP3 replies to Buf. The zero value writes RESP2. The methods for
// aggregates write only the header; the caller then appends the elements.
type Writer struct {
	Buf []byte
	// Proto3 selects RESP3.
	Proto3 bool
	// Meter, if set, is charged for the growth of Buf. Once it has failed, output that does not fit
	// is dropped, and the caller must discard the reply.
	Meter Meter
}

// OK writes the simple string OK.
func (w *Writer) OK() { w.Buf = append(w.Buf, "+OK\r\n"...) }

// Simple writes a simple string; CR and LF in it become spaces.
func (w *Writer) Simple(s string) {
	if w.Ensure(len(s)) {
		w.Buf = redcon.AppendString(w.Buf, s)
	}
}

// Error writes "-" + text: text starts with its code ("ERR …", "WRONGTYPE …"). As in Redis, CR and
// LF are dropped at the end and become spaces elsewhere.
func (w *Writer) Error(text string) {
	if w.Ensure(len(text)) {
		w.Buf = redcon.AppendError(w.Buf, strings.TrimRight(text, "\r\n"))
	}
}

// Int writes an integer.
func (w *Writer) Int(n int64) { w.header(':', n) }

// Integer writes an integer given by its digits.
func (w *Writer) Integer(digits []byte) { writeLine(w, ':', digits) }

// Bulk writes a bulk string.
func (w *Writer) Bulk(b []byte) {
	if w.Ensure(len(b)) {
		w.Buf = append(append(appendHeader(w.Buf, '$', int64(len(b))), b...), '\r', '\n')
	}
}

// BulkHeader starts a bulk string of n bytes. The caller appends the bytes and the final CRLF with
// Raw.
func (w *Writer) BulkHeader(n int64) { w.header('$', n) }

// BulkString writes a bulk string.
func (w *Writer) BulkString(s string) {
	if w.Ensure(len(s)) {
		w.Buf = append(append(appendHeader(w.Buf, '$', int64(len(s))), s...), '\r', '\n')
	}
}

// BulkInt writes n as a bulk string.
func (w *Writer) BulkInt(n int64) {
	var digits [20]byte
	w.Bulk(strconv.AppendInt(digits[:0], n, 10))
}

// Null writes the null bulk string, or RESP3's null.
func (w *Writer) Null() { w.writeByProtocol("$-1\r\n", "_\r\n") }

// NullArray writes the null array, or RESP3's null.
func (w *Writer) NullArray() { w.writeByProtocol("*-1\r\n", "_\r\n") }

// Array writes the header of an array of n elements.
func (w *Writer) Array(n int) { w.header('*', int64(n)) }

// Map writes the header of a map of n pairs: in RESP2 an array of 2n elements.
func (w *Writer) Map(n int) { w.aggregate('%', n, 2*n) }

// Set writes the header of a set of n elements: in RESP2 an array.
func (w *Writer) Set(n int) { w.aggregate('~', n, n) }

// Push writes the header of an out-of-band message of n elements: in RESP2 an array.
func (w *Writer) Push(n int) { w.aggregate('>', n, n) }

// Attribute writes the header of n pairs of attributes, which RESP2 cannot express:
// call it only when Proto3 is set.
func (w *Writer) Attribute(n int) { w.header('|', int64(n)) }

// Double writes a floating point number, in RESP2 as a bulk string.
func (w *Writer) Double(f float64) {
	var text [32]byte
	w.Decimal(AppendDouble(text[:0], f))
}

// Decimal is like Double for a number given as digits, which may exceed the precision of a float64.
func (w *Writer) Decimal(digits []byte) {
	if !w.Proto3 {
		w.Bulk(digits)
		return
	}
	writeLine(w, ',', digits)
}

// Bool writes a boolean, in RESP2 the integer 0 or 1.
func (w *Writer) Bool(b bool) {
	if b {
		w.writeByProtocol(":1\r\n", "#t\r\n")
	} else {
		w.writeByProtocol(":0\r\n", "#f\r\n")
	}
}

// BigNumber writes an integer of any size given by its decimal digits, in RESP2 as a bulk string.
// CR and LF become spaces in both protocols.
func (w *Writer) BigNumber(s string) {
	switch {
	case w.Proto3:
		writeLine(w, '(', s)
	case w.Ensure(len(s)):
		w.Buf = append(AppendSingleLine(appendHeader(w.Buf, '$', int64(len(s))), s), '\r', '\n')
	}
}

// Verbatim writes text with its three-letter format ("txt", "mkd"), in RESP2 as a bulk string.
func (w *Writer) Verbatim(format, text string) {
	if !w.Proto3 {
		w.BulkString(text)
		return
	}
	if !w.Ensure(len(text) + 4) {
		return
	}
	w.Buf = appendHeader(w.Buf, '=', int64(len(text)+4))
	w.Buf = append(append(w.Buf, format[:3]...), ':')
	w.Buf = append(append(w.Buf, text...), '\r', '\n')
}

// Raw appends bytes that are already encoded.
func (w *Writer) Raw(reply []byte) {
	if w.Ensure(len(reply)) {
		w.Buf = append(w.Buf, reply...)
	}
}

// writeLine writes a reply that is terminated by CR LF and has no length prefix. Like redcon for
// simple strings and errors, it keeps the payload from ending the line and forging the next reply.
func writeLine[T string | []byte](w *Writer, prefix byte, payload T) {
	if w.Ensure(len(payload)) {
		w.Buf = append(AppendSingleLine(append(w.Buf, prefix), payload), '\r', '\n')
	}
}

// AppendSingleLine appends text with every CR and LF replaced by a space.
func AppendSingleLine[T string | []byte](dst []byte, text T) []byte {
	start := len(dst)
	dst = append(dst, text...)
	for i := start; i < len(dst); i++ {
		if dst[i] == '\r' || dst[i] == '\n' {
			dst[i] = ' '
		}
	}
	return dst
}

func (w *Writer) header(prefix byte, n int64) {
	if w.Ensure(0) {
		w.Buf = appendHeader(w.Buf, prefix, n)
	}
}

// appendHeader appends "<prefix><n>\r\n", with a fast path for up to three digits.
func appendHeader(dst []byte, prefix byte, n int64) []byte {
	switch u := uint64(n); {
	case u < 10:
		return append(dst, prefix, byte('0'+u), '\r', '\n')
	case u < 100:
		return append(dst, prefix, byte('0'+u/10), byte('0'+u%10), '\r', '\n')
	case u < 1000:
		return append(dst, prefix, byte('0'+u/100), byte('0'+u/10%10), byte('0'+u%10), '\r', '\n')
	}
	return append(strconv.AppendInt(append(dst, prefix), n, 10), '\r', '\n')
}

func (w *Writer) writeByProtocol(resp2, resp3 string) {
	switch {
	case !w.Ensure(0):
	case w.Proto3:
		w.Buf = append(w.Buf, resp3...)
	default:
		w.Buf = append(w.Buf, resp2...)
	}
}

// aggregate writes a RESP3 header, or the header of the equivalent RESP2 array.
func (w *Writer) aggregate(prefix byte, n, flat int) {
	if w.Proto3 {
		w.header(prefix, int64(n))
	} else {
		w.header('*', int64(flat))
	}
}

// CString truncates b at its first zero byte, as Redis does when it quotes client input in an
// error.
func CString(b []byte) []byte {
	if before, _, ok := bytes.Cut(b, []byte{0}); ok {
		return before
	}
	return b
}
