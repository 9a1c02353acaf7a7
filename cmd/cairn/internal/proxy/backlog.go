package proxy

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"time"
)

// firstChunk suffices to notice a disconnection. Later chunks are only for stalled sessions.
const firstChunk, laterChunk = 512, 32 << 10

// backlog is a queue of input that a session has not parsed yet. It overflows into a file, because
// clients that read no reply before they have sent everything cannot wait for memory.
type backlog struct {
	chunks [][]byte // nil represents the next laterChunk bytes of file
	offset int      // in chunks[0]
	memory account
	disk   *spillSpace
	file   atomic.Pointer[spillFile]
}

// space returns a buffer for more input, or nil if the backlog has about limit bytes or cannot
// grow.
func (q *backlog) space(limit int) []byte {
	n, b := len(q.chunks), q.memory.budget
	if n == 0 {
		return q.addChunk(firstChunk)
	}
	last, buffered := q.chunks[n-1], b.backlogs.Load()
	switch {
	case len(last) < cap(last):
		return last[len(last):cap(last)]
	case n*laterChunk > limit:
		return nil
	case n == 1: // this chunk may be partly read, so it cannot spill
	case (buffered > b.limit/8 || b.used.Load() > b.limit/4*3) && q.spill(last):
		q.chunks = append(q.chunks[:n-1], nil, last[:0])
		return last
	case buffered > b.limit-b.used.Load(): // all backlogs together never take more than they leave
		return nil
	}
	return q.addChunk(laterChunk)
}

func (q *backlog) addChunk(size int) []byte {
	if !q.charge(size) {
		return nil
	}
	chunk := make([]byte, size)
	q.chunks = append(q.chunks, chunk[:0])
	return chunk
}

// filled adds the first n bytes of the result of space.
func (q *backlog) filled(n int) {
	last := &q.chunks[len(q.chunks)-1]
	*last = (*last)[:len(*last)+n]
}

// read returns 0 if the backlog is empty.
func (q *backlog) read(b []byte) (n int, err error) {
	for n == 0 && len(q.chunks) > 0 {
		chunk, size := q.chunks[0], laterChunk
		if chunk != nil {
			n, size = copy(b, chunk[q.offset:]), len(chunk)
		} else if n, err = q.unspill(b[:min(len(b), size-q.offset)]); err != nil {
			return 0, fmt.Errorf("failed to read a pipeline from its temporary file: %w", err)
		}
		if q.offset += n; q.offset == size {
			q.chunks[0], q.chunks, q.offset = nil, q.chunks[1:], 0
			q.charge(-cap(chunk))
		}
	}
	return n, nil
}

func (q *backlog) charge(n int) bool {
	ok := q.memory.add(n)
	if ok {
		q.memory.budget.backlogs.Add(int64(n))
	}
	return ok
}

func (q *backlog) close() {
	q.chunks = nil
	q.charge(-int(q.memory.size))
	q.closeFile()
}

// isScarce reports whether the backlog's session holds memory or disk space that others may need.
// Any goroutine may call it.
func (q *backlog) isScarce() bool {
	b := q.memory.budget
	return q.memory.total.Load() > 2*smallAccount && b.used.Load() > b.limit/4 ||
		q.file.Load() != nil && q.disk.used.Load() > q.disk.limit/2
}

// spillSpace limits the files of all backlogs.
type spillSpace struct {
	limit   int64
	logger  *slog.Logger
	used    atomic.Int64
	retryAt atomic.Int64 // a clock value, set after a failure
}

const spillRetryInterval = 10 * time.Second

// spillFile has no name, and is encrypted with a key that exists only in memory, so that no value
// or password outlives the process.
type spillFile struct {
	*os.File
	encrypt, decrypt cipher.Stream
	written, read    int64
	failed           bool // encrypt is ahead of written
}

func newSpillFile() (*spillFile, error) {
	var key, iv [aes.BlockSize]byte
	_, _ = rand.Read(key[:])
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	f, err := os.CreateTemp("", "cairn-proxy-")
	if err != nil {
		return nil, err
	}
	os.Remove(f.Name())
	return &spillFile{File: f, encrypt: cipher.NewCTR(block, iv[:]), decrypt: cipher.NewCTR(block, iv[:])}, nil
}

// spill reports whether it has appended a full chunk to the file.
func (q *backlog) spill(chunk []byte) bool {
	d, f := q.disk, q.file.Load()
	if int64(clock()) < d.retryAt.Load() || f != nil && f.failed {
		return false
	}
	if d.used.Add(laterChunk) <= d.limit {
		err := q.writeFile(chunk)
		if err == nil {
			return true
		}
		d.retryAt.Store(int64(clock() + spillRetryInterval))
		d.logger.Warn("failed to store a long pipeline; set TMPDIR to a writable directory with free space", "err", err)
	}
	d.used.Add(-laterChunk)
	return false
}

func (q *backlog) writeFile(chunk []byte) (err error) {
	f := q.file.Load()
	if f == nil {
		if f, err = newSpillFile(); err != nil {
			return err
		}
		q.file.Store(f)
	}
	encrypted := make([]byte, len(chunk))
	f.encrypt.XORKeyStream(encrypted, chunk)
	if _, err = f.Write(encrypted); err == nil {
		f.written += laterChunk
	} else if f.failed = true; f.written == 0 {
		q.closeFile()
	}
	return err
}

func (q *backlog) unspill(b []byte) (int, error) {
	f := q.file.Load()
	n, err := f.ReadAt(b, f.read)
	f.decrypt.XORKeyStream(b[:n], b[:n])
	if f.read += int64(n); f.read == f.written {
		q.closeFile()
	}
	return n, err
}

func (q *backlog) closeFile() {
	if f := q.file.Swap(nil); f != nil {
		f.Close()
		q.disk.used.Add(-f.written)
	}
}
