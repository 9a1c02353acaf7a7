package lsm

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/keys"
)

// Iter iterates over ranges of stored keys. It reads the table files directly for as long as that
// works, and continues in Pebble from the same key.
type Iter struct {
	// Direct is nil if Pebble is used. The Iter closes it.
	Direct *tables.Range
	// Open is called at most once. Its caller owns the iterator, which may see later writes than
	// Direct only to keys whose stored values the user of the Iter ignores.
	Open func() (*pebble.Iterator, error)

	pebble       *pebble.Iterator
	lower, upper []byte
	reverse      bool
	err          error
	steps        int // added to the steps of the current source
}

// Seek moves to the first key of [lower, upper) or, in reverse, to the last one. It retains the
// bounds.
func (it *Iter) Seek(lower, upper []byte, reverse bool) bool {
	it.lower, it.upper, it.reverse = lower, upper, reverse
	if it.Direct != nil {
		if ok := it.Direct.Seek(lower, upper, reverse); !it.Direct.Failed() {
			return ok
		}
		it.Close()
	}
	if it.pebble == nil && it.err == nil {
		it.pebble, it.err = it.Open()
		it.steps -= Steps(it.pebble)
	}
	if it.err != nil {
		return false
	}
	if it.pebble.SetBounds(lower, upper); reverse {
		return it.pebble.Last()
	}
	return it.pebble.First()
}

// Next moves to the next key in the direction of Seek.
func (it *Iter) Next() bool {
	switch {
	case it.Direct != nil:
		return it.Direct.Next() || it.Direct.Failed() && it.fallBack(slices.Clone(it.Key()))
	case it.reverse:
		return it.pebble.Prev()
	}
	return it.pebble.Next()
}

// fallBack continues in Pebble, starting with key.
func (it *Iter) fallBack(key []byte) bool {
	if it.Close(); it.reverse {
		return it.Seek(it.lower, append(key, 0), true)
	}
	return it.Seek(key, it.upper, false)
}

// Key returns the current key, which is valid until the next call of another method.
func (it *Iter) Key() []byte {
	if it.Direct != nil {
		return it.Direct.Key()
	}
	return it.pebble.Key()
}

// Value returns the current value, which is valid until the iterator moves.
func (it *Iter) Value() ([]byte, error) {
	if it.Direct != nil {
		if value, ok := it.Direct.Value(); ok {
			return value, nil
		}
		if key := slices.Clone(it.Key()); !it.fallBack(key) || !bytes.Equal(it.Key(), key) {
			if it.Error() == nil {
				it.err = fmt.Errorf("%w: key %x has disappeared during a read", storeerr.ErrCorrupt, key)
			}
			return nil, it.Error()
		}
	}
	value, err := it.pebble.ValueAndErr()
	return value, storeerr.Wrap(err)
}

// Summary describes the current value if it is separated.
func (it *Iter) Summary() keys.Summary {
	if it.Direct != nil {
		return it.Direct.Summary()
	}
	return Summary(it.pebble)
}

// Summary is like Iter.Summary, for a positioned Pebble iterator.
func Summary(it *pebble.Iterator) keys.Summary {
	value := it.LazyValue()
	attribute, separated := value.TryGetShortAttribute()
	if !separated {
		return keys.Summary{}
	}
	return keys.Summary{Len: uint32(value.Len()), Attribute: keys.Attribute(attribute)}
}

// attributeOf implements pebble.ShortAttributeExtractor.
func attributeOf(key []byte, _ int, value []byte) (pebble.ShortAttribute, error) {
	return pebble.ShortAttribute(keys.AttributeOf(key, value)), nil
}

// Error returns the error that has ended the iteration, if any.
func (it *Iter) Error() error {
	if it.err != nil || it.pebble == nil {
		return it.err
	}
	return storeerr.Wrap(it.pebble.Error())
}

// Steps returns the number of key versions that the iterator, which may be nil, has stepped over.
func (it *Iter) Steps() int {
	switch {
	case it == nil:
		return 0
	case it.Direct != nil:
		return it.steps + it.Direct.Steps
	}
	return it.steps + Steps(it.pebble)
}

// Close releases Direct.
func (it *Iter) Close() {
	if it.Direct != nil {
		it.steps += it.Direct.Steps
		it.Direct.Close()
		it.Direct = nil
	}
}
