package index

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search/guard"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/segment"
	"github.com/cairndb/cairn/engine/search/source"
)

// Refreshing a key makes its document match its current values. It is idempotent, so a key can
// safely be refreshed more often than necessary, or later than the record that names it.

const (
	// batchKeys, batchTime and batchBytes limit a batch of keys. batchBytes counts raw values.
	batchKeys  = 256
	batchTime  = 2 * time.Millisecond
	batchBytes = 256 << 10
	// keysPerWorker is the number of keys for which another goroutine is worthwhile.
	keysPerWorker = 16
	maxWorkers    = 8
	// workerShare limits the values that all workers analyze concurrently to
	// Options.Memory/workerShare bytes. Analysis takes many times their size, so a larger document
	// is analyzed alone.
	workerShare = 32
)

// txn returns the idle transaction of a worker. Expired keys stay in the index until they are
// deleted, so that the index depends on the stored data alone and not on the clock.
func (f *follower) txn(worker int) *engine.Txn {
	for len(f.txns) <= worker {
		t := f.store.NewTxn()
		t.ReadImports()
		t.IgnoreExpiry(true)
		f.txns = append(f.txns, t)
	}
	return f.txns[worker]
}

// readers returns a reader for each part of an index.
func (f *follower) readers(ix *index) []segment.Reader {
	readers := make([]segment.Reader, len(ix.parts))
	f.lock()
	defer f.unlock()
	for i, p := range ix.parts {
		readers[i] = p.reader()
	}
	return readers
}

// indexNext processes the next index that has queued keys.
func (f *follower) indexNext() (bool, error) {
	for len(f.scheduled) > 0 && !f.flusher.mustWait() {
		ix := f.scheduled[0]
		f.scheduled[0], f.scheduled = nil, f.scheduled[1:]
		did, err := f.indexQueued(ix)
		if ix.scheduled = ix.queue.len() > 0; ix.scheduled {
			f.scheduled = append(f.scheduled, ix)
		}
		if did || err != nil {
			return did, err
		}
	}
	return false, nil
}

// indexQueued refreshes a batch of an index's queued keys.
func (f *follower) indexQueued(ix *index) (bool, error) {
	if ix.queue.len() == 0 || f.flusher.mustWait() {
		return false, nil
	}
	began := time.Now()
	n, err := f.refresh(ix, ix.queue.first(batchKeys))
	if err != nil {
		return false, err
	}
	f.lock()
	defer f.unlock()
	f.queued -= ix.queue.pop(n)
	if cost := time.Since(began) / time.Duration(n); ix.cost == 0 {
		ix.cost = cost
	} else {
		ix.cost += (cost - ix.cost) / 4
	}
	return true, nil
}

// difference is the change that is needed for an index to match a key.
type difference struct {
	name    string
	old     *part // has the document to remove, or is nil
	doc     uint32
	new     *schema.Document // the document to add, or nil
	failure error            // why the key, or a shape in it, cannot be indexed
	omitted bool             // the key is valid despite the failure; see omitted.go
	expiry  expiryRange
	large   bool // the key exceeds a worker's limit, and has not been compared
}

// refresh refreshes a non-empty prefix of names, which must be distinct, and returns its length.
func (f *follower) refresh(ix *index, names []string) (int, error) {
	began := time.Now()
	differences, err := f.compare(ix, names)
	if err != nil {
		return 0, err
	}
	f.noteExpiries(ix, differences)
	for i := range differences {
		f.apply(ix, &differences[i])
	}
	f.flusher.unflushed.work += time.Since(began)
	return len(differences), nil
}

// compare returns the differences for a prefix of names. Workers compute them in parallel.
func (f *follower) compare(ix *index, names []string) ([]difference, error) {
	readers, deadline := f.readers(ix), time.Now().Add(batchTime)
	differences := make([]difference, len(names))
	errs := make([]error, max(1, min(runtime.GOMAXPROCS(0)/2, maxWorkers, len(names)/keysPerWorker)))
	f.txn(len(errs) - 1)
	limits := f.m.workerLimits(len(errs))
	var next, bytes atomic.Int64
	work := func(worker int) {
		defer guard.Recover(&errs[worker])
		for errs[worker] == nil {
			i := int(next.Add(1) - 1)
			if i >= len(names) {
				return
			}
			var size int
			differences[i].name = names[i]
			size, errs[worker] = differences[i].compute(f.txns[worker], ix, readers, limits)
			if bytes.Add(int64(size)) >= batchBytes || time.Now().After(deadline) {
				return
			}
		}
	}
	var wg sync.WaitGroup
	for worker := 1; worker < len(errs); worker++ {
		wg.Go(func() { work(worker) })
	}
	work(0)
	wg.Wait()
	differences = differences[:min(int(next.Load()), len(names))]
	err := errors.Join(errs...)
	if i := slices.IndexFunc(differences, func(d difference) bool { return d.large }); i >= 0 && err == nil {
		differences = differences[:i+1]
		differences[i] = difference{name: names[i]}
		_, err = differences[i].compute(f.txns[0], ix, readers, f.m.workerLimits(1))
	}
	return differences, err
}

