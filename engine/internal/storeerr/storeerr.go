// Package storeerr holds the errors that the engine's components share. Package engine re-exports
// and documents the sentinels.
package storeerr

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

var (
	// ErrCorrupt indicates that stored bytes fail their checksum or cannot be decoded.
	ErrCorrupt = errors.New("engine: corrupt")
	// ErrClosed indicates that the store is closed.
	ErrClosed = errors.New("engine: closed")
)

// Wrap translates an error from Pebble into one that callers of the engine can test for. It returns
// nil if err is nil.
func Wrap(err error) error {
	if err == nil {
		return nil
	}
	return wrap(err)
}

// wrap is separate so that Wrap is inlined.
func wrap(err error) error {
	switch {
	case errors.Is(err, ErrCorrupt):
		return err
	case pebble.IsCorruptionError(err):
		if info := pebble.ExtractDataCorruptionInfo(err); info != nil {
			err = &fileError{cause: err, info: info}
		}
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	case errors.Is(err, pebble.ErrClosed):
		return ErrClosed
	}
	return fmt.Errorf("engine: %w", err)
}

// fileError replaces the message of a corruption error from Pebble, which has several lines and
// ends with a placeholder.
type fileError struct {
	cause error
	info  *pebble.DataCorruptionInfo
}

func (e *fileError) Error() string {
	details, _, _ := strings.Cut(e.info.Details.Error(), "\n")
	return "file " + filepath.Base(e.info.Path) + ": " + details
}

func (e *fileError) Unwrap() error { return e.cause }

// Failure holds the error with which a store has permanently failed. The log, Pebble and the commit
// path share one, so that a failure of any of them stops the writes of all.
type Failure struct {
	err    atomic.Pointer[error]
	done   chan struct{}
	report func(error)
}

// NewFailure returns a Failure that is not set. report is called once, with the first error.
func NewFailure(report func(error)) *Failure {
	return &Failure{done: make(chan struct{}), report: report}
}

// Set records err, unless an earlier error was recorded.
func (f *Failure) Set(err error) {
	if f.err.CompareAndSwap(nil, &err) {
		close(f.done)
		f.report(err)
	}
}

// Err returns the first error that was set, or nil.
func (f *Failure) Err() error {
	if p := f.err.Load(); p != nil {
		return *p
	}
	return nil
}

// Done returns a channel that is closed once Err returns an error.
func (f *Failure) Done() <-chan struct{} { return f.done }

// CorruptRecord returns the error for a meta record that cannot be decoded.
func CorruptRecord(slot uint16, err error) error {
	return fmt.Errorf("%w: a record in slot %d: %w", ErrCorrupt, slot, err)
}
