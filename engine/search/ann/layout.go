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
//	'w'                        dimension(4) vectors(4) partitions(4)
//	'z' chunk(4)               for consecutive partitions: vectors(4) excess length(8) centroid
const (
	copiesPrefix    = 'q'
	codesPrefix     = 'v'
	summaryPrefix   = 'w'
	centroidsPrefix = 'z'

	summarySize = 12
	rowHeader   = 12 // of a partition in a 'z' entry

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
// which distinguishes the vectors of one document.
//
//	document(4) ordinal(4) copy
type record []byte

const recordHeader = 8

func (r record) doc() uint32       { return binary.LittleEndian.Uint32(r) }
func (r record) ordinal() uint32   { return binary.LittleEndian.Uint32(r[4:]) }
func (r record) copy() vector.Copy { return vector.Copy(r[recordHeader:]) }

func appendRecordHeader(dst []byte, doc, ordinal uint32) []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(dst, doc), ordinal)
}

func (c Config) recordSize() int { return recordHeader + vector.CopySize(c.Dim) }

// blockDocs returns how many consecutive document numbers share a block.
func (c Config) blockDocs() uint32 { return uint32(max(1, blockBytes/c.recordSize())) }

// stepRecords returns the number of records to process between two calls of the step function.
func (c Config) stepRecords() int { return max(1, 256<<10/c.recordSize()) }

// centroidTable is the concatenated values of the 'z' entries.
type centroidTable struct {
	data    []byte
	rowSize int
}

func (c Config) centroidTable() centroidTable {
	return centroidTable{rowSize: rowHeader + vector.CopySize(c.Dim)}
}

// add appends the row for a partition.
func (t *centroidTable) add(m vector.Metric, points []vector.Copy) {
	start := len(t.data)
	data, excess := vector.AppendCentroid(append(t.data, make([]byte, rowHeader)...), m, points)
	binary.LittleEndian.PutUint32(data[start:], uint32(len(points)))
	binary.LittleEndian.PutUint64(data[start+4:], math.Float64bits(excess))
	t.data = data
}

// excess returns by how much the partition's longest vector exceeds its median length.
func (t *centroidTable) excess(partition int) float64 {
	return math.Float64frombits(binary.LittleEndian.Uint64(t.data[partition*t.rowSize+4:]))
}

func (t *centroidTable) partitions() int { return len(t.data) / t.rowSize }

func (t *centroidTable) vectors(partition int) int {
	return int(binary.LittleEndian.Uint32(t.data[partition*t.rowSize:]))
}

func (t *centroidTable) centroid(partition int) vector.Copy {
	return t.data[partition*t.rowSize+rowHeader : (partition+1)*t.rowSize]
}
