package collection

import "errors"

// RandomSize is the total size of the random elements in a reply. With a negative count, a client
// can request any number of them.
type RandomSize int

// The limit of RandomSize, and the allowance per element for framing and a score, in bytes.
const (
	maxRandomSize   = 256 << 20
	elementOverhead = 48
)

// Fits adds an element's size and reports whether the reply is still within the limit. The length
// of Out.Buf cannot be used for this, because it stops growing when memory runs out.
func (s *RandomSize) Fits(element int) bool {
	*s += RandomSize(element + elementOverhead)
	return *s <= maxRandomSize
}

// TooMany reports whether n elements exceed the limit even if they are empty, so that the request
// can fail without sampling.
func TooMany(n int64) bool { return n > maxRandomSize/elementOverhead }

// Err returns ErrLongReply if the limit was exceeded.
func (s RandomSize) Err() error {
	if s > maxRandomSize {
		return ErrLongReply
	}
	return nil
}

// ErrLongReply is the error for a sample that exceeds the size limit.
var ErrLongReply = errors.New("the reply would be too long: use a smaller count")
