package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
)

// rewind truncates the log where it diverges from the primary's. If that is not possible, it
// arranges for the next connection to request a slot repair or a full sync.
func (c *linkConn) rewind(ctx context.Context, to engine.Offset) error {
	if to == 0 && hasData(c.store) { // only a full sync keeps the data until it has a replacement
		c.l.full = true
		return errRetry
	}
	c.store.PlanTruncation(to)
	err := c.l.replace(ctx, func(dir string, o engine.Options) error {
		err := engine.Rewind(dir, to, o)
		if err == nil && to == 0 {
			c.l.m.filling.Store(true) // set before the store is used again
		}
		return err
	})
	switch {
	case err == nil:
		c.l.resetFreshness()
		c.l.m.notice("replication: truncated the log where it diverges from the primary's", "offset", to)
		c.l.m.rewinds.Add(1)
		return errRetry
	case errors.Is(err, engine.ErrAhead) && to > 0:
		c.l.ahead = true
		return errRetry
	case errors.Is(err, engine.ErrAhead), errors.Is(err, wal.ErrDropped), errors.Is(err, wal.ErrNotBoundary),
		errors.Is(err, wal.ErrCorrupt), errors.Is(err, engine.ErrCorrupt):
		c.l.m.notice("replication: failed to truncate the diverged log; requesting a full sync", "offset", to, "err", err)
		c.l.full = true
		return errRetry
	}
	return err
}

// replace swaps the store for one with the primary's history. Chained replicas can reconnect as soon
// as that store is open, and would take the change for data loss unless accepted is already set.
func (l *link) replace(ctx context.Context, swap func(dir string, o engine.Options) error) error {
	return l.m.replace(ctx, func(dir string, o engine.Options) error {
		err := swap(dir, o)
		if err == nil {
			l.accepted.Store(true)
		}
		return err
	})
}

// fetchAll performs a full sync.
func (c *linkConn) fetchAll(ctx context.Context) error {
	m, began := c.l.m, time.Now()
	f := c.beginSync(ctx)
	p := f.progress
	err := f.run()
	m.fetched.Add(uint64(p.done.Load()))
	m.reused.Add(uint64(p.reused.Load()))
	if err != nil {
		return err
	}
	m.notice("replication: full sync is complete", "bytes", p.done.Load(), "reused", p.reused.Load(), "took", time.Since(began))
	return nil
}

func (c *linkConn) newFetch(ctx context.Context, p *progress) *fetch {
	m := c.l.m
	store, log := engine.Incoming(m.o.Dir, m.o.FS)
	return &fetch{
		fs: m.o.FS, dir: store, logDir: log, in: c.in, w: c.w, progress: p, buf: make([]byte, chunkSize), ctx: ctx,
		logOptions: wal.Options{FS: m.o.FS, SegmentSize: m.o.LogSegmentBytes, Policy: wal.No, Logger: m.o.Logger},
	}
}

// beginSync prepares a full sync or a slot repair.
func (c *linkConn) beginSync(ctx context.Context) *fetch {
	m := c.l.m
	p := &progress{}
	c.l.showSync(p)
	f := c.newFetch(ctx, p)
	f.checkSpace = func(need uint64) error { return m.checkSpace("a full sync", need) }
	lastLogged := time.Now()
	f.onNext = func() {
		c.touch()
		if now := time.Now(); now.Sub(lastLogged) > progressPeriod {
			lastLogged = now
			m.notice("replication: sync in progress", "done", p.done.Load()+p.reused.Load(), "total", p.total.Load())
		}
	}
	return f
}

const progressPeriod = 5 * time.Second

// showSync reports a sync in the link's status, or its end if p is nil.
func (l *link) showSync(p *progress) {
	l.state.Store(int32(linkSync))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sync = p
}

// install completes a full sync.
func (c *linkConn) install(ctx context.Context) error {
	return cmp.Or(c.l.verifyAndInstall(ctx), errRetry)
}

func (l *link) verifyAndInstall(ctx context.Context) error {
	if err := l.m.verifyIncoming(); err != nil {
		return err
	}
	if err := l.install(ctx); err != nil {
		return err
	}
	l.resetFreshness()
	return nil
}

func (m *Manager) verifyIncoming() error {
	if err := engine.VerifyIncoming(m.o.Dir, m.o.FS); err != nil {
		return fmt.Errorf("replication: failed to open the fetched store; keeping the current data: %w", err)
	}
	return nil
}

// install replaces the store with the fetched one.
func (l *link) install(ctx context.Context) error {
	err := l.replace(ctx, func(dir string, o engine.Options) error {
		if l.m.o.BeforeInstall != nil {
			l.m.o.BeforeInstall()
		}
		return engine.Install(dir, o)
	})
	if err != nil {
		return err
	}
	l.full, l.diverged = false, 0
	l.saveSource()
	l.markConverged()
	l.m.filling.Store(false)
	l.m.discardResync()
	return nil
}

// resetFreshness discards the staleness estimate after the data has been replaced, because the new
// data may be older than the old.
func (l *link) resetFreshness() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fresh = freshness{}
}
