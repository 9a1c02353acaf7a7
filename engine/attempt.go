package engine

import (
	"errors"
	"slices"

	"github.com/cairndb/cairn/engine/internal/diskio"
	"github.com/cairndb/cairn/engine/internal/tables"
)

// Which blocks a command needs is often known only once it runs. It can therefore run as an
// attempt, which is interrupted at the first read that would wait for the disk. The caller rolls
// the command back, releases its locks, performs that read, and tries again. Blocks are immutable,
// and each attempt looks them up afresh, so a write in between can only waste the read.

var errInterrupted = errors.New("engine: the command was interrupted by a disk read")

// attemptState is the state of a transaction's current attempt.
type attemptState struct {
	active, interrupted bool
}

// maxFetcherAttempts bounds the interrupted attempts whose buffers a Fetcher is filling.
const maxFetcherAttempts = 32

// RecordReady is like Ready, but disregards the sub-keys. For the server.
func (t *Txn) RecordReady(k Key) bool { return t.peek(k) || t.readyUncached(k.Slot, NeedValue) }

// CheapToRollBack reports whether a rollback of writes to these slots would evict no derived value.
// For the server.
func (t *Txn) CheapToRollBack(slots []uint16) bool {
	return !slices.ContainsFunc(slots, t.s.derived.Has)
}

// BeginAttempt makes reads fail instead of waiting for the disk. g holds the results of the
// command's earlier attempts. For the server.
func (t *Txn) BeginAttempt(g *FetchGroup) {
	if g.reader != nil && !g.Pending() {
		t.releaseReader()
		t.reader, g.reader, g.store = g.reader, nil, nil
	}
	t.attempt = attemptState{active: true}
}

// Interrupted reports whether a read of the current attempt has failed, in which case the command
// must be rolled back. For the server.
func (t *Txn) Interrupted() bool { return t.attempt.interrupted }

// interrupt reports whether a read that may wait for the disk must fail with errInterrupted.
func (t *Txn) interrupt() bool {
	t.attempt.interrupted = t.attempt.active
	return t.attempt.active
}

// EndAttempt ends an attempt that may have written to the given slots. If that was interrupted by
// reads that need no lock, it moves them to g and returns true. For the server.
func (t *Txn) EndAttempt(g *FetchGroup, written []uint16) (deferred bool) {
	if t.Interrupted() {
		for _, slot := range written { // see dropDerived
			t.s.derived.Drop(slot)
		}
		t.derived = derivedEntry{}
	}
	deferred = t.Interrupted() && g.reader == nil && t.reader != nil && t.reader.HasDeferred()
	if t.attempt = (attemptState{}); deferred {
		g.reader, g.store, t.reader = t.reader, t.s, nil
	} else if t.reader != nil {
		t.reader.CancelDeferred()
	}
	return deferred
}

// Discard frees the results of attempts. For the server.
func (g *FetchGroup) Discard() {
	if g.reader != nil && !g.Pending() {
		g.reader.Release()
		g.reader, g.store = nil, nil
	}
}

// Read performs the reads that have interrupted an attempt. For the server.
func (g *FetchGroup) Read() {
	g.reader.PrepareDeferred(g.store.tables)
	if len(g.reader.Prepared) > 1 {
		g.store.withFetcher(func(f *Fetcher, _ *FetchGroup) { f.issueDeferred(g) })
	}
	for i := range g.reader.Prepared { // unless a Fetcher has performed them
		g.reader.Prepared[i].Read()
	}
	g.finishReads()
}

func (g *FetchGroup) finishReads() {
	for i := range g.reader.Prepared {
		r := &g.reader.Prepared[i]
		if g.store.reads.count(r.Waited); r.Waited && r.Blocked > 0 {
			g.store.reads.blocked(r.Blocked)
		}
		r.Finish()
	}
	g.reader.Prepared = nil
}

// FetchDeferred is like FetchGroup.Read, but does not wait. It reports whether it has added reads
// to the group. Submit starts them.
func (f *Fetcher) FetchDeferred(g *FetchGroup) bool {
	if g.Pending() || f.attempts == maxFetcherAttempts || f.inFlight+tables.MaxDeferred > diskio.Depth {
		return false
	}
	if g.reader.PrepareDeferred(g.store.tables); len(g.reader.Prepared) > 0 {
		f.issueDeferred(g)
	}
	return g.Pending()
}

func (f *Fetcher) issueDeferred(g *FetchGroup) {
	f.attempts++
	f.inFlight += len(g.reader.Prepared)
	g.pending, f.unsubmitted = len(g.reader.Prepared), true
	for i := range g.reader.Prepared {
		g.reader.Prepared[i].Owner = g
		f.queue.Add(&g.reader.Prepared[i].Request)
	}
}

// advanceDeferred records that one of a group's deferred reads has ended.
func (f *Fetcher) advanceDeferred(g *FetchGroup) {
	if g.pending--; g.pending == 0 {
		f.attempts--
		g.finishReads()
		f.finished = append(f.finished, g)
	}
}
