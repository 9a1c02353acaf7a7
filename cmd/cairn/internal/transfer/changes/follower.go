package changes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

const (
	// roundInterval is the least time between two rounds that have no backlog. It lets each request
	// and each checkpoint serve many writes. A cursor grows with the shards, so the time does too.
	roundInterval    = 10 * time.Millisecond
	perShardInterval = time.Millisecond
	// defaultInterval is how long an idle request waits, and the time between idle checkpoints.
	defaultInterval = 500 * time.Millisecond
	// overdueTime is the wait for a reply after which its node may have been replaced.
	overdueTime       = 2 * defaultInterval
	discoveryInterval = 100 * time.Millisecond
	// quietWait is how long the feed waits for a node before it reports that, and maxWait how long
	// it waits at its start and with Options.Once.
	quietWait = 2 * time.Second
	maxWait   = time.Minute

	batchKeys = "10000"
)

// follower is one call of Follow.
type follower struct {
	Options
	endpoint  wire.Endpoint
	emit      func(*Event) error
	args      []string // of the selection
	selection string   // its digest
	wanted    *slotmap.Set

	origin string // see node.Node.FeedOrigin
	shards map[string]*shard
	// started is set once a cursor can be issued: a node has accepted the cursor that was given, or
	// unmet is empty. That has the assigned slots whose primary has yet to supply a first position.
	started bool
	unmet   slotmap.Set
	// recognized is set once a node has confirmed that the cursor is from this cluster.
	recognized     bool
	checkpointedAt time.Time

	cluster      bool
	known        []string // addresses that can report the topology, the next one to ask first
	links        map[string]*link
	discoveredAt time.Time
	results      chan result
	requests     sync.WaitGroup
	values       *keytool.Client // reads large values; opened on demand

	// waitingSince is when some slot ceased to be served, lastErr the likely cause, and reported is
	// set once Logf has been called.
	waitingSince time.Time
	lastErr      error
	reported     bool
}

func newFollower(e wire.Endpoint, o Options, emit func(*Event) error) (*follower, error) {
	o.Interval = cmp.Or(o.Interval, defaultInterval)
	f := &follower{
		Options: o, endpoint: e, emit: emit, args: o.args(o.Databases), selection: o.digest(), wanted: o.slots(),
		shards: map[string]*shard{}, known: []string{e.Addr}, links: map[string]*link{}, results: make(chan result),
	}
	if f.isResumed() {
		return f, f.resume(o.From)
	}
	return f, nil
}

func (f *follower) isResumed() bool { return f.From != FromStart && f.From != FromNow }

// close waits for the requests. The context of run must have ended.
func (f *follower) close() {
	f.requests.Wait()
	if f.values != nil {
		f.values.Close()
	}
}

func (f *follower) run(ctx context.Context) error {
	t, err := f.topology(ctx, f.endpoint.Addr)
	if err != nil && remote.Classify(err) != remote.Final {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	} else if err != nil {
		return err
	}
	for i := range t.Shards {
		f.unmet = *slotmap.Union(&f.unmet, f.wantedOf(&t.Shards[i]))
	}
	f.connectAll(ctx, &t)
	tick := time.NewTicker(discoveryInterval)
	defer tick.Stop()
	for {
		arrived, err := f.receive(ctx, tick.C)
		began := time.Now()
		if err == nil {
			err = f.round(ctx, arrived)
		}
		if err == nil {
			err = f.watch(ctx)
		}
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		if f.Once && f.done() {
			return f.checkpoint()
		}
		if isPaced(arrived) {
			wake.Sleep(ctx, max(roundInterval, time.Duration(len(f.shards))*perShardInterval)-time.Since(began))
		}
		f.sendAll()
	}
}

