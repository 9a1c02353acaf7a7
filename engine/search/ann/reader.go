package ann

import (
	"encoding/binary"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/search/resident"
	"github.com/cairndb/cairn/engine/search/vector"
)

// Reader reads the vectors of a disk segment. It keeps at most the centroids and codes in memory.
type Reader struct {
	config    Config
	kv        KV
	n         int
	frameList []frame
	centroids centroidRows
	pool      *resident.Pool  // nil if codes are not cached
	codes     *resident.Table // by partition

	legacy       bool    // the entries have layout version 1
	legacyRadius float64 // see openLegacy
}

// Open opens the entries that Write emitted with the same Config, and loads the centroids.
func Open(c Config, kv KV) (*Reader, error) {
	r, err := OpenUnloaded(c, kv)
	if err == nil {
		err = r.Load()
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

// OpenUnloaded is like Open, but each search reads the centroids from kv. Until Load is called, the
// Reader serves only one search at a time.
func OpenUnloaded(c Config, kv KV) (*Reader, error) {
	r := &Reader{config: c, kv: kv, frameList: []frame{{}}}
	r.centroids = centroidRows{kv: kv, rowSize: rowHeader + vector.CopySize(c.Dim)}
	origins := 0
	_, err := kv.Get([]byte{summaryPrefix}, func(value []byte) error {
		r.legacy = len(value) == legacySummarySize
		if len(value) != summarySize && !r.legacy || int(binary.LittleEndian.Uint32(value)) != c.Dim {
			return fmt.Errorf("%w: the summary does not match the field", ErrCorrupt)
		}
		r.n = int(binary.LittleEndian.Uint32(value[4:]))
		if r.centroids.count = int(binary.LittleEndian.Uint32(value[8:])); r.centroids.count > r.n {
			return errCentroids
		}
		if !r.legacy {
			origins = int(binary.LittleEndian.Uint32(value[12:]))
		}
		return nil
	})
	switch {
	case err != nil:
	case r.legacy:
		err = r.openLegacy()
	case origins > 0:
		err = r.readFrames(origins)
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

var errFrames = fmt.Errorf("%w: an origin is missing", ErrCorrupt)

func (r *Reader) readFrames(origins int) error {
	err := r.kv.Scan([]byte{framesPrefix}, []byte{framesPrefix + 1}, func(_, value []byte) bool {
		f, ok := parseFrame(value, r.config.Dim)
		if ok {
			r.frameList = append(r.frameList, f)
		}
		return ok
	})
	if err == nil && len(r.frameList) != 1+origins {
		return errFrames
	}
	return err
}

func (r *Reader) frames() []frame { return r.frameList }

// storedSize returns the size of a stored record.
func (r *Reader) storedSize() int {
	if r.legacy {
		return legacyRecordHeader + vector.CopySize(r.config.Dim)
	}
	return r.config.recordSize()
}

func (r *Reader) blockDocs() uint32 { return blockDocs(r.storedSize()) }

// Len returns the number of vectors, including those of dead documents.
func (r *Reader) Len() int { return r.n }

func (r *Reader) visit(docs *roaring.Bitmap, step func() error, fn func(record)) error {
	if r.n == 0 {
		return nil
	}
	// Stepping over a few blocks is cheaper than a seek.
	maxGap, maxBatch := 4*r.blockDocs(), r.config.stepRecords()
	var batch []uint32
	var runs [][]uint32
	var ahead prefetcher
	cursor := r.kv.Cursor()
	defer cursor.Close()
	reader := r.newBlockReader(cursor, fn)
	warm := func(i int) { r.warmCopies(runs[i][0]) }
	read := func(i int) (bool, error) { return true, reader.read(runs[i]) }
	for wanted := docs.Iterator(); wanted.HasNext(); {
		batch, runs = batch[:0], runs[:0]
		for len(runs) < prefetchBatch && len(batch) < maxBatch && wanted.HasNext() {
			first := len(batch)
			batch = append(batch, wanted.Next())
			for len(batch) < maxBatch && wanted.HasNext() && wanted.PeekNext()-batch[len(batch)-1] <= maxGap {
				batch = append(batch, wanted.Next())
			}
			runs = append(runs, batch[first:])
		}
		if err := ahead.inBatches(len(runs), prefetchBatch, warm, read); err != nil {
			return err
		}
		cursor.Close()
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// blockReader passes the records of chosen documents to fn. It allocates nothing for each read.
type blockReader struct {
	source *Reader
	cursor Cursor
	fn     func(record)
	docs   []uint32 // those not yet passed
	keys   [10]byte
	get    func(value []byte) error

	upgraded record
}

func (r *Reader) newBlockReader(cursor Cursor, fn func(record)) *blockReader {
	b := &blockReader{source: r, cursor: cursor, fn: fn}
	b.get = b.block
	return b
}

// read reads the blocks from the first of docs to the last, which ascend.
func (b *blockReader) read(docs []uint32) error {
	b.docs = docs
	blockDocs := b.source.blockDocs()
	first, last := docs[0]/blockDocs, docs[len(docs)-1]/blockDocs
	const minScanned = 16 // blocks; for fewer, lookups are cheaper than starting a scan
	if last-first < minScanned {
		return b.readEach()
	}
	var blockErr error
	err := b.source.kv.Scan(appendKey(b.keys[:0:5], copiesPrefix, first), appendKey(b.keys[5:5], copiesPrefix, last+1), func(_, value []byte) bool {
		blockErr = b.block(value)
		return blockErr == nil
	})
	if err != nil {
		return err
	}
	return blockErr
}

// readEach looks up the blocks that hold b.docs.
func (b *blockReader) readEach() error {
	blockDocs := b.source.blockDocs()
	for len(b.docs) > 0 {
		block := b.docs[0] / blockDocs
		if _, err := b.cursor.Get(appendKey(b.keys[:0], copiesPrefix, block), b.get); err != nil {
			return err
		}
		for len(b.docs) > 0 && b.docs[0]/blockDocs == block {
			b.docs = b.docs[1:]
		}
	}
	return nil
}

func (b *blockReader) block(value []byte) error {
	size := b.source.storedSize()
	if len(value)%size != 0 {
		return fmt.Errorf("%w: a block of copies has %d bytes", ErrCorrupt, len(value))
	}
	for ; len(value) > 0; value = value[size:] {
		r := record(value[:size])
		for len(b.docs) > 0 && b.docs[0] < r.doc() {
			b.docs = b.docs[1:]
		}
		if len(b.docs) == 0 {
			break
		}
		if b.docs[0] != r.doc() {
			continue
		}
		if b.source.legacy {
			b.upgraded = upgradeRecord(b.upgraded[:0], r)
			r = b.upgraded
		}
		if r.frame() >= len(b.source.frameList) {
			return errFrames
		}
		b.fn(r)
	}
	return nil
}
