package manyfiles

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/keys"
)

// Writes go to the first writtenSlots slots, which have writtenFiles tables in every store. The
// compactions are therefore the same, and only the number of other files differs, as it would
// between a small store and a large one.
const (
	writtenSlots = keys.Slots / 16
	writtenFiles = fewFiles / 16
)

type quietLogger struct{ pebble.Logger }

func (quietLogger) Infof(string, ...any) {}

// storeOptions returns options that match the last level of a node's store.
func storeOptions() *pebble.Options {
	comparer := *pebble.DefaultComparer
	comparer.Name = "cairn.v2"
	o := &pebble.Options{
		Comparer: &comparer, FormatMajorVersion: pebble.FormatValueSeparation, Logger: quietLogger{pebble.DefaultLogger},
		DisableWAL: true, DisableAutomaticCompactions: true, DisableTableStats: true,
	}
	o.Levels[0] = pebble.LevelOptions{BlockSize: 8 << 10, FilterPolicy: bloom.FilterPolicy(10)}
	o.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionFastest })
	o.EnsureDefaults()
	return o
}

// split copies the data directory of a stopped node, and rewrites its store as about the given
// number of tables in the last level.
func split(ctx context.Context, from, to string, records, files int) error {
	store := filepath.Join(to, harness.StoreDir)
	if err := errors.Join(harness.CloneData(from, to), os.RemoveAll(store)); err != nil {
		return err
	}
	o := storeOptions()
	o.ReadOnly = true
	source, err := pebble.Open(filepath.Join(from, harness.StoreDir), o)
	if err != nil {
		return err
	}
	defer source.Close()
	it, err := source.NewIter(nil)
	if err != nil {
		return err
	}
	defer it.Close()
	perSlot := float64(records)/keys.Slots + 1 // with the slot's counters
	s := splitter{it: it, dir: to, options: o.MakeWriterOptions(0, source.TableFormat())}
	it.First()
	if err := errors.Join(
		s.copyUntil(keys.AppendSlot(nil, writtenSlots), perSlot*writtenSlots/writtenFiles),
		s.copyUntil(keys.NodePrefix, perSlot*(keys.Slots-writtenSlots)/float64(files-writtenFiles)),
		s.copyUntil(nil, float64(records)),
	); err != nil {
		return err
	}
	target, err := pebble.Open(store, storeOptions())
	if err != nil {
		return err
	}
	return errors.Join(target.Ingest(ctx, s.paths), target.Close())
}

// splitter copies the keys of an iterator to new tables.
type splitter struct {
	it      *pebble.Iterator
	dir     string
	options sstable.WriterOptions
	paths   []string
}

// unsyncedFile saves a disk flush for each table.
type unsyncedFile struct{ vfs.File }

func (unsyncedFile) Sync() error { return nil }

// copyUntil copies the keys before end, or all if it is nil, at an average of perTable to a table.
func (s *splitter) copyUntil(end []byte, perTable float64) error {
	more := func() bool { return s.it.Valid() && (end == nil || bytes.Compare(s.it.Key(), end) < 0) }
	for due := 0.0; more(); {
		path := filepath.Join(s.dir, fmt.Sprintf("%d.sst", len(s.paths)))
		f, err := vfs.Default.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		s.paths = append(s.paths, path)
		w := sstable.NewWriter(objstorageprovider.NewFileWritable(unsyncedFile{f}), s.options)
		for due += max(perTable, 1); due > 0 && more() && err == nil; due-- {
			var value []byte
			if value, err = s.it.ValueAndErr(); err == nil {
				err = w.Set(s.it.Key(), value)
			}
			s.it.Next()
		}
		if err := errors.Join(err, w.Close()); err != nil {
			return err
		}
	}
	return s.it.Error()
}
