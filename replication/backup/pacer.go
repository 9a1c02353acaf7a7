package backup

import (
	"context"
	"errors"
	"io"
	"runtime"
	"sync"

	"github.com/cairndb/cairn/replication/throttle"
)

// workChunk is the number of bytes of a snapshot that are read, hashed or encrypted at a time. This
// takes about 0.1 ms, which is the longest that it delays a client event loop.
const workChunk = 64 << 10

// pacer spreads a snapshot's work over time to limit its impact on clients.
type pacer struct {
	*throttle.Throttle
	limited func() bool
	// serial serializes the workers while a bandwidth limit is set.
	serial sync.Mutex
}

// paced returns a reader that reads r in small chunks, within the snapshot bandwidth limit. Each
// byte of a file is read twice, for hashing and for uploading, and counts half each time. The
// reader is an io.Seeker if r is.
func (m *Manager) paced(ctx context.Context, r io.Reader) io.Reader {
	p := pacedReader{r, ctx, &m.pacer}
	if seeker, ok := r.(io.Seeker); ok {
		return struct {
			pacedReader
			io.Seeker
		}{p, seeker}
	}
	return p
}

type pacedReader struct {
	r     io.Reader
	ctx   context.Context
	pacer *pacer
}

func (p pacedReader) Read(b []byte) (int, error) {
	n, err := p.pacer.read(p.r, b[:min(len(b), workChunk)])
	if waitErr := p.pacer.Wait(p.ctx, (n+1)/2); waitErr != nil && (err == nil || errors.Is(err, io.EOF)) {
		err = waitErr
	}
	return n, err
}

func (p *pacer) read(r io.Reader, b []byte) (int, error) {
	defer runtime.Gosched() // yield to other goroutines
	if p.limited() {
		p.serial.Lock()
		defer p.serial.Unlock()
	}
	return r.Read(b)
}
