package searchnet

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/guard"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	minRetryDelay = time.Millisecond
	maxRetryDelay = 50 * time.Millisecond
	// unavailableTimeout is how long a request tries to reach a slot, unless the request times out
	// first. partialTimeout applies instead if search-partial-results is set.
	unavailableTimeout = 5 * time.Second
	partialTimeout     = 500 * time.Millisecond
)

// backoff paces the attempts of a request.
type backoff struct {
	delay time.Duration
	since time.Time // of the first wait
}

// wait sleeps before the next attempt. It returns false once attempts have failed for timeout.
func (b *backoff) wait(ctx context.Context, timeout time.Duration) bool {
	if b.delay == 0 {
		b.since = time.Now()
	}
	b.delay = min(max(2*b.delay, minRetryDelay), maxRetryDelay)
	return time.Since(b.since) < timeout && wake.Sleep(ctx, b.delay) == nil
}

// gathered holds responses that count each slot at most once.
type gathered struct {
	parts   []*response
	partial bool // some slots are missing
}

func (g *gathered) close() {
	for _, p := range g.parts {
		if p.rest != nil {
			p.rest.close()
		}
	}
}

// assignment asks one node for some slots.
type assignment struct {
	node      slotmap.NodeID
	slots     *slotmap.Set
	replica   bool
	importing bool

	res *response
	err error
}

// scatterRun is the state of one request to all shards.
type scatterRun struct {
	gathered
	s       *Service
	request *request
	missing *slotmap.Set
	// arrived holds, by target, the slots whose source has answered during a key-by-key move.
	// counted holds the keys that the sources have covered, and closed the slots that a target has
	// not served, also in earlier runs. See moving_keys.go.
	arrived map[slotmap.NodeID]*slotmap.Set
	counted [][]byte
	closed  *slotmap.Set
}

// scatter runs a request on all slots of an index. It returns search.ErrVersion if a shard has
// another definition, but first makes the nodes reconcile their catalogs.
func (s *Service) scatter(ctx context.Context, c Caller, def Definition, r *request) (*gathered, error) {
	if s.o.Cluster == nil || c.Txn != nil {
		return s.readLocally(ctx, c, def, r)
	}
	for closed := new(slotmap.Set); ; {
		run := &scatterRun{s: s, request: r, missing: slotsOfPrefixes(def.Schema.Prefixes), closed: closed}
		err := run.complete(ctx, c.ReadOnly && r.Op != opDeleteKeys)
		if err == nil {
			return &run.gathered, nil
		}
		if run.close(); !errors.Is(err, errKeysReturned) {
			return nil, err
		}
	}
}

func (s *Service) readLocally(ctx context.Context, c Caller, def Definition, r *request) (*gathered, error) {
	local := *r
	if s.o.Cluster != nil {
		local.Slots, local.Replica = (*slotSet)(slotsOfPrefixes(def.Schema.Prefixes)), c.ReadOnly
	}
	res, err := s.read(ctx, c.Txn, &local)
	if errors.Is(err, errNotServed) {
		err = errNested
	}
	if err != nil {
		return nil, err
	}
	return &gathered{parts: []*response{res}}, nil
}

// complete requests the missing slots from their owners in the latest view, until no slot is
// missing.
func (r *scatterRun) complete(ctx context.Context, replicas bool) error {
	partial := r.s.o.Config.Search().PartialResults && r.request.Op != opDeleteKeys
	timeout := unavailableTimeout
	if partial {
		timeout = partialTimeout
	}
	var retry backoff
	for {
		work, unavailable := r.assign(replicas, partial)
		if unavailable && !partial {
			return errClusterDown
		}
		r.ask(ctx, work)
		progress, err := r.collect(ctx, work)
		switch {
		case err != nil:
			return err
		case isEmpty(r.missing) && len(r.arrived) == 0:
			return nil
		case progress:
			retry = backoff{}
		case len(work) == 0 || !retry.wait(ctx, timeout):
			if errors.Is(ctx.Err(), context.Canceled) {
				return ctx.Err()
			}
			if r.partial = partial && len(r.parts) > 0; !r.partial {
				return errClusterDown
			}
			return nil
		}
		replicas = false
		r.s.retries.Add(1)
	}
}

