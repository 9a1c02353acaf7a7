// Package shared holds the state that all components of package cluster have in common: the node
// table with its lock, file and published view (Table), and the lifetime of their goroutines
// (Tasks).
//
// By convention, a function that takes a *topology.Table is called with the table's lock held.
// Commands may acquire that lock while they hold the node's store, so code that holds it must not
// wait for the store.
package shared

import (
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/nodesconf"
	"github.com/cairndb/cairn/cluster/internal/topology"
)

// Table guards a topology.Table, saves it to nodes.conf, and publishes its views.
type Table struct {
	Clock
	store *nodesconf.Store
	views *topology.Publisher
	hooks Hooks
	log   *slog.Logger

	mu      sync.Mutex
	table   *topology.Table
	history topology.SlotHistory
	unsaved bool // the table has changed since it was last staged
}

// Hooks are called, under the lock, whenever a new view is built from the table. They may be nil.
type Hooks struct {
	// BeforePublish is called while last is still the current view. last is nil the first time.
	BeforePublish func(t *topology.Table, last *topology.View)
	AfterPublish  func(t *topology.Table)
}

// NewTable takes ownership of t and store. There is no view until Start.
func NewTable(t *topology.Table, store *nodesconf.Store, clock Clock, log *slog.Logger) *Table {
	if kept := store.Damaged(); kept != "" {
		log.Error("cluster: nodes.conf was corrupt or edited, and was restored from the copy in it", "kept", kept)
	}
	return &Table{Clock: clock, store: store, views: topology.NewPublisher(), log: log, table: t}
}

// Start installs the hooks, saves the table and publishes the first view.
func (s *Table) Start(hooks Hooks) error {
	t := s.Lock()
	defer s.Unlock()
	s.hooks = hooks
	now := s.Now()
	t.Recompute(now)
	t.UpdateHealth(now)
	return s.Publish()
}

// Close saves deferred changes and releases nodes.conf.
func (s *Table) Close() error {
	s.SaveDeferred()
	return s.store.Close()
}

// Lock acquires the lock and returns the table, which must not be used after Unlock.
func (s *Table) Lock() *topology.Table {
	s.mu.Lock()
	return s.table
}

// Unlock releases the lock.
func (s *Table) Unlock() { s.mu.Unlock() }

// Locked calls fn under the lock and returns its result.
func Locked[T any](s *Table, fn func(*topology.Table) T) T {
	t := s.Lock()
	defer s.Unlock()
	return fn(t)
}

// Grants returns the Raft group's table, or nil if there is no active group.
func (s *Table) Grants() *epoch.Table { return Locked(s, (*topology.Table).Grants) }

// View returns the current view. It does not need the lock.
func (s *Table) View() *topology.View { return s.views.Load() }

// Views returns the publisher of the views, with which slots are suspended.
func (s *Table) Views() *topology.Publisher { return s.views }

// History returns the recent history of the slots. The caller must hold the lock.
func (s *Table) History() *topology.SlotHistory { return &s.history }

// Change applies fn under the lock, and returns when the result has been published and saved.
func (s *Table) Change(fn func(t *topology.Table, now int64) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.apply(fn); err != nil {
		return err
	}
	return wrapSaveErr(s.Publish())
}

// ChangeDeferred is like Change, but leaves saving to SaveDeferred.
func (s *Table) ChangeDeferred(fn func(t *topology.Table, now int64) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.apply(fn); err != nil {
		return err
	}
	s.PublishDeferred()
	return nil
}

func (s *Table) apply(fn func(t *topology.Table, now int64) error) error {
	now := s.Now()
	if err := fn(s.table, now); err != nil {
		return err
	}
	s.table.Recompute(now)
	s.table.UpdateHealth(now)
	return nil
}

// Save writes nodes.conf, even if nothing has changed.
func (s *Table) Save() error {
	return s.Change(func(*topology.Table, int64) error {
		s.store.ForceWrite()
		return nil
	})
}

