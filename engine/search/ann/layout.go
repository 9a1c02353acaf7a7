package ann

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/cairndb/cairn/engine/search/vector"
)

// The entries of a field in a disk segment. Numbers are big-endian in keys, and little-endian in
// values. A field without vectors has no entries.
//
//	'q' block(4)               the records of the documents in the block, in order
//	'v' partition(4) chunk(4)  1-bit codes, whose ids are document numbers
//	'w'                        dimension(4) vectors(4) partitions(4) origins(4)
//	'x' frame(4)               vectors(4) radius(8) origin, for each frame except frame 0
//	'z' chunk(4)               for consecutive partitions:
//	                           vectors(4) frame(4) three radii(24) drift(8) centroid
//
// legacy.go describes the differences of layout version 1.
const (
	copiesPrefix    = 'q'
	codesPrefix     = 'v'
	summaryPrefix   = 'w'
	framesPrefix    = 'x'
	centroidsPrefix = 'z'

	summarySize = 16
	frameHeader = 12
	rowHeader   = 40 // of a partition in a 'z' entry

	// blockBytes is small, because rescoring reads a block to get one record.
	blockBytes = 4000
	// chunkCodes is large enough that nearly every partition is one entry.
	chunkCodes = 2 * partitionSize
	// chunkBytes is the size of an entry of centroids.
	chunkBytes = 64 << 10
)

// ErrCorrupt indicates stored entries that Write could not have produced for the given Config.
var ErrCorrupt = errors.New("corrupt vector index")

func appendKey(dst []byte, prefix byte, numbers ...uint32) []byte {
	dst = append(dst, prefix)
	for _, n := range numbers {
		dst = binary.BigEndian.AppendUint32(dst, n)
	}
	return dst
}

// record is a vector of a document. Its ordinal is its position among the records of its source,
// which distinguishes the vectors of one document. The copy is relative to the frame's origin.
//
//	document(4) ordinal(4) frame(4) drift(4) copy
type record []byte

const recordHeader = 16

func (r record) doc() uint32       { return binary.LittleEndian.Uint32(r) }
func (r record) ordinal() uint32   { return binary.LittleEndian.Uint32(r[4:]) }
func (r record) frame() int        { return int(binary.LittleEndian.Uint32(r[8:])) }
func (r record) drift() float64    { return driftAt(r[12:]) }
func (r record) copy() vector.Copy { return vector.Copy(r[recordHeader:]) }

func (r record) setOrdinal(n uint32) { binary.LittleEndian.PutUint32(r[4:], n) }
func (r record) setFrame(i int)      { binary.LittleEndian.PutUint32(r[8:], uint32(i)) }

// setDrift stores the upper half of the float64, rounded up. A float32 would lack the range.
func (r record) setDrift(drift float64) {
	binary.LittleEndian.PutUint32(r[12:], uint32((math.Float64bits(drift)+math.MaxUint32)>>32))
}

func driftAt(b []byte) float64 {
	return math.Float64frombits(uint64(binary.LittleEndian.Uint32(b)) << 32)
}

// appendRecordHeader appends the header of a record in frame 0, without drift.
func appendRecordHeader(dst []byte, doc, ordinal uint32) []byte {
	dst = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(dst, doc), ordinal)
	return binary.LittleEndian.AppendUint64(dst, 0)
}

func (c Config) recordSize() int { return recordHeader + vector.CopySize(c.Dim) }

// blockDocs returns how many consecutive document numbers share a block.
func blockDocs(recordSize int) uint32 { return uint32(max(1, blockBytes/recordSize)) }

// stepRecords returns the number of records to process between two calls of the step function.
func (c Config) stepRecords() int { return max(1, 256<<10/c.recordSize()) }

func float64At(b []byte) float64 { return math.Float64frombits(binary.LittleEndian.Uint64(b)) }

func appendFloat64(dst []byte, x float64) []byte {
	return binary.LittleEndian.AppendUint64(dst, math.Float64bits(x))
}

func appendFrame(dst []byte, f frame) []byte {
	dst = appendFloat64(binary.LittleEndian.AppendUint32(dst, uint32(f.vectors)), f.radius)
	for _, x := range f.origin {
		dst = binary.LittleEndian.AppendUint32(dst, math.Float32bits(x))
	}
	return dst
}

func parseFrame(b []byte, dim int) (f frame, ok bool) {
	if len(b) != frameHeader+4*dim {
		return f, false
	}
	origin, err := vector.Decode(nil, vector.Float32, b[frameHeader:])
	return frame{origin, int(binary.LittleEndian.Uint32(b)), float64At(b[4:])}, err == nil
}

// partition is a row of the 'z' entries.
type partition struct {
	vectors, frame int
	radii          vector.Radii
	drift          float64 // the greatest of its records
	centroid       vector.Copy
}

func appendPartition(dst []byte, p partition) []byte {
	dst = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(dst, uint32(p.vectors)), uint32(p.frame))
	for _, x := range []float64{p.radii.Inner, p.radii.Median, p.radii.Outer, p.drift} {
		dst = appendFloat64(dst, x)
	}
	return append(dst, p.centroid...)
}

func parsePartition(row []byte) partition {
	return partition{
		vectors: int(binary.LittleEndian.Uint32(row)), frame: int(binary.LittleEndian.Uint32(row[4:])),
		radii: vector.Radii{Inner: float64At(row[8:]), Median: float64At(row[16:]), Outer: float64At(row[24:])},
		drift: float64At(row[32:]), centroid: row[rowHeader:],
	}
}
