package lsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/diskio"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
)

// PointReads are the options of an iterator for lookups. Pebble's Get skips the Bloom filters of
// the last level, which holds most keys, so each SET of a new key would read a block from there.
// They must not be modified.
var PointReads = &pebble.IterOptions{UseL6Filters: true, KeyTypes: pebble.IterKeyTypePointsOnly}

// Lookup returns the value of a key, which is valid until closer is closed. If the key is absent,
// closer is nil.
func (d *DB) Lookup(key []byte) (value []byte, closer io.Closer, err error) {
	it, err := d.NewIter(PointReads)
	if err != nil {
		return nil, nil, storeerr.Wrap(err)
	}
	if it.SeekPrefixGE(key) && bytes.Equal(it.Key(), key) {
		if value, err = it.ValueAndErr(); err == nil {
			return value, it, nil
		}
	}
	if closeErr := it.Close(); err == nil { // if err is set, closeErr only repeats it
		err = closeErr
	}
	if err != nil {
		if value, err = d.RetryLookup(key, err); value != nil {
			return value, io.NopCloser(nil), nil
		}
	}
	return nil, nil, err
}

// RetryLookup retries a lookup in which an iterator has failed with cause. Get opens no file that
// is older than the key's newest version, so a value that was written after a file was corrupted
// stays readable. A bounded iterator reads no Bloom filter, and no file that cannot have the key.
func (d *DB) RetryLookup(key []byte, cause error) ([]byte, error) {
	if pebble.IsCorruptionError(cause) || diskio.IsMediaError(cause) || errors.Is(cause, io.EOF) || errors.Is(cause, iofs.ErrNotExist) {
		if value, err := d.getCopy(key); err == nil {
			return value, nil
		}
		if value, err := d.seekCopy(key, false); err == nil {
			return value, nil
		}
	}
	return nil, storeerr.Wrap(cause)
}

// seekCopy is like GetCopy, but uses a bounded iterator. If durable is set, it considers only
// flushed data.
func (d *DB) seekCopy(key []byte, durable bool) ([]byte, error) {
	it, err := d.NewIter(&pebble.IterOptions{
		LowerBound:                key,
		UpperBound:                append(slices.Clone(key), 0),
		OnlyReadGuaranteedDurable: durable,
	})
	if err != nil {
		return nil, storeerr.Wrap(err)
	}
	defer it.Close()
	if !it.First() {
		return nil, storeerr.Wrap(it.Error())
	}
	v, err := it.ValueAndErr()
	if err != nil {
		return nil, storeerr.Wrap(err)
	}
	return append([]byte{}, v...), nil
}

// Get is like pebble.DB.Get, but returns an error if the value cannot be read.
func (d *DB) Get(key []byte) ([]byte, io.Closer, error) { return checkedValue(d.DB.Get(key)) }

// checkedValue takes the results of one of Pebble's Get methods. For an unreadable value in a blob
// file, those return an empty value and no error, which only Close reports.
func checkedValue(value []byte, closer io.Closer, err error) ([]byte, io.Closer, error) {
	if err != nil || len(value) > 0 {
		return value, closer, err
	}
	if err := closer.Close(); err != nil {
		return nil, nil, err
	}
	return []byte{}, io.NopCloser(nil), nil
}

// GetCopy returns a copy of a key's value, or nil if the key is absent.
func (d *DB) GetCopy(key []byte) ([]byte, error) {
	value, err := d.getCopy(key)
	if pebble.IsCorruptionError(err) { // possibly only in a filter
		return d.seekCopy(key, false)
	}
	return value, err
}

func (d *DB) getCopy(key []byte) ([]byte, error) {
	v, closer, err := d.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, storeerr.Wrap(err)
	}
	defer closer.Close()
	return append([]byte{}, v...), nil
}

// ValueLen returns the length of a key's value without reading the value, or 0 if the key is
// absent.
func (d *DB) ValueLen(key []byte) (n int, err error) {
	it, err := d.NewIter(PointReads)
	if err != nil {
		return 0, storeerr.Wrap(err)
	}
	if it.SeekPrefixGE(key) && bytes.Equal(it.Key(), key) {
		v := it.LazyValue()
		n = v.Len()
	}
	if err := it.Close(); err != nil {
		value, err := d.RetryLookup(key, err)
		return len(value), err
	}
	return n, nil
}

// AppliedOffset returns the offset up to which Pebble contains all of the log. If durable is set,
// it considers only flushed data.
func (d *DB) AppliedOffset(durable bool) (uint64, error) {
	return d.storedOffset(keys.AppliedKey, durable)
}

// Reach returns a log offset, at least applied, such that Pebble has no data from after it.
func (d *DB) Reach(applied uint64) (uint64, error) {
	reach := applied
	for _, key := range [][]byte{keys.ReachedDirectKey, keys.ReachedDrainKey} {
		off, err := d.storedOffset(key, false)
		if err != nil {
			return 0, err
		}
		reach = max(reach, off)
	}
	return reach, nil
}

// storedOffset reads a log offset from a node-local key. It returns 0 if the key is absent.
func (d *DB) storedOffset(key []byte, durable bool) (uint64, error) {
	v, err := d.seekCopy(key, durable)
	if v == nil {
		return 0, err
	}
	if len(v) != 8 {
		return 0, fmt.Errorf("%w: an offset of %d bytes", storeerr.ErrCorrupt, len(v))
	}
	return binary.BigEndian.Uint64(v), nil
}

// Steps returns the number of key versions that an iterator, which may be nil, has stepped over
// since it was opened.
func Steps(it *pebble.Iterator) int {
	if it == nil {
		return 0
	}
	s := it.Stats()
	return s.ForwardStepCount[pebble.InternalIterCall] + s.ReverseStepCount[pebble.InternalIterCall]
}