// Publish saves the table and publishes a new view. The caller must hold the lock. If saving fails,
// Publish logs and returns the error, and SaveDeferred tries again later.
//
// Without a Raft group, an epoch or claim must be durable before any other node sees it. With one,
// this node is not the authority for either, so Publish releases the lock during disk I/O to keep a
// slow disk from blocking routing and gossip. The table may then have changed by the time Publish
// returns.
func (s *Table) Publish() error {
	seq := s.store.Stage(s.table.Conf())
	var err error
	if s.table.Formed() {
		s.PublishDeferred()
		err = s.flushUnlocked(seq)
	} else {
		err = s.store.Flush(seq)
		s.PublishDeferred()
		s.unsaved = false
	}
	s.checkSaved(err)
	return err
}

// PublishDeferred is like Publish, but leaves saving to SaveDeferred. It is used for state learned
// from other nodes.
func (s *Table) PublishDeferred() {
	s.recordChange()
	if s.hooks.BeforePublish != nil {
		s.hooks.BeforePublish(s.table, s.View())
	}
	s.views.Store(s.table.View())
	if s.hooks.AfterPublish != nil {
		s.hooks.AfterPublish(s.table)
	}
}

func (s *Table) recordChange() {
	s.unsaved = true
	s.history.Update(s.table, time.Now().UnixMilli())
}

// SaveDeferred saves the changes that are not on disk yet. It does not hold the lock during disk
// I/O.
func (s *Table) SaveDeferred() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unsaved {
		s.checkSaved(s.flushUnlocked(s.store.Stage(s.table.Conf())))
	}
}

// flushUnlocked releases the lock while it writes the table that has just been staged.
func (s *Table) flushUnlocked(seq uint64) error {
	s.unsaved = false
	s.mu.Unlock()
	defer s.mu.Lock()
	return s.store.Flush(seq)
}

func (s *Table) checkSaved(err error) {
	if err != nil {
		s.unsaved = true
		s.log.Error("cluster: failed to save nodes.conf", "err", err)
	}
}

// Mark applies a SETSLOT mark to the table and appends its line to nodes.conf. fn must not change
// any claims. If the disk is busy, saved is false, and the caller must call SaveMarks.
func (s *Table) Mark(line string, fn func(t *topology.Table) error) (saved bool, err error) {
	if err := s.applyMark(line, fn); err != nil {
		return true, err
	}
	saved, err = s.store.TryFlushMarks()
	return saved, wrapSaveErr(err)
}

func (s *Table) applyMark(line string, fn func(t *topology.Table) error) error {
	t := s.Lock()
	defer s.Unlock()
	if err := fn(t); err != nil {
		return err
	}
	s.store.AddMark(t.StampMark(line))
	s.recordChange()
	s.views.Store(t.WithMarks(s.View()))
	return nil
}

// Learn applies a newer table from the Raft group and publishes the result. The caller must hold
// the lock.
//
// If the table has made SETSLOT marks obsolete, unmarked is set, and the caller should call
// SaveMarks soon. If the change were saved only with the next nodes.conf, a killed node could
// restart with an IMPORTING mark for a slot that has moved on, or a MIGRATING mark for one that has
// moved back.
func (s *Table) Learn(grants *epoch.Table) (unmarked bool) {
	slots := s.table.Learn(grants, s.Now())
	for _, slot := range slots {
		s.store.AddMark(topology.StableLine(slot))
	}
	s.PublishDeferred()
	return len(slots) > 0
}

// SaveMarks appends all queued marks to nodes.conf.
func (s *Table) SaveMarks() error { return wrapSaveErr(s.store.FlushMarks()) }

// SyncMarks returns when all queued marks are durable.
func (s *Table) SyncMarks() error { return wrapSaveErr(s.store.SyncMarks()) }

// AdoptMarks replaces a replica's marks and queues the changes. The caller must hold the lock.
func (s *Table) AdoptMarks(m *topology.MarkSet) error {
	lines, err := s.table.AdoptMarks(m)
	for _, line := range lines {
		s.store.AddMark(line)
		s.unsaved = true
	}
	s.views.Store(s.table.WithMarks(s.View()))
	return err
}

func wrapSaveErr(err error) error {
	if err != nil {
		return fmt.Errorf("error saving the cluster node config: %w", err)
	}
	return nil
}
