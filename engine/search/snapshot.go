package search

import (
	"cmp"
	"errors"
	"hash/maphash"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/guard"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/source"
)

// A query reads its shard as of one instant between two commits, without locking all its keys. From
// that instant on, a commit first copies the values that the query would read from the keys that it
// changes. The query uses these copies instead of the keys, and instead of any documents that the
// index has made from their later states.
//
// Invariant: while its slot is locked, a covered key is unchanged, or is in saved, or is in lost.
// Once the view is open, a key that did not exist is exempt, because it cannot match.

// ErrSnapshot means that a query needs an earlier state of a key, which it no longer has. Its text
// is the reply to the client.
var ErrSnapshot = errors.New("TRYAGAIN the database was flushed during the query, or more keys changed than " +
	"search-memory can preserve; run it again, load fewer fields, or raise search-memory")

const (
	// quickCopyBytes limits the copy of a key in a query's first attempt. Most changed keys are not
	// in the result, and a larger copy would delay their writers.
	quickCopyBytes = 256 << 10
	// savedOverhead is the memory of an entry of snapshot.saved, beyond its name and values.
	savedOverhead = 192
	// maxLost limits snapshot.lost to about 1 MiB.
	maxLost = 50_000
)

// snapshot implements engine.Observer.
type snapshot struct {
	schema           *schema.Schema
	slots            *index.SlotSet // nil for all slots
	loader           *source.Loader // nil if the query returns no fields
	payloadBytes     int            // of the query's payload, or 0
	values, rowBytes int            // the limits of a copy
	now              int64          // the time for expiry, in Unix milliseconds
	stop             func()

	phase atomic.Int32

	mu     sync.Mutex
	saved  map[string]*savedKey
	memory plan.Account
	// lost has the hashes of the names of the changed keys that did not fit in memory.
	lost     map[uint64]struct{}
	replaced bool // the state of all keys is lost, except for those in saved
}

// The phases of a query, each of which needs less of a changed key.
const (
	opening  = iota // the view must be corrected for every key
	matching        // only existing keys matter
	loading         // the fingerprint stands for the indexed values
	closed
)

// savedKey is the state of a key at the start of a query.
type savedKey struct {
	stored
	payload []byte
	// err is set if the indexed values or the payload could not be copied, and rowErr if the row
	// could not.
	err, rowErr error
}

var lostSeed = maphash.MakeSeed()

// openSnapshot sets x.snapshot to the current state, for x.schema and x.loader.
func (x *run) openSnapshot() {
	s := &snapshot{schema: x.schema, slots: x.q.Slots, loader: x.loader, payloadBytes: len(x.q.Payload)}
	s.memory.Limit = x.limits.MaxBytes
	if s.values, s.rowBytes = x.readLimits(); !x.retried {
		s.memory.Shared = &x.shard.preserved
		if !x.streams {
			s.values, s.rowBytes = min(s.values, quickCopyBytes), min(s.rowBytes, quickCopyBytes)
		}
	}
	x.txn.Lock(nil, false)
	defer x.txn.Discard()
	s.now = x.txn.Now()
	s.stop, x.snapshot = x.txn.Observe(x.q.DB, s), s
}

// closeSnapshot ends the copying. It is idempotent.
func (x *run) closeSnapshot() {
	if s := x.snapshot; s != nil {
		x.snapshot = nil
		s.stop()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.phase.Store(closed)
		s.memory.Release()
	}
}

// enter starts a later phase. s may be nil.
func (s *snapshot) enter(phase int32) {
	if s != nil {
		s.phase.Store(phase)
	}
}

// Changing copies a key before its first change.
func (s *snapshot) Changing(t *engine.Txn, k engine.Key) {
	if !s.schema.Covers(k.Name) || s.slots != nil && !s.slots.Has(k.Slot) {
		return
	}
	if known, err := s.find(k.Name); known != nil || err != nil {
		return
	}
	saved := new(savedKey)
	saved.err = s.copyKey(t, k, saved, s.available())
	t.Discard()
	phase := s.phase.Load()
	if phase > opening && !saved.found && saved.err == nil {
		return
	}
	if phase >= loading && saved.found {
		saved.fingerprint, saved.raw = saved.raw.Fingerprint(), nil
	}
	s.save(k.Name, saved)
}

