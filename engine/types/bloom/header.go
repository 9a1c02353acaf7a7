package bloom

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/internal/paged"
)

const (
	// MaxCapacity is the maximum capacity of a layer. The size limit is usually reached first.
	MaxCapacity = 1 << 40
	// MaxExpansion is the maximum ratio between the capacities of successive layers.
	MaxExpansion = 32768

	// maxHashes admits every error rate down to 1e-308. Each layer has one more hash than the one
	// before, so a scaling filter reaches this limit before maxLayers.
	maxHashes = 1024
	maxLayers = 1024
	// maxItems keeps the sum over all layers within an int64.
	maxItems = 1 << 52
	// tightening is the ratio between the error rates of successive layers. The first has half the
	// requested rate, so their sum stays below it.
	tightening = 0.5
)

// The options of a filter, with the values that Redis serializes.
const (
	optionNoRounding = 1 // layers are not rounded up to a power of two
	optionHash64     = 4
	optionNonScaling = 8
	optionMask       = 15
)

var errCorrupt = fmt.Errorf("%w: malformed Bloom filter", engine.ErrCorrupt)

// header holds everything in a filter except its bits.
type header struct {
	options, expansion uint64
	layers             []layer
}

// layer describes one sub-filter.
type layer struct {
	capacity, items uint64
	bytes, bits     uint64
	hashes          uint64
	// power, unless it is 0, limits the layer to 2^power bits. Early versions of Redis set it.
	power                  uint64
	errorRate, bitsPerItem float64
}

// newLayer returns the optimal layer for a capacity and an error rate, in whole 64-bit words.
func newLayer(capacity uint64, errorRate float64) (l layer, ok bool) {
	// Redis rounds both constants to 15 digits, which affects the last digits of bitsPerItem.
	const ln2, ln2Squared = 0.693147180559945, 0.480453013918201
	l = layer{capacity: capacity, errorRate: errorRate, bitsPerItem: -math.Log(errorRate) / ln2Squared}
	bits := float64(capacity) * l.bitsPerItem
	if ok = bits > 0 && bits <= 8*paged.MaxBytes; !ok {
		return l, false
	}
	l.bytes = (max(uint64(bits), 1) + 63) / 64 * 8
	l.bits, l.hashes = 8*l.bytes, uint64(math.Ceil(ln2*l.bitsPerItem))
	return l, l.valid()
}

// bit returns the position of an item's i-th bit (Kirsch and Mitzenmacher, 2006).
func (l *layer) bit(h hash, i uint64) uint64 {
	if l.power != 0 {
		return (h.a + i*h.b) & (1<<l.power - 1)
	}
	return (h.a + i*h.b) % l.bits
}

func (l *layer) valid() bool {
	return l.capacity >= 1 && l.capacity <= MaxCapacity && l.items <= maxItems &&
		l.bytes <= paged.MaxBytes && l.bits <= 8*l.bytes && l.bits+64 > 8*l.bytes &&
		l.hashes >= 1 && l.hashes <= min(maxHashes, l.bits) &&
		l.power < 64 && 1<<l.power <= l.bits &&
		l.errorRate > 0 && l.errorRate < 1 && l.bitsPerItem > 0 && !math.IsInf(l.bitsPerItem, 0)
}

func (h *header) scales() bool { return h.options&optionNonScaling == 0 }

func (h *header) items() (n uint64) {
	for i := range h.layers {
		n += h.layers[i].items
	}
	return n
}

func (h *header) valid() bool {
	total := uint64(0)
	for i := range h.layers {
		if !h.layers[i].valid() {
			return false
		}
		total += h.layers[i].bytes
	}
	return len(h.layers) >= 1 && len(h.layers) <= maxLayers && total <= paged.MaxBytes &&
		h.options <= optionMask && h.expansion <= MaxExpansion && (h.expansion > 0 || !h.scales())
}

func appendFloat(p []byte, f float64) []byte {
	return binary.LittleEndian.AppendUint64(p, math.Float64bits(f))
}

func floatAt(p []byte) float64 { return math.Float64frombits(binary.LittleEndian.Uint64(p)) }

func (h *header) appendState(p []byte) []byte {
	p = binary.AppendUvarint(binary.AppendUvarint(p, h.options), h.expansion)
	for i := range h.layers {
		l := &h.layers[i]
		for _, n := range [...]uint64{l.capacity, l.items, l.bits, l.hashes, l.power} {
			p = binary.AppendUvarint(p, n)
		}
		p = appendFloat(appendFloat(p, l.errorRate), l.bitsPerItem)
	}
	return p
}

// parseState decodes the state of f.array.
func (f *Filter) parseState(p []byte) error {
	p, ok := paged.Uvarints(p, &f.options, &f.expansion)
	f.layers = f.layersBuf[:0]
	for n := 0; ok && n < f.array.Layers(); n++ {
		l := layer{bytes: f.array.Size(n)}
		if p, ok = paged.Uvarints(p, &l.capacity, &l.items, &l.bits, &l.hashes, &l.power); !ok || len(p) < 16 {
			return errCorrupt
		}
		l.errorRate, l.bitsPerItem, p = floatAt(p), floatAt(p[8:]), p[16:]
		f.layers = append(f.layers, l)
	}
	if !ok || len(p) != 0 || !f.valid() {
		return errCorrupt
	}
	return nil
}
