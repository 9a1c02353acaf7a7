package delta

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"golang.org/x/sync/errgroup"
)

// maxReaders is the number of bases that are read at a time.
const maxReaders = 32

// Resolver turns the deltas in a sequence of operations into whole values: Add each delta, Load the
// bases, and then Resolve all operations in order. The zero value is empty.
type Resolver struct {
	// Coalesce omits all deltas of a key but the last. The sequence must then be applied
	// atomically.
	Coalesce bool

	keys    map[string]*entry
	bytes   int
	scratch []byte
}

// entry is a key that has deltas.
type entry struct {
	value     []byte
	pending   int // deltas that have yet to be resolved
	maxLen    int // of their results
	needsBase bool
}

// Add announces a delta.
func (r *Resolver) Add(key []byte, d Delta) {
	e := r.keys[string(key)]
	if e == nil {
		if r.keys == nil {
			r.keys = map[string]*entry{}
		}
		baseLen, _ := d.inspect()
		e = &entry{needsBase: baseLen > 0}
		r.keys[string(key)] = e
	}
	growth := max(d.Len()-e.maxLen, 0)
	e.pending, e.maxLen, r.bytes = e.pending+1, e.maxLen+growth, r.bytes+growth
}

// Bytes estimates the memory that the bases will take.
func (r *Resolver) Bytes() int { return r.bytes }

// Load gets the values from before the sequence. It tries cached, unless that is nil, and calls
// read concurrently for the other keys. Both return a copy, or nil if there is no value.
func (r *Resolver) Load(cached func(key []byte) (value []byte, known bool), read func(key []byte) ([]byte, error)) error {
	var missing [][]byte
	for key, e := range r.keys {
		known := !e.needsBase
		if !known && cached != nil {
			e.value, known = cached([]byte(key))
		}
		if !known {
			missing = append(missing, []byte(key))
		}
	}
	var group errgroup.Group
	var taken atomic.Int64
	for range min(len(missing), maxReaders) {
		group.Go(func() error {
			for i := int(taken.Add(1)) - 1; i < len(missing); i = int(taken.Add(1)) - 1 {
				value, err := read(missing[i])
				if err != nil {
					return err
				}
				if e := r.keys[string(missing[i])]; len(value) <= maxBaseRatio*e.maxLen {
					e.value = value
				}
			}
			return nil
		})
	}
	return group.Wait()
}

// Resolve calls emit for the next operations of the sequence, which have Pebble's batch format. A
// delta becomes a write of its result, or is emitted unchanged if its base is missing. Deltas that
// were not added are omitted. The slices are valid only during the call.
//
// Deletions need no attention, because a delta that follows one has an empty base.
func (r *Resolver) Resolve(ops []byte, emit func(kind pebble.InternalKeyKind, key, value []byte) error) error {
	for reader := batchrepr.Reader(ops); ; {
		kind, key, value, ok, err := reader.Next()
		if !ok {
			return err
		}
		switch e := r.keys[string(key)]; {
		case kind == Kind && e == nil:
			continue
		case kind == Kind:
			if r.apply(e, value) {
				kind, value = pebble.InternalKeyKindSet, e.value
			}
			if e.pending--; r.Coalesce && e.pending > 0 {
				continue
			}
		case kind == pebble.InternalKeyKindSet && e != nil && e.pending > 0:
			e.value = append(e.value[:0], value...)
		}
		if err := emit(kind, key, value); err != nil {
			return err
		}
	}
}

// apply reports whether the entry has the delta's result afterwards.
func (r *Resolver) apply(e *entry, d Delta) (ok bool) {
	if r.scratch, ok = d.Apply(r.scratch, e.value); ok {
		e.value = append(e.value[:0], r.scratch...)
	}
	return ok || d.Yields(e.value)
}
