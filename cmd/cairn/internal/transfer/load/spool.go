package load

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
)

// spool is a pipe that never blocks the writer: data that does not fit in memory spills to a
// temporary file. A slow target therefore does not fill the source's output buffer, which would
// make Redis disconnect the replica.
type spool struct {
	mu    sync.Mutex
	more  sync.Cond
	mem   []byte // the oldest data
	read  int    // read offset in mem
	file  *os.File
	in    int64 // write offset in file
	out   int64 // read offset in file
	ended error
}

// spoolMemory is the maximum number of bytes that a spool holds in memory.
const spoolMemory = 8 << 20

// errSpool reports that the temporary file cannot be written. Retrying would not help.
var errSpool = errors.New("failed to buffer the source's data in a temporary file (TMPDIR sets the directory)")

func newSpool() *spool {
	s := &spool{}
	s.more.L = &s.mu
	return s
}

func (s *spool) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.more.Signal()
	if s.ended != nil {
		return 0, s.ended
	}
	if s.in == s.out && len(s.mem)-s.read+len(p) <= spoolMemory {
		if s.read > 0 && len(s.mem)+len(p) > cap(s.mem) {
			s.mem = s.mem[:copy(s.mem, s.mem[s.read:])]
			s.read = 0
		}
		s.mem = append(s.mem, p...)
		return len(p), nil
	}
	if s.file == nil {
		f, err := os.CreateTemp("", "cairn-load-*")
		if err != nil {
			return 0, fmt.Errorf("%w: %w", errSpool, err)
		}
		_ = os.Remove(f.Name()) // the space is freed when the process exits
		s.file = f
	}
	n, err := s.file.WriteAt(p, s.in)
	s.in += int64(n)
	if err != nil {
		err = fmt.Errorf("%w: %w", errSpool, err)
	}
	return n, err
}

// Read blocks until data is available or the spool has ended.
func (s *spool) Read(p []byte) (n int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch {
		case s.read < len(s.mem):
			n = copy(p, s.mem[s.read:])
			if s.read += n; s.read == len(s.mem) {
				s.mem, s.read = s.mem[:0], 0
			}
			return n, nil
		case s.out < s.in:
			n, err = s.file.ReadAt(p[:min(int64(len(p)), s.in-s.out)], s.out)
			if s.out += int64(n); s.out == s.in { // fully read, so free the disk space
				s.in, s.out = 0, 0
				if truncErr := s.file.Truncate(0); err == nil {
					err = truncErr
				}
			}
			if err == io.EOF && n > 0 {
				err = nil
			}
			return n, err
		case s.ended != nil:
			return 0, s.ended
		}
		s.more.Wait()
	}
}

// hasEnded reports whether end has been called.
func (s *spool) hasEnded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ended != nil
}

// end discards the contents, and makes reads and writes return err.
func (s *spool) end(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended == nil {
		s.ended = err
	}
	s.mem, s.read, s.in, s.out = nil, 0, 0, 0
	if s.file != nil {
		_ = s.file.Close()
		s.file = nil
	}
	s.more.Broadcast()
}