// receive waits for a result or a tick, and returns all results that have arrived.
func (f *follower) receive(ctx context.Context, tick <-chan time.Time) (arrived []result, err error) {
	select {
	case r := <-f.results:
		arrived = append(arrived, r)
	case <-tick:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	for {
		select {
		case r := <-f.results:
			arrived = append(arrived, r)
		default:
			return arrived, nil
		}
	}
}

// isPaced reports whether a round has delivered changes, and none of its shards has a backlog.
func isPaced(arrived []result) (paced bool) {
	for _, r := range arrived {
		if r.reply == nil {
			continue
		}
		if r.link.step != nil || r.reply.lagBytes > 0 {
			return false
		}
		paced = paced || len(r.reply.keys) > 0
	}
	return paced
}

// sendAll sends the next request on each idle link. Scan steps alternate with reads of the log, so
// that a long scan does not outlast the log's retention.
func (f *follower) sendAll() {
	if !f.started && !f.isResumed() {
		return
	}
	f.takeStale()
	for _, l := range f.links {
		sh := l.shard
		if l.busy {
			continue
		}
		selection, options := f.args, []string{"COUNT", batchKeys}
		switch l.step = nil; {
		case len(sh.pending) > 0 && !sh.scanned:
			if l.step = sh.beginStep(); l.step.of.db != wire.AllDatabases {
				selection = f.Selection.args([]int{l.step.of.db})
			}
			options = append(options, "SCAN", strconv.FormatUint(l.step.next, 10), strconv.FormatUint(l.step.end(), 10))
		case len(sh.pending) == 0 && sh.exact:
			wait := f.Interval
			if len(sh.deferred) > 0 {
				wait = min(wait, time.Until(sh.nextLarge))
			}
			options = append(options, "BLOCK", strconv.FormatInt(max(wait.Milliseconds(), 1), 10))
		}
		f.send(l, request(&sh.position, selection, options...))
	}
}

// unserved returns the number of selected slots whose shard is unknown or does not reply.
func (f *follower) unserved() int {
	n := f.wanted.Len()
	for _, sh := range f.shards {
		if l := sh.link; l != nil && (!l.waiting.Load() || time.Since(l.sentAt) < overdueTime) {
			n -= sh.slots.Len()
		}
	}
	return n
}

// watch looks for new primaries while some slots are not served.
func (f *follower) watch(ctx context.Context) error {
	n := f.unserved()
	if n == 0 {
		f.waitingSince, f.lastErr, f.reported = time.Time{}, nil, false
		return nil
	}
	if f.waitingSince.IsZero() {
		f.waitingSince, f.discoveredAt = time.Now(), time.Now()
	}
	waited := time.Since(f.waitingSince)
	if time.Since(f.discoveredAt) >= min(max(waited/10, discoveryInterval), time.Second) {
		f.discover(ctx)
	}
	cause := cmp.Or(f.lastErr, errors.New("they are unassigned or being migrated, or their primary is slow"))
	switch {
	case waited > maxWait && (f.Once || !f.started):
		return fmt.Errorf("%w: no changes of %d slots have arrived for %v: %w", ErrUnavailable, n, maxWait, cause)
	case waited > quietWait && !f.reported && f.Logf != nil:
		f.reported = true
		f.Logf("waiting for the changes of %d slots: %v", n, cause)
	}
	return nil
}

// everyShard reports whether each selected slot has a shard, and fn holds for all of these.
func (f *follower) everyShard(fn func(*shard) bool) bool {
	n := 0
	for _, sh := range f.shards {
		if fn(sh) {
			n += sh.slots.Len()
		}
	}
	return n == f.wanted.Len()
}

func (f *follower) done() bool { return f.started && f.everyShard((*shard).done) }

// completeUntil returns Event.CompleteUntil.
func (f *follower) completeUntil() time.Time {
	earliest := time.Now()
	complete := f.everyShard(func(sh *shard) bool {
		if sh.completeUntil.Before(earliest) {
			earliest = sh.completeUntil
		}
		return len(sh.pending) == 0 && sh.lost == ""
	})
	if !complete {
		return time.Time{}
	}
	return earliest
}

func (f *follower) checkpoint() error {
	f.takeStale()
	e := &Event{Op: OpCheckpoint, Cursor: f.cursor(), Consistent: f.everyShard((*shard).consistent), CompleteUntil: f.completeUntil()}
	if !f.waitingSince.IsZero() {
		e.Waiting = time.Since(f.waitingSince)
		e.Lag = e.Waiting
	}
	for _, sh := range f.shards {
		e.Resyncing = e.Resyncing || len(sh.pending) > 0 || sh.lost != ""
		if e.Lag = max(e.Lag, sh.lag); !sh.repliedAt.IsZero() && time.Since(sh.repliedAt) > overdueTime {
			e.Lag = max(e.Lag, sh.lag+time.Since(sh.repliedAt))
		}
	}
	f.checkpointedAt = time.Now()
	return f.emit(e)
}
