package ann

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
)

const (
	// minMemory and minCapacity are lower limits of Write's buffer, in bytes and in vectors.
	minMemory   = 256 << 10
	minCapacity = 128
	// pointOverhead is the memory that sorting and clustering need for each buffered vector.
	pointOverhead = 64
)

// writer holds the state of a Write.
type writer struct {
	config Config
	inputs []Input
	pause  func() error
	put    func(key, value []byte) error
	rng    *rand.Rand

	capacity   int    // the number of vectors that may be buffered
	buffer     []byte // records with their new document numbers
	key, value []byte
	written    uint32 // vectors
	rows       []byte // the partitions
	partitions int

	frames     []frame
	placements [][]placement // by input and by its frame
	frame      int           // whose partitions are being written
}

// Write merges the vectors of the inputs into the entries of a new segment, and passes them to put
// in ascending order of key. Keys and values are valid only until put returns. The result depends
// only on the arguments.
//
// Write buffers about memory bytes of vectors, and needs about 7 more bytes for each vector in the
// inputs. If they do not fit into the buffer, it reads them several times. It calls pause, which
// may be nil, between short steps, and fails with its error.
func Write(c Config, in []Input, memory int, pause func() error, put func(key, value []byte) error) error {
	if pause == nil {
		pause = func() error { return nil }
	}
	w := &writer{
		config: c, pause: pause, put: put,
		rng:      rand.New(rand.NewPCG(c.Seed, 0)),
		capacity: max(max(memory, minMemory)/(c.recordSize()+pointOverhead), minCapacity),
	}
	vectors := 0
	for _, input := range in {
		if input.Source != nil && input.Source.Len() > 0 {
			w.inputs = append(w.inputs, input)
			vectors += input.Source.Len()
		}
	}
	w.buffer = make([]byte, 0, min(w.capacity, vectors)*c.recordSize())
	w.chooseFrames(vectors)
	all, err := w.writeCopies()
	if err != nil || all.size == 0 {
		return err
	}
	if !c.Flat && all.size >= minCoded {
		if err := w.writeCodes(all); err != nil {
			return err
		}
	}
	return w.writeSummary()
}

// selection is a set of vectors in the inputs.
type selection struct {
	docs, ordinals []roaring.Bitmap // by input
	size           int
}

func (w *writer) newSelection() *selection {
	n := len(w.inputs)
	return &selection{docs: make([]roaring.Bitmap, n), ordinals: make([]roaring.Bitmap, n)}
}

func (s *selection) add(input int, r record) {
	s.docs[input].Add(r.doc())
	s.ordinals[input].Add(r.ordinal())
	s.size++
}

// visit calls fn for each vector in s.
func (w *writer) visit(s *selection, fn func(input int, r record)) error {
	for i, input := range w.inputs {
		err := input.Source.visit(&s.docs[i], w.pause, func(r record) {
			if s.ordinals[i].Contains(r.ordinal()) {
				fn(i, r)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) bufferRecord(input int, r record) {
	start, to, drift := len(w.buffer), w.placements[input][r.frame()], 0.0
	w.buffer = appendRecordHeader(w.buffer, w.inputs[input].Remap[r.doc()], r.ordinal())
	if to.move == nil {
		w.buffer = append(w.buffer, r.copy()...)
	} else {
		w.buffer, drift = to.move.Append(w.buffer, r.copy())
	}
	record(w.buffer[start:]).setFrame(to.frame)
	record(w.buffer[start:]).setDrift(r.drift() + drift)
}

var errBufferFull = errors.New("buffer is full")

// writeCopies writes the blocks of copies, and returns the vectors in them. It sorts one window of
// new document numbers at a time.
func (w *writer) writeCopies() (*selection, error) {
	var end uint64
	for _, input := range w.inputs {
		for _, doc := range input.Remap {
			if doc != Dropped {
				end = max(end, uint64(doc)+1)
			}
		}
	}
	all, blockDocs := w.newSelection(), uint64(blockDocs(w.config.recordSize()))
	blocks := max(uint64(w.capacity)/blockDocs, 1)
	for from := uint64(0); from < end; {
		to := min(from+blocks*blockDocs, end)
		window, err := w.loadWindow(uint32(from), uint32(to), blocks > 1)
		if errors.Is(err, errBufferFull) { // documents have several vectors
			blocks /= 2
			continue
		}
		if err != nil {
			return nil, err
		}
		for i := range w.inputs {
			all.docs[i].Or(&window.docs[i])
			all.ordinals[i].Or(&window.ordinals[i])
		}
		all.size += window.size
		if err := w.writeWindow(); err != nil {
			return nil, err
		}
		if from = to; window.size < w.capacity/4 && blocks < end {
			blocks *= 2
		}
	}
	return all, nil
}

// loadWindow buffers the vectors whose new document numbers are in [from, to). If limited is set,
// it fails with errBufferFull rather than exceed the capacity.
func (w *writer) loadWindow(from, to uint32, limited bool) (*selection, error) {
	w.buffer = w.buffer[:0]
	window, full := w.newSelection(), false
	step := func() error {
		if full {
			return errBufferFull
		}
		return w.pause()
	}
	for i, input := range w.inputs {
		docs := roaring.New()
		for old, doc := range input.Remap {
			if doc-from < to-from {
				docs.Add(uint32(old))
			}
		}
		err := input.Source.visit(docs, step, func(r record) {
			if full = limited && window.size == w.capacity; !full {
				w.bufferRecord(i, r)
				window.add(i, r)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return window, step()
}

func (w *writer) writeWindow() error {
	size, blockDocs := w.config.recordSize(), blockDocs(w.config.recordSize())
	order := make([]uint64, len(w.buffer)/size) // document, then position in the buffer
	for i := range order {
		order[i] = uint64(record(w.buffer[i*size:]).doc())<<32 | uint64(i)
	}
	slices.Sort(order)
	for blocks := 1; len(order) > 0; blocks++ {
		block := uint32(order[0]>>32) / blockDocs
		w.value = w.value[:0]
		for ; len(order) > 0 && uint32(order[0]>>32)/blockDocs == block; order = order[1:] {
			r := record(w.buffer[int(uint32(order[0]))*size:][:size])
			r.setOrdinal(w.written)
			w.value = append(w.value, r...)
			w.frames[r.frame()].count(r.copy())
			w.written++
		}
		err := w.emit(w.value, copiesPrefix, block)
		if err == nil && blocks%64 == 0 {
			err = w.pause()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) writeSummary() error {
	w.value = w.value[:0]
	for _, n := range []int{w.config.Dim, int(w.written), w.partitions, len(w.frames) - 1} {
		w.value = binary.LittleEndian.AppendUint32(w.value, uint32(n))
	}
	if err := w.emit(w.value, summaryPrefix); err != nil {
		return err
	}
	for i := 1; i < len(w.frames); i++ {
		if err := w.emit(appendFrame(w.value[:0], w.frames[i]), framesPrefix, uint32(i)); err != nil {
			return err
		}
	}
	var chunk uint32
	for value := range slices.Chunk(w.rows, chunkBytes) {
		if err := cmp.Or(w.emit(value, centroidsPrefix, chunk), w.pause()); err != nil {
			return err
		}
		chunk++
	}
	return nil
}

func (w *writer) emit(value []byte, prefix byte, numbers ...uint32) error {
	w.key = appendKey(w.key[:0], prefix, numbers...)
	return w.put(w.key, value)
}
