package tables

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sort"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/blob"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/diskio"
)

// file is a table or blob file. It is closed when no current view includes it, so that its disk
// space is freed when Pebble deletes it. Readers never wait for a descriptor, because their own
// reads in flight may be holding all descriptors.
type file struct {
	diskio.LazyFile
	id uint64 // unique in the process, and not 0
}

var lastFileID atomic.Uint64

var randomReads = []vfs.OpenOption{vfs.RandomReadsOption}

func (s *Set) newFile(name string) file {
	return file{diskio.LazyFile{Limiter: s.files, FS: s.o.FS, Name: name, Options: randomReads, RequestsOnly: true}, lastFileID.Add(1)}
}

// table is a table file.
type table struct {
	metadata atomic.Pointer[tableMetadata] // nil if it is not loaded
	file
}

// tableMetadata is the part of a table that lookups need in memory. It is immutable once published.
type tableMetadata struct {
	filter      filter
	tombstones  []tombstone // sorted, not overlapping
	index       blockIndex
	bytes       int64 // memory used, excluding the filter
	filterBlock block.Handle
}

// tombstone is a range deletion. Its end is exclusive.
type tombstone struct {
	start, end []byte
	seqNum     pebble.SeqNum
}

// deletion returns the range deletion that covers a key, or nil.
func (t *tableMetadata) deletion(key []byte) *tombstone {
	i := t.firstTombstone(key)
	if i == len(t.tombstones) || bytes.Compare(t.tombstones[i].start, key) > 0 {
		return nil
	}
	return &t.tombstones[i]
}

// deletesIn reports whether a range deletion overlaps [from, to).
func (t *tableMetadata) deletesIn(from, to []byte) bool {
	i := t.firstTombstone(from)
	return i < len(t.tombstones) && bytes.Compare(t.tombstones[i].start, to) < 0
}

// firstTombstone returns the index of the first range deletion that ends after key.
func (t *tableMetadata) firstTombstone(key []byte) int {
	return sort.Search(len(t.tombstones), func(i int) bool { return bytes.Compare(t.tombstones[i].end, key) > 0 })
}

// blobFile is a blob file with its index.
type blobFile struct {
	metadata   atomic.Pointer[blobMetadata] // nil if it is not loaded
	valueBytes int64                        // uncompressed
	file
}

type blobMetadata struct {
	index blobIndex
	bytes int64 // memory used
}

// noCloseFile keeps Pebble's readers from closing a file.
type noCloseFile struct{ vfs.File }

func (noCloseFile) Close() error { return nil }

// withFile calls read with the open file. Pebble's decoders panic on some malformed blocks.
func withFile(fs vfs.FS, name string, read func(vfs.File) error) (err error) {
	f, err := fs.Open(name)
	if err != nil {
		return err
	}
	defer func() {
		if p := recover(); p != nil {
			err = panicError(p)
		}
		err = errors.Join(err, f.Close())
	}()
	return read(noCloseFile{f})
}

func newTableReader(f vfs.File, o sstable.ReaderOptions) (*sstable.Reader, error) {
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return nil, err
	}
	return sstable.NewReader(context.Background(), readable, o)
}

// load reads the index and the range deletions.
func (t *tableMetadata) load(f vfs.File, o sstable.ReaderOptions, d *Decoder) error {
	r, err := newTableReader(f, o)
	if err != nil {
		return err
	}
	defer r.Close()
	l, err := r.Layout()
	if err != nil {
		return err
	}
	properties, err := r.ReadPropertiesBlock(context.Background(), nil)
	if err != nil {
		return err
	}
	if err := checkTableFormat(l.Format, properties.KeySchemaName, o.Comparer); err != nil {
		return err
	}
	for _, h := range l.Filter {
		if h.Name != filterName {
			return fmt.Errorf("%w: filter %q", errFormat, h.Name)
		}
		t.filterBlock = h.Handle
	}
	if err := t.loadIndex(f, l.Index, o.Comparer, d); err != nil {
		return err
	}
	t.bytes = t.index.bytes()
	return t.loadTombstones(r)
}

func (t *tableMetadata) loadIndex(f io.ReaderAt, blocks []block.Handle, comparer *pebble.Comparer, d *Decoder) error {
	var b indexBuilder
	var it colblk.IndexIter
	for _, h := range blocks {
		data, err := d.readBlock(f, h)
		if err == nil {
			err = it.Init(comparer, data, sstable.NoTransforms)
		}
		if err != nil {
			return err
		}
		for ok := it.First(); ok; ok = it.Next() {
			h, err := it.BlockHandleWithProperties()
			if err != nil {
				return err
			}
			b.add(it.Separator(), h.Handle)
		}
	}
	t.index = b.finish()
	return nil
}

func (t *tableMetadata) loadTombstones(r *sstable.Reader) error {
	it, err := r.NewRawRangeDelIter(context.Background(), sstable.FragmentIterTransforms{}, sstable.ReadEnv{})
	if it == nil || err != nil {
		return err
	}
	defer it.Close()
	span, err := it.First()
	for ; span != nil; span, err = it.Next() {
		if !span.Empty() {
			t.tombstones = append(t.tombstones, tombstone{bytes.Clone(span.Start), bytes.Clone(span.End), span.LargestSeqNum()})
			t.bytes += int64(64 + len(span.Start) + len(span.End))
		}
	}
	return err
}

func (t *tableMetadata) loadFilter(f vfs.File, d *Decoder) error {
	data, err := d.readBlock(f, t.filterBlock)
	if err != nil {
		return err
	}
	if t.filter = parseFilter(bytes.Clone(data)); t.filter.count == 0 {
		return fmt.Errorf("%w: a filter of %d bytes", errFormat, len(data))
	}
	return nil
}

func (b *blobMetadata) load(f vfs.File, d *Decoder) error {
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return err
	}
	r, err := blob.NewFileReader(context.Background(), readable, blob.FileReaderOptions{})
	if err != nil {
		return err
	}
	defer r.Close()
	if err := checkBlobFormat(f, readable.Size()); err != nil {
		return err
	}
	data, err := d.readBlock(f, r.IndexHandle())
	if err != nil {
		return err
	}
	b.index, b.bytes = decodeBlobIndex(bytes.Clone(data)), int64(len(data))
	return nil
}
