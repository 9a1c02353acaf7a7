package searchnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/guard"
	"github.com/cairndb/cairn/engine/wake"
)

// A temporary index is deleted with its keys once no node has used it for its timeout. Every node
// has its own timer, and the home of the name asks all of them before it deletes anything. Any
// doubt restarts a timer: an index may expire late, but never early.

const (
	// minIdle replaces a shorter timeout. Keys record their last write in whole seconds, which must
	// separate the keys of an idle index from those that are written while it expires.
	minIdle = 2 * time.Second
)

// ForgetTemporaries removes the temporary indexes of a node that has left its cluster. They would
// otherwise spread to the next cluster that it joins, and delete that cluster's keys.
func (s *Service) ForgetTemporaries() error {
	a, err := s.acquire()
	if err != nil {
		return nil // a node whose search is unavailable must still be able to leave
	}
	defer a.release()
	if len(a.indexes.Temporaries()) == 0 {
		return nil
	}
	t := a.store.NewTxn()
	defer t.Discard()
	t.LockWorld()
	if err := a.indexes.ForgetTemporariesLocked(t); err != nil {
		return err
	}
	return t.Commit()
}

// member is the role of a node.
type member struct {
	id, primary slotmap.NodeID
	following   bool // set only for this node
}

// expirer is the state of expireLoop.
type expirer struct {
	s       *Service
	members []member // at the last check
}

func (s *Service) expireLoop() {
	e := expirer{s: s}
	for wake.Sleep(s.ctx, checkInterval) == nil {
		for _, def := range e.due() {
			if err := s.logPanic(s.expireIfIdle(s.ctx, def)); err != nil && s.ctx.Err() == nil {
				s.log.Warn("search: failed to expire a temporary index; restarting its timer", "db", def.Entry.DB, "index", def.Entry.Name, "err", err)
				s.noteUseAt(def, time.Now())
			}
		}
	}
}

// due returns the indexes whose home is this node, and whose timers here have run out. It restarts
// all timers while a node is unavailable, and after a role has changed.
func (e *expirer) due() (due []Definition) {
	s := e.s
	a, err := s.acquire()
	if err != nil {
		return nil
	}
	defer a.release()
	all := a.indexes.Temporaries()
	if len(all) == 0 {
		return nil
	}
	following := a.store.Following()
	members, healthy := []member{{following: following}}, !s.o.Host.Importing()
	for _, n := range s.view().Nodes() {
		members, healthy = append(members, member{id: n.ID, primary: n.Primary}), healthy && !n.Fail && !n.Suspected
	}
	if !healthy || !slices.Equal(members, e.members) {
		e.members = members
		a.indexes.RestartTimers()
		return nil
	}
	for _, t := range all {
		if !following && t.Idle >= max(t.Timeout, minIdle) && s.isHome(t.Name) {
			if entry, sc, ok := a.indexes.Resolve(t.DB, t.Name); ok && sc.Temporary > 0 {
				due = append(due, Definition{entry, sc})
			}
		}
	}
	return due
}

func (s *Service) noteUseAt(def Definition, at time.Time) {
	if a, err := s.acquire(); err == nil {
		defer a.release()
		a.indexes.NoteUse(def.Entry.DB, def.Entry.Name, at)
	}
}

// expireIfIdle deletes an index and its keys, if it is idle on all nodes.
func (s *Service) expireIfIdle(ctx context.Context, def Definition) (err error) {
	defer guard.Recover(&err)
	q := s.bind(matchAllQuery(def.Entry.Name), def)
	idle, clocks, err := s.idleEverywhere(ctx, q)
	if err != nil {
		return err
	}
	if idle < max(def.Schema.Temporary, minIdle) {
		if s.o.Cluster != nil { // ask again only when that use is old enough
			s.noteUseAt(def, time.Now().Add(-idle))
		}
		return nil
	}
	c := Caller{DB: def.Entry.DB}
	if !def.Schema.SkipInitialScan { // see errSkippedKeys
		if _, err := s.scatter(ctx, c, def, &request{Op: opDeleteKeys, Search: &search.Request{Query: q}, IdleAt: clocks}); err != nil {
			return err
		}
	}
	if err := s.define(ctx, c, &change{Kind: dropIndex, DB: c.DB, Name: def.Entry.Name, Expect: def.Entry.Version}); err != nil {
		return err
	}
	s.log.Info("search: a temporary index has expired", "db", c.DB, "index", def.Entry.Name, "keys_deleted", !def.Schema.SkipInitialScan)
	return nil
}

// idleEverywhere returns the time for which no node has used an index, and the time on each node's
// clock at which that was true.
func (s *Service) idleEverywhere(ctx context.Context, q search.Query) (time.Duration, map[slotmap.NodeID]int64, error) {
	var mu sync.Mutex
	idle, clocks := map[slotmap.NodeID]time.Duration{}, map[slotmap.NodeID]int64{}
	errs := s.eachPeer(ctx, s.view().Nodes(), func(ctx context.Context, id slotmap.NodeID) error {
		res, err := s.call(ctx, id, &request{Op: opIdle, Search: &search.Request{Query: q}})
		if err != nil {
			return fmt.Errorf("node %s: %w", id, err)
		}
		mu.Lock()
		defer mu.Unlock()
		idle[id], clocks[id] = res.Idle, res.Clock
		return nil
	})
	if err := cmp.Or(errs...); err != nil {
		return 0, nil, err
	}
	return slices.Min(slices.Collect(maps.Values(idle))), clocks, nil
}

// idle answers opIdle. While this node would delay a deletion, the index counts as used, because
// it could be used again before its keys are deleted.
func (s *Service) idle(ctx context.Context, q *search.Query) (res *response, err error) {
	res = &response{}
	return res, s.withStore(ctx, func(ctx context.Context, a *attachment) error {
		if e, _ := a.indexes.Entry(q.DB, q.Index); e.Version != q.Version {
			return search.ErrVersion
		}
		h := s.o.Host
		if h.Importing() || !a.store.Following() && (h.WriteDelay(nil) != nil || h.CheckReplicas() != nil) {
			a.indexes.NoteUse(q.DB, q.Index, time.Now())
		}
		known, delay := time.Duration(1<<63-1), time.Duration(0)
		if s.o.Cluster == nil {
			known, delay = h.ReplicaReports()
		}
		res.Idle, res.Clock, err = a.indexes.Idle(ctx, q.DB, q.Index)
		res.Idle = min(res.Idle, known) - delay
		return err
	})
}

var errNotAsked = errors.New("ERR a node has received slots since the index was found to be idle")

// writtenBefore returns the second from which written keys survive an opDeleteKeys, or 0 if none
// do. It is earlier than the node's answer to opIdle, because a write reads the clock before it
// commits.
func (j *shardJob) writtenBefore() (int64, error) {
	if j.request.IdleAt == nil {
		return 0, nil
	}
	clock, ok := j.request.IdleAt[j.s.view().Self().ID]
	if !ok {
		return 0, errNotAsked
	}
	return clock/1000 - 1, nil
}
