package searchnet

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/guard"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/server/internal/budget"
	"github.com/cairndb/cairn/server/resp"
)

// sendTimeout limits how long a response stays in memory if the other node does not read it.
const sendTimeout = time.Minute

// serveConn answers the requests of another node until the link ends.
func (s *Service) serveConn(conn net.Conn) {
	l := newLink(conn)
	defer l.close()
	defer context.AfterFunc(s.ctx, l.close)()
	if !s.busTrusted() {
		return
	}
	var open batchSource
	defer func() {
		if open != nil {
			open.close()
		}
	}()
	for {
		var r request
		if l.receive(&r) != nil || !s.busTrusted() || (r.Op == opNext) != (open != nil) {
			return
		}
		ctx, cancel := context.WithCancel(s.ctx)
		stop := func() {}
		// A definition is distributed even if the caller disconnects.
		if r.Op.readsSlots() || r.Op == opNext {
			stop = l.onClose(cancel)
		}
		memory := s.newOutgoing()
		res, err := s.answer(ctx, &r, open, memory)
		cancel()
		if err != nil {
			res = &response{Err: newRemoteError(s.logPanic(err))}
		}
		open = res.rest
		// A shutdown sends no error, so that the coordinator retries.
		_ = conn.SetWriteDeadline(time.Now().Add(sendTimeout))
		sent := s.ctx.Err() == nil && l.send(res) == nil
		if memory.Close(); !sent {
			return
		}
		stop()
	}
}

// answer runs the request of another node.
func (s *Service) answer(ctx context.Context, r *request, open batchSource, memory *budget.Task) (res *response, err error) {
	defer guard.Recover(&err)
	if r.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.Timeout)
		defer cancel()
	}
	switch {
	case open != nil:
		res, err = open.next(ctx)
	case !r.valid():
		err = errProtocol
	default:
		ctx := memory.Start(ctx)
		err = memory.Repeat(func() (err error) {
			res, err = s.handle(ctx, r)
			return err
		})
	}
	if errors.Is(err, budget.ErrExhausted) {
		err = fmt.Errorf("%w (%d bytes)", plan.ErrMemory, s.outgoing.Largest())
	}
	return res, search.MapTimeout(err)
}

// logPanic logs an error from guard.Recover, and returns one without the stack trace.
func (s *Service) logPanic(err error) error {
	if !errors.Is(err, guard.ErrPanic) {
		return err
	}
	s.log.Error("search request panicked", "err", err)
	return errors.New(resp.ErrInternal)
}

func (r *request) valid() bool {
	switch {
	case r.Op == opSeries && !r.Series.valid():
		return false
	case r.Op.readsSlots():
		return r.Search != nil && r.Slots != nil && (r.Op != opAggregate || r.Spec != nil)
	case r.Op == opResolve, r.Op == opIdle:
		return r.Search != nil
	case r.Op == opDefine:
		return r.Change != nil
	case r.Op == opCompare:
		return r.Digest != nil
	case r.Op == opNewer:
		return len(r.Entries) == 1
	case r.Op == opUpdate:
		return r.Update != nil
	}
	return r.Op == opMerge || r.Op == opReconcile || r.Op == opProbe
}

// handle runs a request on this node, outside a transaction.
func (s *Service) handle(ctx context.Context, r *request) (res *response, err error) {
	res = &response{}
	switch r.Op {
	case opDefine:
		err = s.defineAtHome(ctx, r.Change)
	case opResolve:
		if def, err := s.resolve(r.Search.DB, r.Search.Index); err == nil {
			res.Entries = []index.Entry{def.Entry}
		}
	case opCompare:
		res, err = s.compare(ctx, r.Digest)
	case opMerge:
		err = s.merge(ctx, r.Entries, r.Missed)
	case opNewer:
		res.Entries, err = s.newerThan(&r.Entries[0])
	case opUpdate:
		err = s.mergeUpdate(ctx, r.Update)
	case opIdle:
		res, err = s.idle(ctx, &r.Search.Query)
	case opProbe:
	case opReconcile:
		s.reconcile(ctx)
	default:
		res, err = s.read(ctx, nil, r)
	}
	// This node is changing its role. Another node can answer instead, or this one can shortly.
	if s.o.Cluster != nil && (errors.Is(err, errLoading) || errors.Is(err, engine.ErrReplica)) {
		err = errNotServed
	}
	return res, err
}