// assign divides the missing slots among nodes. unavailable is true if some slots cannot be served
// however long the request waits: they have no owner, or their owner has failed and has no replica.
func (r *scatterRun) assign(replicas, partial bool) (work []assignment, unavailable bool) {
	l := r.s.currentLayout()
	skip := func(n *cluster.Node) bool { return n.Fail && partial || shardIsDown(l.view, n) }
	rest := r.missing
	for _, sh := range l.shards {
		slots := slotmap.Intersect(rest, sh.slots)
		if isEmpty(slots) {
			continue
		}
		to := sh.primary
		if replicas {
			to = r.s.pickReader(l.view, sh.primary)
		}
		if skip(to) {
			continue
		}
		rest = slotmap.Without(rest, slots)
		work = append(work, assignment{node: to.ID, slots: slots, replica: replicas})
	}
	for to, slots := range r.arrived {
		primary := r.s.primaryOf(to)
		if n := l.view.Node(primary); n == nil || !skip(n) {
			work = append(work, assignment{node: primary, slots: slots, importing: true})
			delete(r.arrived, to)
		}
	}
	return work, !isEmpty(rest) || len(r.arrived) > 0
}

// shardIsDown reports whether a primary has failed, and no replica can replace it.
func shardIsDown(view *cluster.View, primary *cluster.Node) bool {
	return primary.Fail && !slices.ContainsFunc(view.Replicas(primary.ID), func(n *cluster.Node) bool { return !n.Fail })
}

// pickReader chooses the node of a shard that answers after READONLY: this node if it belongs to the
// shard, and otherwise a random healthy one.
func (s *Service) pickReader(view *cluster.View, primary *cluster.Node) *cluster.Node {
	if self := view.Self(); primary.Myself || self.Primary == primary.ID {
		return self
	}
	nodes := slices.DeleteFunc(append(view.Replicas(primary.ID), primary), func(n *cluster.Node) bool {
		return n.Fail || n.Suspected || n.Unlinked || n.Unsynced
	})
	if len(nodes) == 0 {
		return primary
	}
	return nodes[rand.IntN(len(nodes))]
}

// ask runs the assignments concurrently.
func (r *scatterRun) ask(ctx context.Context, work []assignment) {
	run := func(a *assignment) {
		defer guard.Recover(&a.err)
		request := *r.request
		request.Slots, request.Replica, request.Importing = (*slotSet)(a.slots), a.replica, a.importing
		if a.importing {
			request.Search = r.excluding(a.slots)
		}
		a.res, a.err = r.s.call(ctx, a.node, &request)
	}
	// This goroutine takes the last assignment, which is this node's if it has one.
	self, last := r.s.view().Self().ID, len(work)-1
	if i := slices.IndexFunc(work, func(a assignment) bool { return a.node == self }); i >= 0 {
		work[i], work[last] = work[last], work[i]
	}
	var wg sync.WaitGroup
	for i := range work {
		if i == last {
			run(&work[i])
		} else {
			wg.Go(func() {
				growStack()
				run(&work[i])
			})
		}
	}
	wg.Wait()
}

// collect records the responses, and reports whether there was one.
func (r *scatterRun) collect(ctx context.Context, work []assignment) (progress bool, err error) {
	var differing []slotmap.NodeID
	for i := range work {
		a := &work[i]
		switch {
		case a.err == nil:
			r.accept(a)
			progress, err = true, cmp.Or(err, r.checkTarget(a))
		case errors.Is(a.err, search.ErrVersion), errors.Is(a.err, index.ErrNoIndex):
			differing = append(differing, a.node)
		case !errors.Is(a.err, errNotServed) && !errors.Is(a.err, errNoResponse):
			err = cmp.Or(err, a.err)
		case a.importing:
			r.addArrived(a.node, slotList(a.slots))
		}
	}
	if err == nil && len(differing) > 0 {
		for _, id := range differing {
			_, _ = r.s.call(ctx, r.s.primaryOf(id), &request{Op: opReconcile}) // the next attempt shows the outcome
		}
		err = search.ErrVersion
	}
	return progress, err
}

func (r *scatterRun) accept(a *assignment) {
	r.parts, r.counted = append(r.parts, a.res), append(r.counted, a.res.Counted...)
	if !a.importing && a.res.Served != nil {
		r.missing = slotmap.Without(r.missing, a.res.Served.set())
	}
	for to, slots := range a.res.Migrating {
		r.addArrived(to, slots)
	}
}

func (r *scatterRun) addArrived(to slotmap.NodeID, slots []uint16) {
	if r.arrived == nil {
		r.arrived = map[slotmap.NodeID]*slotmap.Set{}
	}
	if r.arrived[to] == nil {
		r.arrived[to] = new(slotmap.Set)
	}
	for _, slot := range slots {
		r.arrived[to].Add(slot % slotmap.Slots)
	}
}
