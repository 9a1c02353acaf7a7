package engine

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
)

// TableWriter writes slots, in ascending order, into a series of tables for Builder.Assemble.
// Different writers can run concurrently.
type TableWriter struct {
	b      *Builder
	prefix string
	paths  []string
	table  *sstable.Writer // nil between tables

	// unmeasured counts the bytes added since the size of the table was last estimated.
	unmeasured int
}

// NewTableWriter returns a writer whose tables have paths that start with prefix.
func (b *Builder) NewTableWriter(prefix string) *TableWriter {
	return &TableWriter{b: b, prefix: prefix}
}

// AddLibraries copies the function libraries of a store. No slot may follow.
func (w *TableWriter) AddLibraries(from *Store) error {
	if text := from.Libraries(); text != nil {
		return w.set(keys.LibrariesKey, *text)
	}
	return nil
}

func (w *TableWriter) set(key, value []byte) error {
	if w.table == nil {
		path := fmt.Sprintf("%s-%d%s", w.prefix, len(w.paths), tableSuffix)
		f, err := w.b.o.FS.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		// Dirty pages count against a cgroup's memory limit, so they are written back early.
		f = vfs.NewSyncingFile(f, vfs.SyncingFileOptions{BytesPerSync: 4 << 20})
		w.table = sstable.NewWriter(objstorageprovider.NewFileWritable(f), w.b.tableOptions)
		w.paths = append(w.paths, path)
	}
	if err := w.table.Set(key, value); err != nil {
		return err
	}
	if w.unmeasured += len(key) + len(value); w.unmeasured < 64<<10 {
		return nil
	}
	w.unmeasured = 0
	if w.table.Raw().EstimatedSize() < uint64(w.b.tableBytes) {
		return nil
	}
	return w.closeTable()
}

func (w *TableWriter) closeTable() error {
	table := w.table
	if w.table = nil; table == nil {
		return nil
	}
	return table.Close()
}

// Finish makes the tables durable and returns their paths.
func (w *TableWriter) Finish() (paths []string, err error) {
	if err := w.closeTable(); err != nil {
		return nil, err
	}
	return w.paths, syncDir(w.b.o.FS, w.b.o.FS.PathDir(w.prefix))
}

// Abort releases the writer's resources, and does nothing after Finish. The caller removes the
// files.
func (w *TableWriter) Abort() { _ = w.closeTable() }
