package paged

import (
	"errors"
	"io"
	"strconv"

	"github.com/cairndb/cairn/engine/types"
)

// SCANDUMP and LOADCHUNK transfer the concatenated layers in chunks, none of which spans two
// layers. The iterator that accompanies a chunk is FirstIterator plus the position of its end.

const (
	// FirstIterator accompanies the owner's header, and requests the first chunk.
	FirstIterator = 1
	// ChunkBytes is the maximum size of a chunk that Chunk returns.
	ChunkBytes = 1 << 20
)

// ErrBadChunk means that a chunk does not fit within one layer.
var ErrBadChunk = errors.New("paged: the chunk is outside the layers")

// locate converts an iterator to the position that it requests.
func (a *Array) locate(iterator int64) (layer int, offset uint64, ok bool) {
	if iterator < FirstIterator {
		return 0, 0, false
	}
	offset = uint64(iterator - FirstIterator)
	for layer, size := range a.sizes {
		if offset < size {
			return layer, offset, true
		}
		offset -= size
	}
	return 0, 0, false
}

// Chunk returns the chunk that an iterator requests, and the iterator that accompanies that chunk.
// The returned iterator is 0 at the end.
func (a *Array) Chunk(iterator int64) (next int64, chunk []byte, err error) {
	layer, offset, ok := a.locate(iterator)
	if !ok {
		return 0, nil, nil
	}
	chunk = make([]byte, min(a.sizes[layer]-offset, ChunkBytes))
	return iterator + int64(len(chunk)), chunk, a.ReadRange(layer, offset, chunk)
}

// WriteChunk writes a chunk of any size at the position that its iterator specifies.
func (a *Array) WriteChunk(iterator int64, chunk []byte) error {
	layer, offset, ok := a.locate(max(iterator, 0) - int64(len(chunk)))
	if !ok || uint64(len(chunk)) > a.sizes[layer]-offset {
		return ErrBadChunk
	}
	return a.WriteRange(layer, offset, chunk)
}

// Loader emits the LOADCHUNK commands that recreate a filter; see types.RDBCodec.Commands.
type Loader struct {
	Command, Key string
	Emit         func(args ...string) error

	position uint64 // of the next layer
}

// Send emits one command.
func (l *Loader) Send(iterator int64, data []byte) error {
	return l.Emit(l.Command, l.Key, strconv.FormatInt(iterator, 10), string(data))
}

// SendLayer emits the nonzero chunks of the next layer.
func (l *Loader) SendLayer(content io.Reader, size uint64) error {
	start := l.position
	l.position += size
	return EachNonzero(content, size, func(offset uint64, p []byte) error {
		return l.Send(FirstIterator+int64(start+offset)+int64(len(p)), p)
	})
}

// EmitFirstLayer reads a string field of size bytes, and emits an offset and the data for each of
// its nonzero parts; see types.RDBCodec.Chunks.
func EmitFirstLayer(r types.RDBReader, size uint64, emit func(fields ...string) error) error {
	n, content := r.Stream()
	if r.Err() != nil || n != size {
		return types.ErrRDBFormat
	}
	return EachNonzero(content, size, func(offset uint64, p []byte) error {
		return emit(strconv.FormatUint(offset, 10), string(p))
	})
}

// LoadFirstLayer writes a chunk from EmitFirstLayer.
func (a *Array) LoadFirstLayer(fields [][]byte) error {
	if len(fields) != 2 {
		return types.ErrRDBFormat
	}
	offset, err := strconv.ParseUint(string(fields[0]), 10, 63)
	if err != nil || offset+uint64(len(fields[1])) > a.sizes[0] {
		return types.ErrRDBFormat
	}
	return a.WriteRange(0, offset, fields[1])
}
