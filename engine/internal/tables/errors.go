package tables

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/diskio"
)

// Cause classifies the errors after which a read is left to Pebble.
type Cause uint8

const (
	// Unreadable means that a file could not be opened or read.
	Unreadable Cause = iota
	// Corrupt means that a block or a footer does not match its checksum.
	Corrupt
	// Undecodable means that intact data is not in the format that this package expects.
	Undecodable
	// Busy means that all file descriptors were in use by other reads.
	Busy
	causes
)

var (
	errChecksum = errors.New("checksum mismatch")
	errFormat   = errors.New("unexpected format")
	errNoValue  = fmt.Errorf("%w: a separated value is not in its blob file", errFormat)
	// errDeclined means that a read is left to Pebble by design. It is not reported.
	errDeclined = errors.New("the read needs Pebble")
)

// panicError converts a panic of Pebble's decoders, which is their way to reject a block.
func panicError(p any) error { return fmt.Errorf("%w: %v", errFormat, p) }

func causeOf(err error) Cause {
	switch {
	case errors.Is(err, errChecksum) || pebble.IsCorruptionError(err):
		return Corrupt
	case errors.Is(err, errFormat):
		return Undecodable
	case errors.Is(err, diskio.ErrBusy):
		return Busy
	}
	return Unreadable
}

// report counts an error in a file, and passes it to Options.OnError.
func (s *Set) report(name string, err error) {
	cause := causeOf(err)
	if s.errors[cause].Add(1); s.o.OnError != nil {
		s.o.OnError(name, cause, err)
	}
}

// reportRead is report for a lookup or a scan. Its view may still have a file that a compaction has
// deleted, which is not an error. Pebble reports a file that is missing for another reason.
func (s *Set) reportRead(f *file, err error) {
	if !errors.Is(err, errDeclined) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrClosed) {
		s.report(f.Name, err)
	}
}
