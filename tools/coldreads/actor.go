package coldreads

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	groupsPerActor = 256
	// flushedGroups is how many groups an actor is reading when FLUSHALL is sent.
	flushedGroups = 8
)

// actor is a client with exclusive use of some groups of records. It overlaps a read and a write by
// sending both, on separate connections, before it receives the replies to either.
type actor struct {
	accesses *atomic.Int64

	mu             sync.Mutex
	rng            *rand.Rand
	groups         []*group
	reader, writer link
	previous       *write // of the last round
}

func newActor(id int, o Options, accesses *atomic.Int64) *actor {
	a := &actor{accesses: accesses, rng: rand.New(rand.NewPCG(o.Seed, uint64(1000+id))), reader: newLink(o), writer: newLink(o)}
	for i := range cmp.Or(o.groups, groupsPerActor) {
		a.groups = append(a.groups, &group{tag: fmt.Sprintf("{cold:%d:%d}", id, i), hash: i%4 == 3})
	}
	return a
}

// round reads part of a random group while it writes some of the same records. It then reads the
// written records again, either immediately or after the next round, because a stale cache entry
// would soon be evicted.
func (a *actor) round() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	g := a.groups[a.rng.IntN(len(a.groups))]
	records := a.rng.Perm(groupSize)[:1+a.rng.IntN(groupSize)]
	r, w := newRead(g, records, a.rng.IntN(2) == 0), &write{group: g}
	for _, i := range records[len(records)-1-a.rng.IntN(min(len(records), 4)):] {
		w.add(i, a.rng.IntN(8) == 0)
	}
	var reading, writing bool
	if a.rng.IntN(4) == 0 {
		writing, reading = a.writer.send(g.tag, w.commands), a.reader.send(g.tag, r.commands)
	} else {
		reading, writing = a.reader.send(g.tag, r.commands), a.writer.send(g.tag, w.commands)
	}
	if writing {
		if _, err := a.finishWrite(w); err != nil {
			return err
		}
	}
	if reading {
		if _, err := a.finishRead(r); err != nil {
			return err
		}
	}
	due := a.previous
	if a.previous = w; due != nil {
		if _, err := a.read(due.group, due.records); err != nil {
			return err
		}
	}
	if a.rng.IntN(2) == 0 {
		a.previous = nil
		_, err := a.read(g, w.records)
		return err
	}
	return nil
}

func (a *actor) finishWrite(w *write) (complete bool, err error) {
	n, err := w.apply(a.writer.receive(len(w.commands)))
	a.accesses.Add(int64(n))
	return n == len(w.records), err
}

func (a *actor) finishRead(r *read) (complete bool, err error) {
	n, err := r.check(a.reader.receive(len(r.commands)))
	a.accesses.Add(int64(n))
	return n == len(r.records), err
}

func (a *actor) read(g *group, records []int) (complete bool, err error) {
	r := newRead(g, records, a.rng.IntN(2) == 0)
	if !a.reader.send(g.tag, r.commands) {
		return false, nil
	}
	return a.finishRead(r)
}

func (a *actor) verify(g *group) (complete bool, err error) {
	return a.read(g, a.rng.Perm(groupSize))
}

func (a *actor) load(g *group) (complete bool, err error) {
	w := &write{group: g}
	for i := range groupSize {
		w.add(i, false)
	}
	if !a.writer.send(g.tag, w.commands) {
		return false, nil
	}
	return a.finishWrite(w)
}

// prepareFlush returns the reads that are to overlap a FLUSHALL.
func (a *actor) prepareFlush() (reads []*read) {
	for _, i := range a.rng.Perm(len(a.groups))[:min(flushedGroups, len(a.groups))] {
		reads = append(reads, newRead(a.groups[i], a.rng.Perm(groupSize), a.rng.IntN(2) == 0))
	}
	return reads
}

// finishFlush checks the reads that overlapped a FLUSHALL, and that their records are now absent.
func (a *actor) finishFlush(reads []*read) error {
	for _, g := range a.groups {
		for i := range g.records {
			g.records[i].current = absent
		}
	}
	for _, r := range reads {
		if complete, err := a.finishRead(r); !complete {
			return cmp.Or(err, fmt.Errorf("%s was unavailable during FLUSHALL", r.group.tag))
		}
	}
	for _, g := range a.groups {
		for i := range g.records {
			g.records[i].unacknowledged = nil
		}
	}
	for _, r := range slices.Backward(reads) {
		if complete, err := a.verify(r.group); !complete {
			return cmp.Or(err, fmt.Errorf("%s is unavailable after FLUSHALL", r.group.tag))
		}
	}
	return nil
}
