package searchnet

import (
	"context"
	"fmt"
	"sync"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/index"
)

// attachment holds the indexes of one store. Its users acquire and release it, and Detach cancels
// and waits for them, so they need not call node.Node.PinStore.
type attachment struct {
	store   *engine.Store
	indexes *index.Manager // nil if err is set
	shard   *search.Shard
	err     error

	ctx    context.Context
	cancel context.CancelFunc
	users  sync.WaitGroup

	mu       sync.Mutex
	detached bool
	streams  map[*shardStream]struct{} // they hold segments between uses
	admitted chan struct{}             // closed when the backlog is short again; nil if nothing waits
}

// Attach opens the indexes of a store, before the store serves traffic. If that fails, search
// commands report the error, and the node serves everything else.
func (s *Service) Attach(store *engine.Store) {
	a := &attachment{store: store, streams: map[*shardStream]struct{}{}}
	a.ctx, a.cancel = context.WithCancel(s.ctx)
	indexes, err := index.Open(store, index.Options{
		Memory: s.o.Memory, Cluster: s.o.Cluster != nil, Logger: s.log, OnDrop: s.endDroppedCursorsLater,
		MaxBacklog: s.o.Config.Search().MaxBacklog, DocumentMemory: s.o.DocumentMemory,
	})
	if err != nil {
		s.log.Error("failed to open the search indexes; search commands will fail", "err", err)
		a.err = fmt.Errorf("ERR failed to open the search indexes: %w", err)
	} else {
		a.indexes, a.shard = indexes, search.NewShard(store, indexes, s.limits)
	}
	s.current.Store(a)
}

// Detach cancels the queries on the current store and closes its indexes. It must be called before
// the store closes.
func (s *Service) Detach() {
	a := s.current.Swap(nil)
	if a == nil {
		return
	}
	a.mu.Lock()
	a.detached = true
	streams := a.streams
	a.streams = nil
	a.mu.Unlock()
	a.cancel()
	a.users.Wait()
	for stream := range streams {
		stream.closeSource()
	}
	if a.indexes == nil {
		return
	}
	if err := a.indexes.Close(); err != nil {
		s.log.Warn("failed to close the search indexes; they will catch up from the log", "err", err)
	}
}

// acquire returns the current attachment. The caller must release it.
func (s *Service) acquire() (*attachment, error) {
	a := s.current.Load()
	switch {
	case a == nil || a.err == nil && !a.retain():
		return nil, errLoading
	case a.err != nil:
		return nil, a.err
	}
	return a, nil
}

func (a *attachment) retain() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.detached {
		a.users.Add(1)
	}
	return !a.detached
}

func (a *attachment) release() { a.users.Done() }

// run calls fn with a context that Detach also cancels. The caller must have acquired a.
func (a *attachment) run(ctx context.Context, fn func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(a.ctx, cancel)()
	err := fn(ctx)
	if err != nil && a.ctx.Err() != nil {
		return errLoading
	}
	return err
}

// withStore calls fn on the current attachment.
func (s *Service) withStore(ctx context.Context, fn func(context.Context, *attachment) error) error {
	a, err := s.acquire()
	if err != nil {
		return err
	}
	defer a.release()
	return a.run(ctx, func(ctx context.Context) error { return fn(ctx, a) })
}

// CatchUp waits until the indexes have reached the current end of the log.
func (s *Service) CatchUp(ctx context.Context) error {
	return s.withStore(ctx, func(ctx context.Context, a *attachment) error { return a.indexes.CatchUp(ctx) })
}

// Purge erases deleted documents and dropped indexes from the index files; see index.Manager.Purge.
func (s *Service) Purge(ctx context.Context) error {
	return s.withStore(ctx, func(ctx context.Context, a *attachment) error { return a.indexes.Purge(ctx) })
}

// Admit returns a channel to wait on if a write to a key must wait for the indexing backlog, and
// nil otherwise. Without an index it costs two atomic loads. The store must be pinned.
func (s *Service) Admit(db int, key []byte) <-chan struct{} {
	a := s.current.Load()
	if a == nil || a.indexes == nil || a.indexes.TryAdmit(db, key) {
		return nil
	}
	s.delayedWrites.Add(1)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.admitted == nil && !a.detached {
		a.admitted = make(chan struct{})
		a.users.Go(a.awaitBacklog)
	}
	return a.admitted
}

func (a *attachment) awaitBacklog() {
	_ = a.indexes.Admit(a.ctx) // the writes check again
	a.mu.Lock()
	defer a.mu.Unlock()
	close(a.admitted)
	a.admitted = nil
}

// lockForWrite calls lock, which locks t, once the node admits a write to the named keys. The write
// must not need much disk space.
func (s *Service) lockForWrite(ctx context.Context, store *engine.Store, t *engine.Txn, names [][]byte, lock func()) error {
	for {
		if err := store.AdmitDelete(ctx); err != nil {
			return err
		}
		if err := s.o.Host.CheckReplicas(); err != nil {
			return err
		}
		lock()
		wait := s.o.Host.WriteDelay(names) // after locking: failover pauses writes, then locks
		if wait == nil {
			return nil
		}
		t.Discard()
		select {
		case <-wait:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
