package compare

import (
	"context"
	"iter"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/engine/wake"
)

// Indexes of the two sides in a pair.
const (
	src = 0
	dst = 1
)

const (
	// roundBytes bounds the estimated size of the replies that a worker holds for each side.
	roundBytes = 4 << 20
	// maxSuspectBytes bounds the memory of a worker's keys that await a recheck.
	maxSuspectBytes = 8 << 20
	suspectOverhead = 256

	firstRecheck = 20 * time.Millisecond
	// A key that keeps changing has changingFactor times Options.Settle in which to match once.
	changingFactor = 5
)

// worker compares batches of keys over its own connections.
type worker struct {
	*comparison
	ctx     context.Context
	clients [2]*client
	peers   *Presence

	suspects     map[int][]*suspect // by database
	suspectBytes int
}

// suspect is a key that differed in every check so far.
type suspect struct {
	key     string
	last    finding
	first   time.Time // time of the first check
	changed time.Time // time of the first check that produced the finding in last
	due     time.Time // time of the next check
}

func (c *comparison) newWorker(ctx context.Context) *worker {
	return &worker{
		comparison: c,
		ctx:        ctx,
		clients:    [2]*client{newClient(ctx, c.source), newClient(ctx, c.target)},
		peers:      NewPresence(ctx, c.opts.Peers...),
		suspects:   map[int][]*suspect{},
	}
}

func (w *worker) close() {
	w.peers.Close()
	for _, c := range w.clients {
		c.close()
	}
}

func (w *worker) run(batches <-chan batch) error {
	for b := range batches {
		if err := w.compareBatch(b); err != nil {
			return err
		}
		if w.suspectBytes > maxSuspectBytes {
			if err := w.settle(); err != nil {
				return err
			}
		}
	}
	return w.settle()
}

func (w *worker) compareBatch(b batch) (err error) {
	if b.extraOnly {
		if _, b.keys, err = w.clients[src].partition(b.db, b.keys); err != nil {
			return err
		}
	}
	if b.keys, err = w.withoutPeerKeys(b.db, b.keys); err != nil {
		return err
	}
	for _, name := range b.keys {
		if err := w.opts.Scope.Check(name); err != nil {
			return err
		}
	}
	findings, err := w.check(b.db, b.keys)
	if err != nil {
		return err
	}
	now := time.Now()
	for i, f := range findings {
		if f != nil {
			s := &suspect{key: b.keys[i], last: *f, first: now, changed: now, due: now.Add(firstRecheck)}
			w.suspects[b.db] = append(w.suspects[b.db], s)
			w.suspectBytes += len(s.key) + len(f.detail) + suspectOverhead
		}
	}
	w.count(len(b.keys))
	return nil
}

// settle rechecks the suspects until each one has matched or has been reported.
func (w *worker) settle() error {
	for len(w.suspects) > 0 {
		for db, suspects := range w.suspects {
			var remaining []*suspect
			for chunk := range slices.Chunk(suspects, batchKeys) {
				open, err := w.recheck(db, chunk)
				if err != nil {
					return err
				}
				remaining = append(remaining, open...)
			}
			if w.suspects[db] = remaining; len(remaining) == 0 {
				delete(w.suspects, db)
			}
		}
		if err := wake.Sleep(w.ctx, firstRecheck); err != nil {
			return err
		}
	}
	w.suspectBytes = 0
	return nil
}

// recheck checks the suspects that are due, and returns those that are still undecided.
func (w *worker) recheck(db int, suspects []*suspect) (open []*suspect, err error) {
	// The verdict is based on when the check started, so that a stalled check cannot use up the
	// time that the key has to settle.
	start := time.Now()
	var due []*suspect
	var keys []string
	for _, s := range suspects {
		if start.Before(s.due) {
			open = append(open, s)
		} else {
			due, keys = append(due, s), append(keys, s.key)
		}
	}
	findings, err := w.check(db, keys)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	for i, f := range findings {
		s := due[i]
		if f == nil {
			continue
		}
		if *f != s.last {
			s.last, s.changed = *f, now
		}
		switch stable := start.Sub(s.changed); {
		case stable >= w.opts.Settle:
			w.report(Difference{Kind: f.kind, DB: db, Key: s.key, Detail: f.detail})
		case s.changed.Sub(s.first) >= changingFactor*w.opts.Settle:
			detail := "the key kept changing and never matched; last difference: " + f.detail
			w.report(Difference{Kind: Unverified, DB: db, Key: s.key, Detail: detail})
		default:
			s.due = now.Add(min(max(3*stable, firstRecheck), w.opts.Settle-stable))
			open = append(open, s)
		}
	}
	return open, nil
}

// check compares keys once, and returns nil for each key that is equal.
//
// Each key is compared by a coroutine that yields whenever it needs replies. In every round the
// requests of all coroutines share one pipeline per node, so the number of round trips depends on
// the largest value and not on the number of keys.
func (w *worker) check(db int, keys []string) ([]*finding, error) {
	type task struct {
		*probe
		resume func() (struct{}, bool)
	}
	findings := make([]*finding, len(keys))
	tasks := make([]task, len(keys))
	for i, key := range keys {
		p := &probe{key: key, opts: &w.opts}
		resume, stop := iter.Pull(func(yield func(struct{}) bool) {
			p.yield = yield
			if findings[i] = p.compare(); p.truncated {
				w.markSampled()
			}
		})
		defer stop()
		resume()
		tasks[i] = task{p, resume}
	}
	for len(tasks) > 0 {
		var requests [2][]*request
		admitted := 0
		for bytes := int64(0); admitted < len(tasks) && bytes < roundBytes; admitted++ {
			bytes += tasks[admitted].weight
			for side, pending := range tasks[admitted].pending {
				for i := range pending {
					requests[side] = append(requests[side], &pending[i])
				}
			}
		}
		var group errgroup.Group
		for side, c := range w.clients {
			group.Go(func() error { return c.do(db, requests[side]) })
		}
		if err := group.Wait(); err != nil {
			return nil, err
		}
		unfinished := tasks[:0]
		for i, t := range tasks {
			if i < admitted {
				if _, waiting := t.resume(); !waiting {
					t.pending = [2][]request{}
					continue
				}
			}
			unfinished = append(unfinished, t)
		}
		tasks = unfinished
	}
	return findings, nil
}
