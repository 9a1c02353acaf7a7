package tables

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/blocksum"
	"github.com/cairndb/cairn/engine/internal/diskio"
)

// Cause classifies the errors after which a read falls back to Pebble.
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
	errChecksum = blocksum.ErrMismatch
	errFormat   = errors.New("unexpected format")
	errNoValue  = fmt.Errorf("%w: a separated value is not in its blob file", errFormat)
	// errUsePebble means that a read falls back to Pebble by design. It is not reported.
	errUsePebble = errors.New("the read needs Pebble")
)

// panicError converts a panic in one of Pebble's decoders to an error. The decoders panic to reject
// a malformed block.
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

// reportRead is like report, for an error in a lookup or a scan. The reader's view may still list a
// file that a compaction has deleted, so a missing file is not an error here. If a file is missing
// for another reason, Pebble reports it.
func (s *Set) reportRead(f *file, err error) {
	if !errors.Is(err, errUsePebble) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrClosed) {
		s.report(f.Name, err)
	}
}
