package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// maxPendingMerges limits the merged pieces that are held in memory.
const maxPendingMerges = 3

// merger uploads merged pieces and deletes the small ones, so that the archiver waits for neither.
// A merge may be skipped or abandoned at any step: restores accept overlapping pieces, and a prune
// deletes the redundant ones.
type merger struct {
	m       *Manager
	queue   chan *mergedPiece
	pending atomic.Int32 // merges that are queued, running or waiting for a retry
	denied  atomic.Bool  // the node lacks delete permission
}

// mergedPiece is a piece with its content, and the names of the pieces that it replaces.
type mergedPiece struct {
	repo.Piece
	object   []byte
	replaces []string
	uploaded bool
}

// accepts reports whether add may be called.
func (g *merger) accepts() bool { return !g.denied.Load() && g.pending.Load() < maxPendingMerges }

func (g *merger) add(p *mergedPiece) {
	g.pending.Add(1)
	g.queue <- p
}

// run retries a failed merge only until the next one arrives, so that one bad object does not
// prevent all later merges.
func (g *merger) run() {
	var current *mergedPiece
	var retry <-chan time.Time
	var wait time.Duration
	for {
		select {
		case <-g.m.work.Done():
			return
		case next := <-g.queue:
			if current != nil {
				g.pending.Add(-1)
			}
			current, wait = next, 10*g.m.o.retry
		case <-retry:
		}
		err := g.replace(g.m.work, current)
		if g.m.recordResult(taskMerge, err); err != nil {
			retry, wait = time.After(wait), min(2*wait, mergeAfter)
			continue
		}
		current, retry = nil, nil
		g.pending.Add(-1)
	}
}

func (g *merger) replace(ctx context.Context, p *mergedPiece) error {
	b := g.m.cleanup
	if !p.uploaded {
		if _, err := b.Put(ctx, p.Name(), bytes.NewReader(p.object), p.Size); err != nil {
			return err
		}
		p.uploaded = true
	}
	// The upload may have gone to the mount point of an unmounted file system.
	if _, err := repo.GetIdentity(ctx, b); err != nil {
		return err
	}
	switch found, err := bucket.Exists(ctx, b, p.Name()); {
	case err != nil:
		return err
	case !found:
		p.uploaded = false
		return fmt.Errorf("%s: %s is missing after its upload", b, p.Name())
	}
	err := b.Delete(ctx, p.replaces...)
	if errors.Is(err, bucket.ErrDenied) {
		g.denied.Store(true)
		g.m.log.Info("backup: this node lacks delete permission, so small log pieces remain until `cairn backup prune` runs elsewhere")
		return nil
	}
	return err
}
