package types

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/cairndb/cairn/engine/types/internal/murmur"
)

// A HyperLogLog is a string in Redis's format (hyperloglog.c), so it can be transferred with GET,
// SET, DUMP and the cluster tools:
//
//	"HYLL" encoding(1) 0 0 0 cardinality(8)
//
//	encoding      0 dense, 1 sparse
//	cardinality   little endian; the top bit is set if the cached value is stale
//
// The header is followed by 16384 registers of 6 bits. The dense encoding stores them
// consecutively, starting at the low bits of the first byte. The sparse encoding stores runs:
//
//	00nnnnnn            n+1 registers are 0
//	01nnnnnn nnnnnnnn   n+1 registers are 0
//	1vvvvvnn            n+1 registers are v+1
//
// A sparse sketch becomes dense when a register exceeds 32, or when it would grow past
// hll-sparse-max-bytes.
const (
	hllMagic       = "HYLL"
	hllHeader      = 16
	hllEncodingAt  = 4
	hllCardAt      = 8
	hllDense       = 0
	hllSparse      = 1
	hllIndexBits   = 14
	hllRegisters   = 1 << hllIndexBits
	hllRegisterMax = 1<<6 - 1
	hllDenseLen    = hllHeader + hllRegisters*6/8
	// hllMaxSparseLen is an upper bound on the length of a valid sparse sketch, since each opcode
	// covers at least one register.
	hllMaxSparseLen = hllHeader + 2*hllRegisters

	hllZero       = 0x00
	hllXZero      = 0x40
	hllVal        = 0x80
	hllZeroMax    = 64
	hllValMax     = 32
	hllValRunMax  = 4
	hllStaleBit   = 0x80
	hllHashRest   = 64 - hllIndexBits // hash bits not used for the register index
	hllAlphaInf   = 0.721347520444481703680
	hllMurmurSeed = 0xadc83b19
	// hllMergeScan is the number of opcodes that Redis examines for runs to merge, starting at the
	// one before a change.
	hllMergeScan = 5
)

// hllMax holds the registers of a union: the maximum of each over all inputs.
type hllMax [hllRegisters]uint8

// newSketch returns an empty sketch with a valid cached cardinality of 0.
func newSketch() []byte {
	b := make([]byte, hllHeader, 2*hllHeader)
	copy(b, hllMagic)
	b[hllEncodingAt] = hllSparse
	return appendZeros(b, hllRegisters)
}

// isSketch reports whether a value of n bytes that starts with head can be a HyperLogLog.
func isSketch(head []byte, n int64) bool {
	return len(head) >= hllHeader && string(head[:len(hllMagic)]) == hllMagic && head[hllEncodingAt] <= hllSparse &&
		(head[hllEncodingAt] == hllSparse || n == hllDenseLen)
}

func isDense(b []byte) bool { return b[hllEncodingAt] == hllDense }

func staleSketch(b []byte) bool { return b[hllCardAt+7]&hllStaleBit != 0 }

// hllRegisterFor returns an element's register index and its rank, which is the position of the
// first 1 bit in the rest of its hash.
func hllRegisterFor(element []byte) (index int, rank uint8) {
	h := murmur.Sum64(element, hllMurmurSeed)
	rest := h>>hllIndexBits | 1<<hllHashRest
	return int(h % hllRegisters), uint8(bits.TrailingZeros64(rest) + 1)
}

// denseGet returns register i. As in denseSet, regs excludes the header.
func denseGet(regs []byte, i int) uint8 {
	at, shift := i*6/8, i*6%8
	v := uint16(regs[at])
	if shift > 2 {
		v |= uint16(regs[at+1]) << 8
	}
	return uint8(v>>shift) & hllRegisterMax
}

func denseSet(regs []byte, i int, v uint8) {
	at, shift := i*6/8, i*6%8
	regs[at] = regs[at]&^(hllRegisterMax<<shift) | v<<shift
	if shift > 2 {
		regs[at+1] = regs[at+1]&^(hllRegisterMax>>(8-shift)) | v>>(8-shift)
	}
}

// sparseOp decodes the first opcode of ops, which describes run registers with the given value.
// size is the opcode's length, or 0 if it is truncated.
func sparseOp(ops []byte) (value uint8, run, size int) {
	switch op := ops[0]; {
	case op&hllVal != 0:
		return op>>2&0x1f + 1, int(op&3) + 1, 1
	case op&hllXZero == 0:
		return 0, int(op) + 1, 1
	case len(ops) < 2:
		return 0, 0, 0
	default:
		return 0, int(op&^hllXZero)<<8 + int(ops[1]) + 1, 2
	}
}

