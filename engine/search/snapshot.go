package search

import (
	"cmp"
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/guard"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/source"
)

// A query reads its shard as of one instant between two commits, without blocking writes. From that
// instant on, a commit first copies the values that the query would read from the keys that it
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
	// lostBits is the size of the filter snapshot.lost.
	lostBits = 1 << 20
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
	// lost is a Bloom filter with one hash function, of the keys that changed when memory was full.
	lost     *[lostBits / 64]uint64
	replaced bool // the state of all keys is lost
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

func lostBit(name []byte) (word int, mask uint64) {
	bit := maphash.Bytes(lostSeed, name) % lostBits
	return int(bit / 64), 1 << (bit % 64)
}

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
	saved.err = s.copyKey(t, k, saved)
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

func (s *snapshot) copyKey(t *engine.Txn, k engine.Key, to *savedKey) (err error) {
	defer guard.Recover(&err) // a query must not fail the commit
	t.SetNow(s.now)
	extract := source.ExtractWithin
	if s.values <= quickCopyBytes {
		extract = source.ExtractSmall
	}
	if to.raw, to.found, err = extract(t, k, s.schema, s.values); err != nil || !to.found {
		return err
	}
	if s.loader != nil {
		to.row, to.rowErr = s.loader.LoadWithin(t, k, s.rowBytes)
	}
	if s.payloadBytes > 0 {
		to.payload, err = source.Payload(t, k, s.schema, s.payloadBytes, s.values)
	}
	return err
}

func (s *snapshot) save(name []byte, saved *savedKey) {
	bytes := int64(savedOverhead + len(name) + saved.bytes() + len(saved.payload))
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.phase.Load() == closed:
	case s.memory.Charge(bytes) != nil:
		s.memory.Refund(bytes)
		if s.lost == nil {
			s.lost = new([lostBits / 64]uint64)
		}
		word, mask := lostBit(name)
		s.lost[word] |= mask
	case s.saved == nil:
		s.saved = map[string]*savedKey{string(name): saved}
	default:
		s.saved[string(name)] = saved
	}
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
		if word, mask := lostBit(name); s.lost[word]&mask != 0 {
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
