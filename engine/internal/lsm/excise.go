package lsm

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
)

// exciseFlushTimeout limits how long ExciseAt, which delays all commits, waits for a flush.
const exciseFlushTimeout = 10 * time.Second

// ExciseAt removes spans from all tables without reading the data in them, and invalidates the open
// snapshots. The log record that ends at off must make their keys obsolete, and must be applied
// next. The log is synced before the MANIFEST, so that record is replayed after a crash.
func (d *DB) ExciseAt(spans []pebble.KeyRange, off uint64) error {
	// An excision is durable at once. The reach must be durable first, or the log could be rewound
	// to an offset at which the keys still existed.
	b := d.NewBatch()
	if err := errors.Join(d.ApplyAt(b, keys.ReachedDirectKey, off), b.Close()); err != nil {
		return err
	}
	flushed, err := d.AsyncFlush()
	if err != nil {
		return storeerr.Wrap(err)
	}
	select {
	case <-flushed:
	case <-d.o.Failure.Done():
		return d.o.Failure.Err()
	case <-time.After(exciseFlushTimeout):
		return errors.New("engine: timed out waiting for a flush")
	}
	d.excisions.Add(1)
	defer d.filesChanged()
	for _, span := range spans {
		err = errors.Join(err, storeerr.Wrap(d.Excise(context.Background(), span)))
	}
	return err
}

// Rewrite compacts the tables that use a file into new files. f must come from Files.Lookup.
func (d *DB) Rewrite(ctx context.Context, f File) error {
	for _, table := range f.Keys {
		next := append(slices.Clone(table.First), 0)
		if err := d.touch(table.First, next); err != nil {
			return err
		}
		if err := d.Compact(ctx, table.First, next, false); err != nil {
			return storeerr.Wrap(err)
		}
	}
	return nil
}

// touch writes a key's current state again, because a compaction rewrites a table only if another
// one overlaps it. next is the key's immediate successor.
func (d *DB) touch(key, next []byte) error {
	return d.writeExclusively(func(b *pebble.Batch) error {
		value, err := d.GetCopy(key)
		if value != nil {
			err = b.Set(key, value, nil)
		} else if err == nil { // a table's bound need not be a valid point key
			err = b.DeleteRange(key, next, nil)
		}
		return err
	})
}

var errExcised = errors.New("engine: the read was interrupted by the removal of damaged data; try again")

// Snapshot is a Pebble snapshot whose reads fail after ExciseAt, instead of missing keys. Iterators
// that are already open remain valid.
type Snapshot struct {
	*pebble.Snapshot
	db        *DB
	excisions uint64
}

// NewSnapshot returns a snapshot. The caller must hold the locks of the slots that it will read.
func (d *DB) NewSnapshot() *Snapshot {
	return &Snapshot{db: d, excisions: d.excisions.Load(), Snapshot: d.DB.NewSnapshot()}
}

// Err returns an error if the snapshot may have lost keys.
func (s *Snapshot) Err() error {
	if s.db.excisions.Load() != s.excisions {
		return errExcised
	}
	return nil
}

// Get is like DB.Get.
func (s *Snapshot) Get(key []byte) ([]byte, io.Closer, error) {
	value, closer, err := checkedValue(s.Snapshot.Get(key))
	if errors.Is(err, pebble.ErrNotFound) && s.Err() != nil {
		err = errExcised
	}
	return value, closer, err
}

// NewIter is like pebble.Snapshot.NewIter.
func (s *Snapshot) NewIter(o *pebble.IterOptions) (*pebble.Iterator, error) {
	it, err := s.Snapshot.NewIter(o)
	if err == nil && s.Err() != nil {
		return nil, errors.Join(errExcised, it.Close())
	}
	return it, err
}