// read runs a request that reads slots. t is nil, or holds the world lock.
func (s *Service) read(ctx context.Context, t *engine.Txn, r *request) (res *response, err error) {
	err = s.withStore(ctx, func(ctx context.Context, a *attachment) error {
		c, err := s.claimSlots(a.store, r)
		if err != nil {
			return err
		}
		if t != nil && c.slots != nil && (*c.slots != *r.Slots.set() || c.migrating != nil) {
			return errNested
		}
		job := &shardJob{s: s, a: a, t: t, claim: c, request: r, search: *r.Search}
		if res, err = job.run(ctx); err == nil {
			res.Served, res.node = (*slotSet)(c.slots), s.view().Self().ID
			res.Migrating, res.Counted = c.migrating, c.counted
		}
		return err
	})
	return res, err
}

// shardJob is one request that reads this node's slots.
type shardJob struct {
	s            *Service
	a            *attachment
	t            *engine.Txn
	claim        *claim
	request      *request
	search       search.Request // limited to the claimed slots
	schema       *schema.Schema
	runExclusive bool // see repeatable
}

// resolve sets j.schema, provided that the index has the version that the request expects.
func (j *shardJob) resolve() error {
	e, sc, ok := j.a.indexes.Resolve(j.search.DB, j.search.Index)
	switch {
	case !ok:
		return index.ErrNoIndex
	case e.Version != j.search.Version:
		return search.ErrVersion
	}
	if j.schema = sc; sc.Temporary > 0 {
		j.s.noteUse(j.a, e.DB, e.Name)
	}
	return nil
}

func (j *shardJob) run(ctx context.Context) (*response, error) {
	if j.request.Op == opSeries {
		return j.series(ctx)
	}
	if err := j.resolve(); err != nil {
		return nil, err
	}
	q := &j.search.Query
	if j.claim.replica && j.t == nil && j.a.indexes.Backfilling(q.DB, q.Index) && j.s.primaryIsUp() {
		return nil, errNotServed // the coordinator asks the primary, which may have finished
	}
	if slots := j.claim.slots; slots != nil && *slots != *allSlots {
		q.Slots = (*index.SlotSet)(slots)
	}
	if j.t == nil && j.request.Op != opDeleteKeys {
		q.Pause, q.OnView = j.pause, j.listMigrating
	}
	switch j.request.Op {
	case opAggregate:
		return j.openStream(ctx)
	case opDeleteKeys:
		return &response{}, j.deleteKeys(ctx)
	}
	res := &response{}
	return res, j.repeatable(ctx, true, func() (barrier engine.Offset, err error) {
		switch j.request.Op {
		case opSearch, opExtendedSearch:
			if res.Result, err = j.a.shard.Search(ctx, j.t, &j.search); err == nil {
				barrier = res.Result.Reach
			}
		case opTagValues:
			res.Values, barrier, err = j.a.shard.TagValues(ctx, j.t, q, j.request.Field)
		case opSpelling:
			res.Spelling, barrier, err = j.a.shard.Spelling(ctx, j.t, q, j.request.Distance)
		case opInfo:
			if res.Info, err = j.info(ctx); err == nil {
				barrier = res.Info.Reach
			}
		}
		if err == nil {
			err = res.charge(ctx)
		}
		return barrier, err
	})
}

// step runs work as one of the node's running queries, and then waits until the data it has read
// can no longer be rolled back. If reads is set, work reads the store, so the claim must still hold
// afterwards.
func (j *shardJob) step(ctx context.Context, reads bool, work func() (engine.Offset, error)) error {
	if j.t != nil { // the running queries may be waiting for this transaction's lock
		_, err := work()
		return err
	}
	run := j.s.limited
	if j.runExclusive {
		run = j.s.exclusive
	}
	barrier, err := run(ctx, work)
	if err != nil || !reads {
		return err
	}
	err = j.s.o.Host.WaitFinal(ctx, j.a.store, barrier)
	if lost := j.s.confirm(j.a.store, j.claim); lost != nil {
		return lost
	}
	return err
}

// pause implements search.Query.Pause inside step. It lets another query run meanwhile, so that an
// index that is being built does not block the queries of other indexes.
func (j *shardJob) pause(wait func() error) error {
	if !j.runExclusive {
		<-j.s.running
		defer func() { j.s.running <- struct{}{} }()
	}
	return wait()
}

// limited runs work once fewer than the maximum number of queries are running.
func (s *Service) limited(ctx context.Context, work func() (engine.Offset, error)) (engine.Offset, error) {
	select {
	case s.running <- struct{}{}:
		defer func() { <-s.running }()
		return work()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// primaryIsUp reports whether this replica's primary appears to be reachable.
func (s *Service) primaryIsUp() bool {
	view := s.view()
	n := view.Node(view.Self().Primary)
	return n != nil && !n.Fail && !n.Suspected
}

// primaryOf returns the primary of a node's shard.
func (s *Service) primaryOf(id slotmap.NodeID) slotmap.NodeID {
	if n := s.view().Node(id); n != nil && n.Primary != "" {
		return n.Primary
	}
	return id
}
