package load

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
)

// spool is a pipe that never holds up the writer: bytes that have no room in memory go to a
// temporary file. So a source need not keep the data that the target has no time for: Redis drops a
// replica for that.
type spool struct {
	mu    sync.Mutex
	more  sync.Cond
	mem   []byte // the older part
	read  int    // of mem
	file  *os.File
	in    int64 // where the file is written
	out   int64 // where it is read
	ended error
}

// spoolMemory is how many bytes a spool holds in memory.
const spoolMemory = 8 << 20

// errSpool: the temporary file can't be written, which another try would not change.
var errSpool = errors.New("what the target has no time for can't be kept in a temporary file (TMPDIR names the folder)")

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
		_ = os.Remove(f.Name()) // it is gone with the process
		s.file = f
	}
	n, err := s.file.WriteAt(p, s.in)
	s.in += int64(n)
	if err != nil {
		err = fmt.Errorf("%w: %w", errSpool, err)
	}
	return n, err
}

// Read waits until there is something.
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
			if s.out += int64(n); s.out == s.in { // the disk's room is free again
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

// over reports whether end has been called.
func (s *spool) over() bool {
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
