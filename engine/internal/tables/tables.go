// Package tables serves lookups, ranges and scans directly from Pebble's table and blob files.
//
// Pebble's own read path is blocking, needs an iterator, and passes every block through the block
// cache. Keys are scattered by hash, so cached data blocks are rarely read again, yet they evict
// the filters and indexes. This package pins the filters and a compact form of the indexes in
// memory. A lookup is a state machine that returns the next block that it needs, so its caller can
// keep many reads in flight.
//
// A lookup sees a view: the tables of one Pebble version, and the hashes of the keys that were
// applied to the memtables and may be missing from those tables. A view stays correct while Pebble
// flushes and compacts, so new views are built in the background. This holds only if every write
// goes through Set.Apply.
//
// Pebble remains the source of truth. A read that this package cannot serve (a key in a memtable, a
// table that is not loaded, an I/O error, corruption) falls back to Pebble. Errors are also counted
// and reported, because Pebble may never read the block that has caused one.
package tables

import (
	"bytes"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/blob"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/cpu"

	"github.com/cairndb/cairn/engine/internal/diskio"
	"github.com/cairndb/cairn/engine/wake"
)

// Options configure a Set.
type Options struct {
	FS  vfs.FS
	Dir string
	// Reader are Pebble's options for reading tables. The comparer must order keys bytewise and
	// must not split them, and the formats must be those of SetFormat.
	Reader sstable.ReaderOptions
	// MemoryBytes bounds the filters and indexes. The last level's filters are dropped first.
	MemoryBytes int64
	// BufferedBytes limits how much of the files, starting at the top level, is read through the
	// page cache. The memory used by the filters and indexes is subtracted from it. The remaining
	// files are read with direct I/O.
	BufferedBytes int64
	// SpareBytes, if not nil, returns the memory that is now left to the page cache, which raises
	// that limit.
	SpareBytes func() int64
	// CacheBytes bounds the cached blocks of sub-keys. OnCacheUse, if not nil, is called before the
	// first one is cached.
	CacheBytes int64
	OnCacheUse func()
	// MaxOpenFiles bounds the files that lookups and scans have open. Run opens one more.
	MaxOpenFiles int
	// OnMemory, if not nil, is called when the memory that filters and indexes take has changed.
	OnMemory func(bytes int64)
	// OnReads, if not nil, is called by Run from time to time while blocks are being read, with the
	// total number of reads.
	OnReads func(total uint64)
	// OnError, if not nil, is called from any goroutine for each error in a file.
	OnError func(path string, cause Cause, err error)
}

// Set represents the files of one Pebble database. It is safe for concurrent use.
type Set struct {
	o     Options
	view  atomic.Pointer[view]
	files *diskio.Limiter
	// changed wakes Run.
	changed chan struct{}
	// busy makes Run call OnReads and check SpareBytes.
	busy chan struct{}
	// flushed is the largest sequence number in a finished flush.
	flushed atomic.Uint64
	_       cpu.CacheLinePad // every lookup reads view
	// blockReads counts the reads of lookups and ranges. One may cover several adjacent blocks.
	blockReads atomic.Uint64
	errors     [causes]atomic.Uint64
	cache      blockCache

	mu   sync.Mutex  // serializes changes of the view and its generations
	open *generation // receives small batches, or nil
	// published is the value of flushed that the view's layout includes.
	published uint64
}

// view is immutable, except that keys are added to its generations, and that the metadata of its
// files may be loaded or dropped.
type view struct {
	*layout     // nil until Run has built one
	generations []*generation
}

// layout lists the files of one Pebble version.
type layout struct {
	// runs are the sublevels of level 0 and the other levels, newest first. The tables of a run are
	// sorted and do not overlap.
	runs         [][]runEntry
	blobs        []blobEntry // sorted by ID
	stats        Stats
	decodedBytes int64
}

// runEntry is small, so that a search of a long run touches few cache lines.
type runEntry struct {
	high uint64 // the abbreviation of largest, which decides most comparisons
	*span
}

type blobEntry struct {
	id uint64 // tables refer to this ID, which outlasts a rewrite of the file
	*blobFile
}