// available returns the memory for the next copy. An idle cursor keeps its copies for minutes, so it
// must leave memory for other queries.
func (s *snapshot) available() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int(min(s.memory.FairShare(), math.MaxInt32))
}

// copyKey reports ErrSnapshot as soon as it is clear that the indexed values or the row exceed the
// available bytes, because the commit waits for the copy.
func (s *snapshot) copyKey(t *engine.Txn, k engine.Key, to *savedKey, available int) (err error) {
	defer guard.Recover(&err) // a query must not fail the commit
	t.SetNow(s.now)
	extract := source.ExtractWithin
	if s.values <= quickCopyBytes {
		extract = source.ExtractSmall
	}
	to.raw, to.found, err = extract(t, k, s.schema, min(s.values, available))
	if errors.Is(err, source.ErrTooLarge) && available < s.values {
		return ErrSnapshot
	}
	if err != nil || !to.found {
		return err
	}
	if s.loader != nil {
		to.row, to.rowErr = s.copyRow(t, k, available)
	}
	if s.payloadBytes > 0 {
		to.payload, err = source.Payload(t, k, s.schema, s.payloadBytes, s.values)
	}
	return err
}

func (s *snapshot) copyRow(t *engine.Txn, k engine.Key, available int) (expr.Row, error) {
	if s.loader.WholeKeyExceeds(t, k, available) {
		return nil, ErrSnapshot
	}
	row, err := s.loader.LoadWithin(t, k, min(s.rowBytes, available))
	if errors.Is(err, source.ErrTooLarge) && available < s.rowBytes {
		err = ErrSnapshot
	}
	return row, err
}

func (s *snapshot) save(name []byte, saved *savedKey) {
	bytes := int64(savedOverhead + len(name) + saved.bytes() + len(saved.payload))
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.phase.Load() == closed:
	case errors.Is(saved.err, ErrSnapshot) || bytes > s.memory.FairShare():
		s.lose(name)
	case s.memory.Charge(bytes) != nil: // other queries have just taken the memory
		s.memory.Refund(bytes)
		s.lose(name)
	case s.saved == nil:
		s.saved = map[string]*savedKey{string(name): saved}
	default:
		s.saved[string(name)] = saved
	}
}

// lose records that a key has changed without a copy. The caller must hold mu.
func (s *snapshot) lose(name []byte) {
	if s.replaced || len(s.lost) == maxLost {
		s.lost, s.replaced = nil, true
		return
	}
	if s.lost == nil {
		s.lost = map[uint64]struct{}{}
	}
	s.lost[maphash.Bytes(lostSeed, name)] = struct{}{}
}

// Replaced gives up the state of all keys.
func (s *snapshot) Replaced() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replaced = true
}

// find returns the saved state of a key, or nil if the key is unchanged. The caller must hold the
// lock of its slot. s may be nil.
func (s *snapshot) find(name []byte) (*savedKey, error) {
	if s == nil {
		return nil, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if saved := s.saved[string(name)]; saved != nil {
		return saved, nil
	}
	if s.replaced {
		return nil, ErrSnapshot
	}
	if s.lost != nil {
		if _, lost := s.lost[maphash.Bytes(lostSeed, name)]; lost {
			return nil, ErrSnapshot
		}
	}
	return nil, nil
}

// changed returns the names of all keys that have changed so far. s may be nil.
func (s *snapshot) changed() (names [][]byte, err error) {
	if s == nil {
		return nil, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.replaced || s.lost != nil {
		return nil, ErrSnapshot
	}
	for name := range s.saved {
		names = append(names, []byte(name))
	}
	return names, nil
}

// state returns the saved state as run.readWithin would have read it.
func (s *snapshot) state(saved *savedKey, withRow bool) (stored, error) {
	doc, err := saved.stored, saved.err
	if err != nil {
		doc = stored{}
	} else if withRow {
		doc.row, err = slices.Clone(doc.row), saved.rowErr
	}
	if errors.Is(err, source.ErrTooLarge) && s.values <= quickCopyBytes {
		err = ErrSnapshot
	}
	return doc, err
}

// readLimits returns the limits for the indexed and the returned values of one key.
func (x *run) readLimits() (values, rowBytes int) {
	values, _ = x.shard.indexes.DocumentLimits()
	return values, int(min(cmp.Or(x.limits.MaxBytes, source.MaxBytes), source.MaxBytes))
}
