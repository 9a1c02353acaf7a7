// Package tablebuild writes whole slots into sorted tables that Pebble can ingest, with the
// counters and expiry indexes that commits would have written. engine.Builder is its public API.
package tablebuild

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/keys"
)

// Options describes the tables to write.
type Options struct {
	FS         vfs.FS
	Table      sstable.WriterOptions
	TableBytes int64 // target size
	Now        func() time.Time
}

// Writer writes keys, in ascending order, into a series of tables.
type Writer struct {
	o      Options
	prefix string
	paths  []string
	table  *sstable.Writer // nil between tables

	// unmeasured counts the bytes added since the size of the table was last estimated.
	unmeasured int
}

// NewWriter returns a writer whose tables have paths that start with prefix.
func NewWriter(prefix string, o Options) *Writer { return &Writer{o: o, prefix: prefix} }

// Set writes a stored key, which must sort after all earlier ones.
func (w *Writer) Set(key, value []byte) error {
	if w.table == nil {
		path := fmt.Sprintf("%s-%d%s", w.prefix, len(w.paths), storefs.TableSuffix)
		f, err := w.o.FS.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		// Dirty pages count against a cgroup's memory limit, so they are written back early.
		f = vfs.NewSyncingFile(f, vfs.SyncingFileOptions{BytesPerSync: 4 << 20})
		w.table = sstable.NewWriter(objstorageprovider.NewFileWritable(f), w.o.Table)
		w.paths = append(w.paths, path)
	}
	if err := w.table.Set(key, value); err != nil {
		return err
	}
	if w.unmeasured += len(key) + len(value); w.unmeasured < 64<<10 {
		return nil
	}
	w.unmeasured = 0
	if w.table.Raw().EstimatedSize() < uint64(w.o.TableBytes) {
		return nil
	}
	return w.closeTable()
}

func (w *Writer) closeTable() error {
	table := w.table
	if w.table = nil; table == nil {
		return nil
	}
	return table.Close()
}

// Finish makes the tables durable and returns their paths.
func (w *Writer) Finish() (paths []string, err error) {
	if err := w.closeTable(); err != nil {
		return nil, err
	}
	return w.paths, fsutil.SyncDir(w.o.FS, w.o.FS.PathDir(w.prefix))
}

// Abort releases the writer's resources, and does nothing after Finish. The caller removes the
// files.
func (w *Writer) Abort() { _ = w.closeTable() }

// AddSlot writes a slot that consists of strs and of the keys of src, and closes src. No key may be
// in both.
func (w *Writer) AddSlot(strs Strings, src *Source) error {
	return errors.Join(w.addSlot(src.slot, strs, src), src.close())
}

// addSlot writes the kinds of keys in their stored order.
func (w *Writer) addSlot(slot uint16, strs Strings, src *Source) error {
	if strs.Len == 0 && len(src.dbs) == 0 {
		return nil
	}
	counters := src.counters
	countStrings(&counters, strs)
	if err := w.Set(keys.AppendCounters(nil, slot), counters.Append(nil)); err != nil {
		return err
	}
	if err := w.merge(append(src.byDatabase(keys.KindExpiry), stringExpiries(slot, strs))); err != nil {
		return err
	}
	modified := uint32(w.o.Now().Unix())
	if err := w.merge(append(src.byDatabase(keys.KindMeta), stringRecords(slot, strs, modified))); err != nil {
		return err
	}
	return w.merge(src.subKeys())
}

// entryStream returns the next entry in key order, or a nil key at the end. An entry is valid until
// the next call.
type entryStream func() (key, value []byte)

// merge writes the entries of a few streams in key order.
func (w *Writer) merge(streams []entryStream) error {
	type head struct {
		key, value []byte
		next       entryStream
	}
	var heads []head
	for _, next := range streams {
		if key, value := next(); key != nil {
			heads = append(heads, head{key, value, next})
		}
	}
	for len(heads) > 0 {
		least := 0
		for i := 1; i < len(heads); i++ {
			if bytes.Compare(heads[i].key, heads[least].key) < 0 {
				least = i
			}
		}
		h := &heads[least]
		if err := w.Set(h.key, h.value); err != nil {
			return err
		}
		if h.key, h.value = h.next(); h.key == nil {
			heads = slices.Delete(heads, least, least+1)
		}
	}
	return nil
}