// span is the part of a table that a version uses.
type span struct {
	table             *table
	low               uint64 // the abbreviation of smallest
	smallest, largest []byte
	excludesLargest   bool
	blobIDs           []uint64
}

// endsBefore reports whether all keys of the span are less than key.
func (s *span) endsBefore(key []byte) bool {
	c := bytes.Compare(s.largest, key)
	return c < 0 || c == 0 && s.excludesLargest
}

// clip returns the part of [from, to) that is within the span.
func (s *span) clip(from, to []byte) (lower, upper []byte) {
	if bytes.Compare(from, s.smallest) < 0 {
		from = s.smallest
	}
	if bytes.Compare(s.largest, to) < 0 {
		if to = s.largest; !s.excludesLargest {
			to = append(slices.Clip(to), 0)
		}
	}
	return from, to
}

// blobLocation is the position of a separated value.
type blobLocation struct {
	file  *file
	index *blobIndex
	block block.Handle
	row   int
}

// locateBlob decodes the handle of a separated value that a span refers to.
func (l *layout) locateBlob(s *span, handle []byte) (blobLocation, error) {
	if !block.ValuePrefix(handle[0]).IsBlobValueHandle() {
		return blobLocation{}, errUsePebble // the value is in a value block of the table
	}
	preface, rest := blob.DecodeInlineHandlePreface(handle[1:])
	suffix, id := blob.DecodeHandleSuffix(rest), s.blobIDs[preface.ReferenceID]
	i := sort.Search(len(l.blobs), func(i int) bool { return l.blobs[i].id >= id })
	if i == len(l.blobs) || l.blobs[i].id != id {
		return blobLocation{}, errUsePebble
	}
	m := l.blobs[i].metadata.Load()
	if m == nil {
		return blobLocation{}, errUsePebble
	}
	h, row, found := m.index.find(int(suffix.BlockID), int(suffix.ValueID))
	if !found {
		return blobLocation{}, errNoValue
	}
	return blobLocation{&l.blobs[i].file, &m.index, h, row}, nil
}

// Stats describe a Set. Sizes are in bytes.
type Stats struct {
	IndexBytes, FilterBytes int64
	// MissingBytes estimates the indexes and filters that are not in memory.
	MissingBytes int64
	// FileBytes is the size of the files; DirectBytes of them are read with direct I/O.
	FileBytes, DirectBytes int64
	BlockReads             uint64
	Errors                 [causes]uint64 // by Cause
}

// NewSet returns a Set that leaves every lookup to Pebble until Run has loaded the files.
func NewSet(o Options) *Set {
	s := &Set{o: o, files: diskio.NewLimiter(o.MaxOpenFiles), changed: make(chan struct{}, 1), busy: make(chan struct{}, 1)}
	s.cache.init(&s.o)
	s.view.Store(&view{})
	return s
}

// Stats returns the statistics of the current view.
func (s *Set) Stats() (st Stats) {
	if v := s.view.Load(); v.layout != nil {
		st = v.stats
	}
	st.BlockReads = s.blockReads.Load()
	for cause := range causes {
		st.Errors[cause] = s.errors[cause].Load()
	}
	return st
}

// readsPerCheck is the number of reads between two calls of Options.SpareBytes.
const readsPerCheck = 2048

func (s *Set) countRead() {
	if s.blockReads.Add(1)%readsPerCheck == 0 {
		wake.Notify(s.busy)
	}
}

// DecodedBytes estimates the size of the files without compression.
func (s *Set) DecodedBytes() int64 {
	if v := s.view.Load(); v.layout != nil {
		return v.decodedBytes
	}
	return 0
}

// DirectBytes returns Stats().DirectBytes.
func (s *Set) DirectBytes() int64 {
	if v := s.view.Load(); v.layout != nil {
		return v.stats.DirectBytes
	}
	return 0
}

// Changed must be called after Pebble has compacted tables or rewritten a blob file.
func (s *Set) Changed() {
	wake.Notify(s.changed)
}

// Flushed must be called after each successful flush.
func (s *Set) Flushed(info pebble.FlushInfo) {
	for _, t := range info.Output {
		s.flushed.Store(max(s.flushed.Load(), uint64(t.LargestSeqNum))) // flushes are serial
	}
	s.Changed()
}
