// Package codec provides the encoding primitives that are shared by the protocols between nodes and
// by some stored records. Each protocol defines its own frame header. The package is not a stable
// API.
package codec

import (
	"errors"
	"fmt"
	"io"
	"slices"
)

// ErrTooLarge reports a frame whose declared size exceeds the protocol's limit.
var ErrTooLarge = errors.New("the frame is too large")

// firstRead is the maximum that ReadBody allocates before any byte has arrived.
const firstRead = 64 << 10

// ReadBody reads a frame body of the declared size into buf, which may be nil, and returns it. The
// buffer grows as data arrives, so a declared size alone causes no large allocation. Reaching the
// end of the input is always an unexpected EOF, because the frame's header has already been read.
func ReadBody(r io.Reader, buf []byte, size, limit int) ([]byte, error) {
	if size < 0 || size > limit {
		return nil, fmt.Errorf("%w: %d bytes", ErrTooLarge, size)
	}
	body := buf[:0]
	for len(body) < size {
		at := len(body)
		body = slices.Grow(body, min(size-at, max(firstRead, at)))
		body = body[:min(size, cap(body))]
		if _, err := io.ReadFull(r, body[at:]); errors.Is(err, io.EOF) {
			return nil, io.ErrUnexpectedEOF
		} else if err != nil {
			return nil, err
		}
	}
	return body, nil
}
