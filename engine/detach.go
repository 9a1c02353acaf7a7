package engine

import (
	"bytes"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
)

// A transaction that streams its reply must not hold locks while it does, because the client may be
// slow. It therefore releases its locks in the middle of the iteration that produces the reply, and
// reads sub-keys from a snapshot from then on. While the client is not reading, the iteration also
// closes its Pebble iterator, which would pin flushed memtables; the snapshot retains only data on
// disk.

var (
	errDetached = errors.New("engine: a detached transaction can read only sub-keys")
	// ErrAborted is returned by WalkSub after Abort.
	ErrAborted = errors.New("engine: the iteration was aborted")
)

// OnStep registers fn to be called after each sub-key that the outermost WalkSub visits. A nil fn
// removes it. Detach, Pause and Abort may be called only from fn. For the server.
func (t *Txn) OnStep(fn func()) { t.onStep = fn }

// Detach releases the transaction's locks. The transaction must be inside its only iteration and
// must have no writes; otherwise Detach does nothing and returns false. For the server.
//
// Until Attach, the transaction may read only sub-keys of ids that it has already accessed, in one
// iteration at a time. It also blocks Store.Close, so its owner must call Abort when Closing is
// closed.
func (t *Txn) Detach() bool {
	l := &t.locks
	if t.detached || !t.iter.busy || t.set.Len() > 0 || l.world || len(l.writes) > 0 {
		return false
	}
	t.s.closeMu.RLock()
	for _, v := range t.accessed {
		if !slices.ContainsFunc(t.frozen, func(f frozenID) bool { return f.ValueID == v }) {
			t.frozen = append(t.frozen, frozenID{v, t.s.records.Trees().Freeze(v, &t.iter.Iter)})
		}
	}
	t.detached = true
	// Take the snapshot under the slots' locks and after freezing the trees, so that anything
	// drained in between is visible in both the trees and the snapshot.
	t.snap = t.s.db.NewSnapshot()
	t.pointIter.close()
	t.releaseLocks()
	return true
}

// getDetached implements GetSub in a detached transaction, for a sub-key that is not in memory.
func (t *Txn) getDetached(key []byte) ([]byte, bool, error) {
	v, closer, err := t.snap.Get(key)
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		return nil, false, nil
	case err != nil:
		return nil, false, storeerr.Wrap(err)
	}
	v = bytes.Clone(v)
	return v, true, storeerr.Wrap(closer.Close())
}

// detachedIter returns the Pebble iterator for a detached transaction's next iteration.
func (t *Txn) detachedIter(lower, upper []byte) (*pebble.Iterator, error) {
	t.rangeIter.close()
	it, err := t.snap.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	t.rangeIter.it = it
	return it, storeerr.Wrap(err)
}

// Attach ends the detached state after the iteration has finished. It does not reacquire any locks.
// For the server.
func (t *Txn) Attach() {
	if !t.detached {
		return
	}
	t.rangeIter.close()
	t.rangeIter = cachedIter{}
	_ = t.snap.Close()
	t.detached, t.aborted, t.snap, t.paused = false, false, nil, false
	clear(t.frozen)
	t.frozen = t.frozen[:0]
	t.invalidateLayers()
	t.s.closeMu.RUnlock()
}

// Pause closes the Pebble iterator of a detached transaction, so that it pins no memtables until
// the iteration resumes. For the server.
func (t *Txn) Pause() {
	if !t.detached || t.paused {
		return
	}
	// If this iteration does not read Pebble, any open iterator is from an earlier one.
	if it := t.iter.Store(); it != nil {
		if it.Error() != nil {
			return // keep the iterator, so that the iteration returns its error
		}
		t.paused = true
		t.iter.Suspend()
		it.Close()
	}
	t.releaseReader()
	t.rangeIter.close()
}

// runOnStep calls the OnStep function, and restores the iterator's position if that paused the
// iteration.
func (t *Txn) runOnStep(w *subIter) (err error) {
	t.onStep()
	switch {
	case t.aborted:
		return ErrAborted
	case !t.paused:
		return nil
	}
	t.paused = false
	w.store = lsm.Iter{Open: w.openPebble}
	w.Resume(&w.store)
	return w.store.Error()
}

// Abort ends the iteration of a detached transaction.
func (t *Txn) Abort() { t.aborted = true }

// Closing returns a channel that is closed when the store starts to close.
func (s *Store) Closing() <-chan struct{} { return s.stop }