// compute compares a key with its document, and returns the size of its indexed values.
func (d *difference) compute(t *engine.Txn, ix *index, readers []segment.Reader, limits workerLimits) (size int, err error) {
	key := []byte(d.name)
	var fingerprint uint64
	for i := len(readers) - 1; i >= 0 && d.old == nil; i-- {
		var found bool
		if d.doc, fingerprint, found, err = readers[i].Lookup(key); err != nil {
			return 0, segmentError(err)
		}
		if found && ix.parts[i].live.Contains(d.doc) {
			d.old = ix.parts[i]
		}
	}
	defer func() {
		if r := recover(); r != nil { // a panic on a stored key would recur at every start
			d.new, d.failure, d.omitted = nil, fmt.Errorf("internal error: %v", r), true
		}
	}()
	reusable := d.old != nil && !d.old.superseded
	if reusable && d.hasSameLabels(t, ix, key, fingerprint) {
		d.old = nil
		return 0, nil
	}
	raw, exists, err := d.extract(t, ix, key, limits)
	switch {
	case isTooLarge(err):
		d.exceeded(err, limits)
		return batchBytes, nil
	case errors.Is(err, engine.ErrCorrupt):
		d.failure, d.omitted = err, true
		return 0, nil
	case err != nil || !exists:
		return 0, err
	case reusable && raw.Fingerprint() == fingerprint && !ix.schema.MayExceedShapeLimit(raw):
		d.old = nil
		return 0, nil
	}
	if d.new, err = ix.schema.AnalyzeWithin(key, raw, limits.memory); isTooLarge(err) {
		d.exceeded(err, limits)
		return batchBytes, nil
	} else if err != nil {
		if !errors.Is(err, schema.ErrFiltered) {
			d.failure = err
		}
		return 0, nil
	}
	d.failure, d.omitted = d.new.Failure, errors.Is(d.new.Failure, schema.ErrShapeLimit)
	if reusable && d.new.Fingerprint == fingerprint { // analyzed only to find an omitted shape
		if d.old, d.new = nil, nil; !d.omitted {
			d.failure = nil
		}
	}
	for _, values := range raw {
		for _, v := range values {
			size += len(v)
		}
	}
	return size, nil
}

func (d *difference) extract(t *engine.Txn, ix *index, key []byte, limits workerLimits) (schema.Raw, bool, error) {
	k := engine.Key{Slot: keys.Slot(key), DB: ix.physical, Name: key}
	t.Lock([]uint16{k.Slot}, false)
	defer t.Discard()
	d.expiry = expiryOf(t, k)
	if limits.shared {
		return source.ExtractSmall(t, k, ix.schema, limits.values)
	}
	return source.ExtractWithin(t, k, ix.schema, limits.values)
}

// apply replaces a key's document. Views see the change atomically.
func (f *follower) apply(ix *index, d *difference) {
	if d.old == nil && d.new == nil && d.failure == nil && ix.omitted.keys[d.name] == nil {
		return
	}
	slot := keys.Slot([]byte(d.name))
	if d.new != nil {
		if _, ok := f.m.panics.rejected[documentID{ix.id, d.new.Fingerprint}]; ok {
			d.new, d.failure, d.omitted = nil, errRejected, true
		}
	}
	if d.new != nil && f.flusher.outOfMemory() {
		// Flushes are failing. Skip the key, so that the follower can advance in the log. The slot
		// is verified once flushes succeed.
		f.markStale(ix, oneSlot(slot))
		f.resetImport(slot, true)
		return
	}
	f.lock()
	defer f.unlock()
	f.flusher.unflushed.markDirty()
	if errors.Is(d.failure, engine.ErrCorrupt) && f.store.IsImporting(slot) { // the value is incomplete
		d.failure, d.omitted = nil, false
	}
	if ix.omitted.note(d); d.failure != nil {
		ix.failures.add(d.name, d.failure)
	}
	if d.new != nil {
		p, before := ix.growing(), 0
		if p == nil {
			p = newMemoryPart(ix.schema)
			p.memory.ShareOrigins(&ix.origins)
			ix.parts = append(ix.parts, p)
		} else {
			before = p.memory.Bytes()
		}
		f.adding = documentID{ix.id, d.new.Fingerprint}
		f.m.o.inject(d.name)
		p.edit().Add(p.memory.Add(d.new, slot))
		f.adding = documentID{}
		p.snapshot = nil
		f.flusher.unflushed.growing += p.memory.Bytes() - before
		f.flusher.unflushed.docs++
		f.m.counters.indexed++
	}
	if d.old != nil {
		if d.old.edit().Remove(d.doc); d.old.live.IsEmpty() {
			f.pruneLocked(ix)
		}
	}
}
