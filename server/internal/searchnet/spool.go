package searchnet

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// maxSpoolBytes limits the disk space of one reply.
const maxSpoolBytes = 4 << 30

var (
	errSpoolSize = errors.New("ERR the reply exceeds 4 GiB; use a narrower query")
	errSpoolDisk = errors.New("ERR the reply needs a temporary file, but the disk is nearly full")
)

// Spool holds the body of a large reply in a temporary file. RESP puts the number of elements
// first, so nothing can be sent before a query has ended. The file also lets a query fail with an
// ordinary error at any point, and keeps a slow client from holding the resources of the shards.
//
// Close may be called concurrently with Append.
type Spool struct {
	s *Service

	mu     sync.Mutex
	file   vfs.File // nil until the first Append
	path   string   // set if the file could not be removed while it is open
	size   int64
	closed bool
}

// NewSpool returns an empty Spool. It must be closed.
func (s *Service) NewSpool() *Spool { return &Spool{s: s} }

// Append adds data to the end. The text of an error is the reply to the client.
func (p *Spool) Append(data []byte) error {
	switch {
	case p.size+int64(len(data)) > maxSpoolBytes:
		return errSpoolSize
	case p.s.diskFull():
		return errSpoolDisk
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	err := p.open()
	if err == nil {
		_, err = p.file.WriteAt(data, p.size)
	}
	if err != nil {
		return fmt.Errorf("ERR failed to write the reply to a temporary file: %w", err)
	}
	p.size += int64(len(data))
	return nil
}

func (p *Spool) open() error {
	if p.closed {
		return os.ErrClosed
	}
	if p.file != nil {
		return nil
	}
	fs := p.fs()
	dir := fs.PathJoin(p.s.o.Config.Dir(), spillDir)
	if err := fsutil.Mkdir(fs, dir, 0o700); err != nil {
		return err
	}
	path := fs.PathJoin(dir, "reply-"+rand.Text()+".tmp")
	file, err := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if p.file = file; fs.Remove(path) != nil {
		p.path = path
	}
	return nil
}

func (p *Spool) fs() vfs.FS {
	if p.s.o.FS == nil {
		return vfs.Default
	}
	return p.s.o.FS
}

// Size returns the number of bytes appended. It is 0 for a nil Spool.
func (p *Spool) Size() int64 {
	if p == nil {
		return 0
	}
	return p.size
}

// Reader returns the contents.
func (p *Spool) Reader() io.Reader { return io.NewSectionReader(p.file, 0, p.size) }

// Close deletes the file. It does nothing for a nil Spool.
func (p *Spool) Close() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.file != nil && !p.closed {
		_ = p.file.Close()
		if p.path != "" {
			_ = p.fs().Remove(p.path)
		}
	}
	p.closed = true
}
