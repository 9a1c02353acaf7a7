package bulk

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/s2"
	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/engine/codec"
	"github.com/cairndb/cairn/engine/fsutil"
)

// A spill file is a sequence of blocks, each of which holds complete records:
//
//	length(4) CRC-32C(4), both of the payload and little endian; payload, compressed with S2
const (
	blockHeader = 8

	minBlockBytes = 4 << 10
	maxBlockBytes = 256 << 10
	// concurrentSyncs lets the file system commit many files with one journal write.
	concurrentSyncs = 16
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// spillFile is the valid prefix of a spill file.
type spillFile struct {
	path string
	size int64
}

// spillWriter appends records to many spill files. One goroutine calls its methods, and others
// compress and write the blocks. Files are open only during a write, so their number is not subject
// to the limit on descriptors.
type spillWriter struct {
	fs         vfs.FS
	files      []spillFile // sizes are valid after flush
	blockBytes int

	buffers []spillBuffer // one per file
	free    chan []byte
	queues  []chan spillBlock // a file always uses the same queue, which keeps its blocks in order
	pending sync.WaitGroup    // blocks
	workers sync.WaitGroup

	ctx  context.Context
	fail context.CancelCauseFunc
}

type spillBuffer struct {
	records  []byte
	limit    int
	unsynced bool
}

type spillBlock struct {
	file    *spillFile
	records []byte
}

// newSpillWriter returns a writer whose buffers take about memory bytes. It must be closed.
func newSpillWriter(ctx context.Context, fs vfs.FS, files []spillFile, memory int64, workers int) *spillWriter {
	const queueLength = 4
	w := &spillWriter{
		fs:         fs,
		files:      files,
		blockBytes: int(min(max(memory/int64(len(files)), minBlockBytes), maxBlockBytes)),
		buffers:    make([]spillBuffer, len(files)),
		free:       make(chan []byte, workers*(queueLength+1)),
	}
	w.ctx, w.fail = context.WithCancelCause(ctx)
	w.stagger()
	for range workers {
		queue := make(chan spillBlock, queueLength)
		w.queues = append(w.queues, queue)
		w.workers.Go(func() { w.writeBlocks(queue) })
	}
	return w
}

// stagger gives the next blocks different sizes. Buffers fill at the same rate, and would otherwise
// all be written at the same time while the input waits.
func (w *spillWriter) stagger() {
	for i := range w.buffers {
		w.buffers[i].limit = w.blockBytes * (i + 1) / len(w.buffers)
	}
}

// add appends a copy of r to a file.
func (w *spillWriter) add(file int, r record) error {
	b := &w.buffers[file]
	b.records = append(b.records, r...)
	if len(b.records)+len(r) <= b.limit { // another record like this one fits
		return nil
	}
	w.submit(file)
	if len(r) > maxBlockBytes { // large records must not accumulate in the queues
		w.pending.Wait()
	}
	return context.Cause(w.ctx)
}

func (w *spillWriter) submit(file int) {
	b := &w.buffers[file]
	w.pending.Add(1)
	w.queues[file%len(w.queues)] <- spillBlock{&w.files[file], b.records}
	*b = spillBuffer{limit: w.blockBytes, unsynced: true}
	select {
	case b.records = <-w.free:
	default:
	}
}

func (w *spillWriter) writeBlocks(queue <-chan spillBlock) {
	var encoded []byte
	for block := range queue {
		if w.ctx.Err() == nil {
			encoded = encodeBlock(encoded, block.records)
			if err := w.write(block.file, encoded); err != nil {
				w.fail(err)
			}
		}
		if cap(block.records) > 2*w.blockBytes {
			encoded = nil
		} else {
			select {
			case w.free <- block.records[:0]:
			default:
			}
		}
		w.pending.Done()
	}
}

func encodeBlock(buf, records []byte) []byte {
	size := blockHeader + s2.MaxEncodedLen(len(records))
	buf = slices.Grow(buf[:0], size)[:size]
	payload := s2.Encode(buf[blockHeader:], records)
	binary.LittleEndian.PutUint32(buf, uint32(len(payload)))
	binary.LittleEndian.PutUint32(buf[4:], crc32.Checksum(payload, castagnoli))
	return buf[:blockHeader+len(payload)]
}

func (w *spillWriter) write(file *spillFile, block []byte) error {
	f, err := w.fs.OpenReadWrite(file.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(block, file.size); err == nil {
		file.size += int64(len(block))
		// Dirty pages count against a cgroup's memory limit, so their writeback starts now.
		_, err = f.SyncTo(file.size)
	}
	return errors.Join(err, f.Close())
}

// flush writes all buffered records.
func (w *spillWriter) flush() error {
	for i := range w.buffers {
		if len(w.buffers[i].records) > 0 {
			w.submit(i)
		}
	}
	w.pending.Wait()
	w.stagger()
	return context.Cause(w.ctx)
}

// sync makes all records durable. The files must be in one directory.
func (w *spillWriter) sync() error {
	if err := w.flush(); err != nil {
		return err
	}
	var g errgroup.Group
	g.SetLimit(concurrentSyncs)
	for i := range w.buffers {
		if w.buffers[i].unsynced {
			w.buffers[i].unsynced = false
			g.Go(func() error {
				f, err := w.fs.OpenReadWrite(w.files[i].path, vfs.WriteCategoryUnspecified)
				if err != nil {
					return err
				}
				return fsutil.SyncAndClose(f, nil)
			})
		}
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return fsutil.SyncDir(w.fs, w.fs.PathDir(w.files[0].path))
}

// close stops the writer and discards the records that were not flushed.
func (w *spillWriter) close() {
	w.fail(nil)
	for _, queue := range w.queues {
		close(queue)
	}
	w.workers.Wait()
}

// spillReader reads spill files, and reuses its buffers between them.
type spillReader struct {
	fs               vfs.FS
	payload, records []byte
}

// each calls fn for the records of a file in order. A record is valid during the call only.
func (r *spillReader) each(ctx context.Context, file spillFile, fn func(record) error) error {
	if file.size == 0 {
		return nil
	}
	f, err := r.fs.Open(file.path, vfs.SequentialReadsOption)
	if err != nil {
		return err
	}
	defer f.Close()
	for in := (&io.LimitedReader{R: f, N: file.size}); in.N > 0; {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		err := r.readBlock(in)
		if errors.Is(err, s2.ErrCorrupt) || errors.Is(err, codec.ErrTooLarge) ||
			errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return fmt.Errorf("%s is corrupt; delete the data directory to start again", file.path)
		}
		for rest := r.records; len(rest) > 0 && err == nil; {
			rec := firstRecord(rest)
			rest, err = rest[len(rec):], fn(rec)
		}
		if err != nil {
			return err
		}
		if cap(r.records) > 2*maxBlockBytes {
			r.payload, r.records = nil, nil
		}
	}
	return nil
}

func (r *spillReader) readBlock(in *io.LimitedReader) (err error) {
	var header [blockHeader]byte
	if _, err := io.ReadFull(in, header[:]); err != nil {
		return err
	}
	size := int(binary.LittleEndian.Uint32(header[:]))
	if r.payload, err = codec.ReadBody(in, r.payload, size, int(in.N)); err != nil {
		return err
	}
	if crc32.Checksum(r.payload, castagnoli) != binary.LittleEndian.Uint32(header[4:]) {
		return s2.ErrCorrupt
	}
	r.records, err = s2.Decode(r.records[:cap(r.records)], r.payload)
	return err
}
