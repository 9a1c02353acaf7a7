package segment

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// A table ends when it reaches either of these limits. Its Bloom filter is a single block,
	// which must be small relative to the cache.
	maxTableBytes = 64 << 20
	maxTableKeys  = 256 << 10
	// maxDeferredBytes is how much a deferredWriter holds in memory.
	maxDeferredBytes = 512 << 10
)

// tableWriter writes keys in ascending order to temporary tables. After an error, which err holds,
// it does nothing.
type tableWriter struct {
	db          *DB
	table       *sstable.Writer
	keys, bytes int // in table, before compression
	paths       []string
	size        int64 // of the finished tables
	err         error
}

// reserve makes table ready for a key, and reports whether it succeeded.
func (w *tableWriter) reserve(size int) bool {
	if w.keys >= maxTableKeys || w.bytes >= maxTableBytes {
		_ = w.finish() // sets err
	}
	if w.table == nil && w.err == nil {
		fs := w.db.o.FS
		path := fs.PathJoin(w.db.tempDir, fmt.Sprintf("%06d.sst", w.db.tempFiles.Add(1)))
		var f vfs.File
		if f, w.err = fs.Create(path, vfs.WriteCategoryUnspecified); w.err == nil {
			f = vfs.NewSyncingFile(f, vfs.SyncingFileOptions{BytesPerSync: 1 << 20})
			w.table = sstable.NewWriter(objstorageprovider.NewFileWritable(f), w.db.tableOptions)
			w.paths = append(w.paths, path)
		}
	}
	w.keys, w.bytes = w.keys+1, w.bytes+size
	return w.err == nil
}

func (w *tableWriter) set(key, value []byte) {
	if w.reserve(len(key) + len(value)) {
		w.err = w.table.Set(key, value)
	}
}

func (w *tableWriter) delete(key []byte) {
	if w.reserve(len(key)) {
		w.err = w.table.Delete(key)
	}
}

// setBitmap compresses b in place, and writes it.
func (w *tableWriter) setBitmap(key []byte, b *roaring.Bitmap) {
	b.RunOptimize()
	value, err := b.ToBytes()
	w.err = cmp.Or(w.err, err)
	w.set(key, value)
}

// finish completes and syncs the current table, and returns the writer's first error.
func (w *tableWriter) finish() error {
	if w.table == nil {
		return w.err
	}
	if w.err = cmp.Or(w.err, w.table.Close()); w.err == nil {
		var meta *sstable.WriterMetadata
		if meta, w.err = w.table.Metadata(); w.err == nil {
			w.size += int64(meta.Size)
		}
	}
	w.table, w.keys, w.bytes = nil, 0, 0
	return w.err
}

// discard deletes the tables in paths.
func (w *tableWriter) discard() {
	_ = w.finish() // only closes the file
	w.db.removeTemp(w.paths)
	w.paths = nil
}

func (db *DB) removeTemp(paths []string) {
	for _, path := range paths {
		_ = db.o.FS.Remove(path) // the next start deletes what remains
	}
}

// deferredWriter buffers keys that sort after the keys that another writer is still receiving. It
// starts separate tables only when the keys outgrow its buffer, so that a small segment is one
// file.
type deferredWriter struct {
	own     tableWriter
	buf     []byte // keys and values, each with its length
	spilled bool
}

func (d *deferredWriter) set(key, value []byte) {
	if !d.spilled && len(d.buf)+len(key)+len(value) > maxDeferredBytes {
		d.spilled = true
		d.replay(&d.own)
	}
	if d.spilled {
		d.own.set(key, value)
		return
	}
	d.buf = append(binary.AppendUvarint(d.buf, uint64(len(key))), key...)
	d.buf = append(binary.AppendUvarint(d.buf, uint64(len(value))), value...)
}

func (d *deferredWriter) replay(w *tableWriter) {
	for in := newDecoder(d.buf); in.Len() > 0; {
		w.set(in.Bytes(in.Uvarint()), in.Bytes(in.Uvarint()))
	}
	d.buf = nil
}

// appendTo appends the deferred keys to w. w must already have all keys that sort before them.
func (d *deferredWriter) appendTo(w *tableWriter) {
	if !d.spilled {
		d.replay(w)
		return
	}
	d.own.err = cmp.Or(w.finish(), d.own.err)
	d.own.paths, d.own.size = append(w.paths, d.own.paths...), w.size+d.own.size
	*w, d.own = d.own, tableWriter{db: w.db}
}
