package resp

// Meter limits the memory of a Writer. It is a subset of engine.Meter, which describes the methods.
type Meter interface {
	Charge(bytes int) error
	TryCharge(bytes int) bool
	Refund(bytes int)
	Err() error
}

const (
	// maxFraming is the maximum number of bytes that a header and a final CRLF add to a payload.
	maxFraming = 32
	minBuffer  = 256
	// doubleBelow is the size below which a buffer doubles. A larger one grows by half.
	doubleBelow = 4 << 20
)

// Ensure grows Buf to fit n more bytes and their framing. If it returns false, the Meter has
// failed, and the caller must write nothing.
func (w *Writer) Ensure(n int) bool { return n+maxFraming <= cap(w.Buf)-len(w.Buf) || w.grow(n) }

func (w *Writer) grow(n int) bool {
	if w.Meter == nil {
		return true // append grows the buffer
	}
	old, least := cap(w.Buf), len(w.Buf)+n+2*maxFraming
	size := max(least, 2*old, minBuffer)
	if old >= doubleBelow {
		size = max(least, old+old/2)
	}
	if !w.Meter.TryCharge(size) {
		if size = max(least, old+old/8); w.Meter.Charge(size) != nil {
			return false
		}
	}
	w.Buf = append(make([]byte, 0, size), w.Buf...)
	w.Meter.Refund(old)
	return true
}

// Incomplete reports whether output may have been dropped because the Meter has failed.
func (w *Writer) Incomplete() bool { return w.Meter != nil && w.Meter.Err() != nil }
