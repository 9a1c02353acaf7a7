package arraycmd

import (
	"errors"
	"io"
	"time"
	"unicode/utf8"
)

// ARGREP holds its slot's lock while it matches, and matching takes up to the product of the sizes
// of a pattern and an element. The time is therefore limited. The limit grows with the bytes that
// are searched, so that an ordinary pattern succeeds on an array of any size.

const (
	matchTime           = 5 * time.Second
	matchTimePerByte    = 100 * time.Nanosecond
	matchTimePerElement = time.Microsecond

	// A step is one instruction of a pattern applied to one byte.
	//
	// maxUntimedSteps bounds a regular expression match that cannot be interrupted. Such a match is
	// faster, because it can skip to a literal prefix.
	maxUntimedSteps = 1 << 25
	// stepsPerCheck is the number of steps between two readings of the clock in a longer match.
	stepsPerCheck = 1 << 16
	// maxGlobSteps bounds a glob match, which can never be interrupted.
	maxGlobSteps = 1 << 32
)

var (
	errMatchTime = errors.New("matching exceeded its time limit: use simpler patterns or a smaller range")
	errGlobSize  = errors.New("the glob pattern is too long for an element of this size")
)

// matchTimer measures the time spent matching, excluding the time spent reading the elements.
type matchTimer struct {
	running bool
	left    time.Duration // as of since
	since   time.Time
}

func (t *matchTimer) stop() { t.running = false }

func (t *matchTimer) startElement(size int) {
	if t.running {
		t.left += matchTimePerElement + time.Duration(size)*matchTimePerByte
		t.since = time.Now()
	}
}

func (t *matchTimer) expired() bool {
	if !t.running {
		return false
	}
	elapsed := time.Since(t.since)
	t.left, t.since = t.left-elapsed, t.since.Add(elapsed)
	return t.left < 0
}

// timedReader yields the characters that widen would, and ends early if the timer expires.
type timedReader struct {
	rest        []byte
	size, steps int // instructions of the pattern; steps since the last check
	timer       *matchTimer
}

func (r *timedReader) ReadRune() (c rune, width int, err error) {
	if r.steps += r.size; r.steps >= stepsPerCheck {
		if r.steps = 0; r.timer.expired() {
			r.rest = nil
		}
	}
	if len(r.rest) == 0 {
		return 0, 0, io.EOF
	}
	if c, r.rest = rune(r.rest[0]), r.rest[1:]; c >= utf8.RuneSelf {
		c += privateUse
	}
	return c, 1, nil
}
