package diskwatch

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/cairndb/cairn/engine/fsutil"
)

const probeBytes = 4096

// ErrStopped is the result of Probe after StopProbing.
var ErrStopped = errors.New("diskwatch: probing has stopped")

// prober runs one probe at a time, so that a hung disk blocks only one thread.
type prober struct {
	mu      sync.Mutex
	running *probe
	stopped bool
}

type probe struct {
	done chan struct{}
	err  error
}

// Probe creates, syncs and removes a small file, or waits for the probe that is already running. If
// ctx is done first, the probe continues in the background, and counts toward Stall.
func (fs *FS) Probe(ctx context.Context, path string) error {
	p := fs.startProbe(path)
	if p == nil {
		return ErrStopped
	}
	select {
	case <-p.done:
		return p.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (fs *FS) startProbe(path string) *probe {
	fs.probe.mu.Lock()
	defer fs.probe.mu.Unlock()
	if fs.probe.stopped {
		return nil
	}
	if fs.probe.running == nil {
		fs.probe.running = &probe{done: make(chan struct{})}
		go fs.runProbe(fs.probe.running, path)
	}
	return fs.probe.running
}

func (fs *FS) runProbe(p *probe, path string) {
	p.err = cmp.Or(fsutil.WriteFile(fs, path, make([]byte, probeBytes)), fs.Remove(path))
	fs.probe.mu.Lock()
	defer fs.probe.mu.Unlock()
	fs.probe.running = nil
	close(p.done)
}

// StopProbing rejects further probes, and waits for the running one.
func (fs *FS) StopProbing() {
	fs.probe.mu.Lock()
	p := fs.probe.running
	fs.probe.stopped = true
	fs.probe.mu.Unlock()
	if p != nil {
		<-p.done
	}
}
