package console

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
)

// An import reads its file several times, and Parquet needs random access, so an upload is streamed
// to a temporary file. That file has no name on disk; closing it frees its space.

const (
	maxUploaded       = 4 << 30 // bytes of all sessions' files
	uploadIdleTimeout = 30 * time.Minute
	maxFileName       = 255 // bytes
)

var errNoUpload = httpError{http.StatusGone, "the console no longer has this file: choose it again"}

type upload struct {
	id, name string
	size     int64
	digest   [sha256.Size]byte // of the content
	file     *os.File          // only ReadAt and WriteAt are used, so its offset stays 0
	idle     *time.Timer
	refs     int // the session, and each request or job that uses the file
}

// uploads holds the latest file of each session.
type uploads struct {
	mu        sync.Mutex
	bySession map[*session]*upload
	size      int64 // of all open files
}

// add replaces a session's file with an empty one, for which it reserves size bytes.
func (all *uploads) add(s *session, name string, size int64) (id string, err error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.remove(s)
	if size > maxUploaded-all.size {
		return "", httpError{http.StatusRequestEntityTooLarge, "the console holds up to " + human.Bytes(maxUploaded) + " of uploads: use cairn load for this file"}
	}
	u := &upload{id: rand.Text(), name: name, size: size, refs: 1}
	if u.file, err = dataset.TempFile(); err != nil {
		return "", err
	}
	u.idle = time.AfterFunc(uploadIdleTimeout, func() { all.discard(s, u.id) })
	all.bySession[s] = u
	all.size += size
	return u.id, nil
}

// use calls fn with a session's file, which stays open until fn returns.
func (all *uploads) use(s *session, id string, fn func(*upload) error) error {
	all.mu.Lock()
	u := all.bySession[s]
	if u == nil || u.id != id {
		all.mu.Unlock()
		return errNoUpload
	}
	u.refs++
	u.idle.Stop()
	all.mu.Unlock()
	defer func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		if all.release(u); all.bySession[s] == u {
			u.idle.Reset(uploadIdleTimeout)
		}
	}()
	return fn(u)
}

// discard removes a session's file if it has the given ID, or if id is empty.
func (all *uploads) discard(s *session, id string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if u := all.bySession[s]; u != nil && (id == "" || id == u.id) {
		all.remove(s)
	}
}

func (all *uploads) close() {
	all.mu.Lock()
	defer all.mu.Unlock()
	for s := range all.bySession {
		all.remove(s)
	}
}

// remove drops a session's reference to its file. all.mu must be held.
func (all *uploads) remove(s *session) {
	if u := all.bySession[s]; u != nil {
		delete(all.bySession, s)
		u.idle.Stop()
		all.release(u)
	}
}

// release closes a file with its last reference. all.mu must be held.
func (all *uploads) release(u *upload) {
	if u.refs--; u.refs == 0 {
		_ = u.file.Close()
		all.size -= u.size
	}
}

// receiveUpload stores the request's body as the session's file, and returns its ID.
func (c *Console) receiveUpload(s *session, r *http.Request) (any, error) {
	if r.ContentLength < 0 {
		return nil, httpError{http.StatusLengthRequired, "an upload needs a Content-Length"}
	}
	id, err := c.uploads.add(s, human.Shorten(r.URL.Query().Get("name"), maxFileName), r.ContentLength)
	if err != nil {
		return nil, err
	}
	err = c.uploads.use(s, id, func(u *upload) error {
		hash := sha256.New()
		_, err := io.CopyN(io.MultiWriter(io.NewOffsetWriter(u.file, 0), hash), r.Body, u.size)
		hash.Sum(u.digest[:0])
		return err
	})
	if err != nil {
		c.uploads.discard(s, id)
		return nil, fmt.Errorf("failed to store the upload: %w", err)
	}
	return map[string]string{"id": id}, nil
}

// discardUpload frees a file that the page no longer needs.
func (c *Console) discardUpload(s *session, r *http.Request) (any, error) {
	var which struct{ ID string }
	if err := read(r, &which); err != nil {
		return nil, err
	}
	c.uploads.discard(s, which.ID)
	return struct{}{}, nil
}