func appendZeros(ops []byte, run int) []byte {
	if run <= hllZeroMax {
		return append(ops, hllZero|byte(run-1))
	}
	return append(ops, hllXZero|byte((run-1)>>8), byte(run-1))
}

func sparseVal(value uint8, run int) byte { return hllVal | (value-1)<<2 | byte(run-1) }

// sparseRuns calls fn for each run of a sparse sketch. It returns an error unless the runs cover
// all registers exactly.
func sparseRuns(b []byte, fn func(first, run int, value uint8)) error {
	first := 0
	for ops := b[hllHeader:]; len(ops) > 0; {
		value, run, size := sparseOp(ops)
		if size == 0 || first+run > hllRegisters {
			return ErrHLL
		}
		fn(first, run, value)
		first, ops = first+run, ops[size:]
	}
	if first != hllRegisters {
		return ErrHLL
	}
	return nil
}

// denseSketch converts b to the dense encoding. It returns b itself if it is already dense.
func denseSketch(b []byte) ([]byte, error) {
	if isDense(b) {
		return b, nil
	}
	d := make([]byte, hllDenseLen)
	copy(d, b[:hllHeader])
	d[hllEncodingAt] = hllDense
	err := sparseRuns(b, func(first, run int, value uint8) {
		for i := first; value > 0 && i < first+run; i++ {
			denseSet(d[hllHeader:], i, value)
		}
	})
	return d, err
}

// raise sets a register to rank if its value is lower. It may modify b; the caller must use the
// returned slice.
func raise(b []byte, index int, rank uint8, sparseBytes int) (out []byte, changed bool, err error) {
	if !isDense(b) {
		out, changed, fits, err := raiseSparse(b, index, rank, sparseBytes)
		if fits || err != nil {
			return out, changed, err
		}
		if b, err = denseSketch(b); err != nil {
			return nil, false, err
		}
	}
	regs := b[hllHeader:]
	if denseGet(regs, index) >= rank {
		return b, false, nil
	}
	denseSet(regs, index, rank)
	return b, true, nil
}

// raiseSparse implements raise for the sparse encoding. fits is false if the sketch must become
// dense. It emits the same opcodes as Redis's hllSparseSet, so the same sequence of elements
// produces the same bytes.
func raiseSparse(b []byte, index int, rank uint8, sparseBytes int) (out []byte, changed, fits bool, err error) {
	if rank > hllValMax {
		return b, false, false, nil
	}
	at, before, first := hllHeader, hllHeader, 0 // before is the offset of the previous opcode
	var value uint8
	var run, size int
	for {
		if at >= len(b) {
			return nil, false, false, ErrHLL
		}
		if value, run, size = sparseOp(b[at:]); size == 0 {
			return nil, false, false, ErrHLL
		}
		if index < first+run {
			break
		}
		before, at, first = at, at+size, first+run
	}
	switch {
	case value >= rank:
		return b, false, true, nil
	case run == 1 && size == 1:
		b[at] = sparseVal(rank, 1)
	default:
		var buf [5]byte
		split := splitRun(buf[:0], index-first, first+run-1-index, value, rank)
		if len(split) > size && len(b)+len(split)-size > sparseBytes {
			return b, false, false, nil
		}
		b = slices.Replace(b, at, at+size, split...)
	}
	return joinRuns(b, before), true, true, nil
}

// splitRun appends the opcodes for a run of value in which one register becomes rank. before and
// after are the numbers of registers on either side of it.
func splitRun(ops []byte, before, after int, value, rank uint8) []byte {
	fill := func(run int) {
		switch {
		case run == 0:
		case value == 0:
			ops = appendZeros(ops, run)
		default:
			ops = append(ops, sparseVal(value, run))
		}
	}
	fill(before)
	ops = append(ops, sparseVal(rank, 1))
	fill(after)
	return ops
}

// joinRuns merges adjacent runs with the same value, starting at offset at.
func joinRuns(b []byte, at int) []byte {
	for scan := hllMergeScan; scan > 0 && at < len(b); scan-- {
		value, run, size := sparseOp(b[at:])
		if size == 0 {
			break // the corruption is after the modified opcode
		}
		if value > 0 && at+1 < len(b) && b[at+1]&hllVal != 0 {
			next, more, _ := sparseOp(b[at+1:])
			if next == value && run+more <= hllValRunMax {
				b[at+1] = sparseVal(value, run+more)
				b = slices.Delete(b, at, at+1)
				continue
			}
		}
		at += size
	}
	return b
}

