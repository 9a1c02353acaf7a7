package cuckoo

import (
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/internal/paged"
)

const (
	// MaxCapacity is the maximum number of slots in all layers.
	MaxCapacity = paged.MaxBytes
	// MaxBucketSize is the maximum number of slots in a bucket.
	MaxBucketSize = 255
	// MaxIterations is the largest allowed limit on the number of evictions per insertion.
	MaxIterations = 65535
	// MaxExpansion is the maximum ratio between the sizes of successive layers.
	MaxExpansion = 32768

	// maxLayers bounds the time of a look-up, which reads two buckets in each layer.
	maxLayers = 1024
	// maxCount bounds the counters of a loaded filter, so that they cannot overflow.
	maxCount = 1 << 62
)

var errCorrupt = fmt.Errorf("%w: malformed cuckoo filter", engine.ErrCorrupt)

// header holds the parameters and counters of a filter.
type header struct {
	buckets                              uint64 // in the first layer
	bucketSize, maxIterations, expansion uint64
	items, deletions                     uint64
}

// valid reports whether h can describe a filter with this many layers, apart from their total size.
// The bucket count must be a power of two, because otherwise an eviction would lose the
// fingerprint.
func (h *header) valid(layers uint64) bool {
	return layers >= 1 && layers <= maxLayers && (layers == 1 || h.expansion > 0) &&
		bits.OnesCount64(h.buckets) == 1 && h.buckets <= MaxCapacity &&
		h.bucketSize >= 1 && h.bucketSize <= MaxBucketSize &&
		h.maxIterations >= 1 && h.maxIterations <= MaxIterations &&
		bits.OnesCount64(h.expansion) <= 1 && h.expansion <= MaxExpansion
}

// layerSizes validates the header of a new or loaded filter, and returns its layers' sizes.
func (h *header) layerSizes(layers uint64) (sizes []uint64, ok bool) {
	if !h.valid(layers) || h.items > maxCount || h.deletions > maxCount {
		return nil, false
	}
	size, total := h.buckets*h.bucketSize, uint64(0)
	for range layers {
		if total += size; total > MaxCapacity {
			return nil, false
		}
		sizes, size = append(sizes, size), size*h.expansion
	}
	return sizes, true
}

func (f *Filter) appendState(p []byte) []byte {
	for _, n := range [...]uint64{f.bucketSize, f.maxIterations, f.expansion, f.items, f.deletions, f.cursor.layer, f.cursor.offset} {
		p = binary.AppendUvarint(p, n)
	}
	return p
}

// parseState decodes the state of f.array.
func (f *Filter) parseState(p []byte) error {
	p, ok := paged.Uvarints(p, &f.bucketSize, &f.maxIterations, &f.expansion, &f.items, &f.deletions, &f.cursor.layer, &f.cursor.offset)
	layers := f.array.Layers()
	if !ok || len(p) != 0 || f.bucketSize == 0 || f.cursor.layer >= uint64(layers) {
		return errCorrupt
	}
	if f.buckets = f.array.Size(0) / f.bucketSize; !f.valid(uint64(layers)) {
		return errCorrupt
	}
	for layer, size := 0, f.buckets*f.bucketSize; layer < layers; layer, size = layer+1, size*f.expansion {
		if f.array.Size(layer) != size {
			return errCorrupt
		}
	}
	return nil
}