// union merges the registers of a sketch into m.
func (m *hllMax) union(b []byte) error {
	if !isDense(b) {
		return sparseRuns(b, func(first, run int, value uint8) {
			for i := first; value > 0 && i < first+run; i++ {
				m[i] = max(m[i], value)
			}
		})
	}
	for i := 0; i < hllRegisters; i += 8 {
		into := m[i : i+8]
		binary.LittleEndian.PutUint64(into, maxBytes(binary.LittleEndian.Uint64(into), denseEight(b, i)))
	}
	return nil
}

// raiseDense merges m into a dense sketch.
func (m *hllMax) raiseDense(b []byte) {
	for i := 0; i < hllRegisters; i += 8 {
		old := denseEight(b, i)
		for raised := old ^ maxBytes(old, binary.LittleEndian.Uint64(m[i:])); raised != 0; {
			j := bits.TrailingZeros64(raised) / 8
			denseSet(b[hllHeader:], i+j, m[i+j])
			raised &^= 0xff << (8 * j)
		}
	}
}

// denseEight returns the registers i to i+7 of a dense sketch, one in each byte, starting with the
// lowest. i must be a multiple of 8.
func denseEight(b []byte, i int) uint64 {
	// The registers take six bytes. Load the two before them as well, which always exist.
	v := binary.LittleEndian.Uint64(b[hllHeader-2+i/8*6:]) >> 16
	v = v&0xffffff | v>>24<<32
	v = v&0x00000fff_00000fff | v&0x00fff000_00fff000<<4
	return v&0x003f003f_003f003f | v&0x0fc00fc0_0fc00fc0<<2
}

// maxBytes returns the maximum of each pair of bytes, which must be below 128.
func maxBytes(a, b uint64) uint64 {
	const topBits = 0x80808080_80808080
	fromA := ((a | topBits) - b) & topBits >> 7 * 0xff
	return a&fromA | b&^fromA
}

// hllHistogram counts the registers that have each value.
type hllHistogram [hllRegisterMax + 1]int

func (m *hllMax) histogram() (h hllHistogram) {
	// Adjacent registers often have the same value. With one set of counters, each increment
	// would wait for the previous one.
	var parts [4][hllRegisterMax + 1]uint16
	for i := 0; i < hllRegisters; i += len(parts) {
		regs := m[i : i+len(parts)]
		parts[0][regs[0]&hllRegisterMax]++
		parts[1][regs[1]&hllRegisterMax]++
		parts[2][regs[2]&hllRegisterMax]++
		parts[3][regs[3]&hllRegisterMax]++
	}
	for v := range h {
		h[v] = int(parts[0][v] + parts[1][v] + parts[2][v] + parts[3][v])
	}
	return h
}

// histogramOf returns the histogram of a single sketch.
func histogramOf(b []byte) (h hllHistogram, err error) {
	if isDense(b) {
		var m hllMax
		err = m.union(b)
		return m.histogram(), err
	}
	err = sparseRuns(b, func(_, run int, value uint8) { h[value] += run })
	return h, err
}

// cardinality estimates the number of distinct elements as Redis 5.0 and later do (Otmar Ertl, "New
// cardinality estimation algorithms for HyperLogLog sketches", arXiv:1702.01284, algorithm 6). The
// conversions prevent the compiler from fusing operations, which would change the rounding.
func (h *hllHistogram) cardinality() uint64 {
	const m, q = float64(hllRegisters), hllHashRest
	z := float64(m * hllTau((m-float64(h[q+1]))/m))
	for j := q; j >= 1; j-- {
		z = float64(z+float64(h[j])) * 0.5
	}
	z += float64(m * hllSigma(float64(h[0])/m))
	return uint64(math.Round(float64(hllAlphaInf*m*m) / z))
}

func hllSigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	y, z := 1.0, x
	for {
		x *= x
		last := z
		z += float64(x * y)
		y += y
		if z == last {
			return z
		}
	}
}

func hllTau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	y, z := 1.0, 1-x
	for {
		x = math.Sqrt(x)
		last := z
		y *= 0.5
		z -= float64(float64((1-x)*(1-x)) * y)
		if z == last {
			return z / 3
		}
	}
}
