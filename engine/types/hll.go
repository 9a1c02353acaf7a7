package types

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types/internal/murmur"
)

// Errors returned when a string is not a valid HyperLogLog.
var (
	ErrNotHLL = errors.New("types: not a HyperLogLog")
	ErrHLL    = errors.New("types: corrupted HyperLogLog")
)

// HLL is the HyperLogLog at a key, which need not exist. It is a string in the format described in
// hllsketch.go.
type HLL struct {
	s     String
	bytes []byte // nil if the key does not exist; aliases the record unless owned is set
	owned bool
}

// OpenHLL returns the HyperLogLog at k. It returns ErrWrongType if k holds another type, and
// ErrNotHLL if it holds a string that is not a HyperLogLog.
func OpenHLL(t *engine.Txn, k engine.Key) (h HLL, err error) {
	if h.s, err = OpenString(t, k); err != nil || !h.s.Exists() {
		return h, err
	}
	head, err := h.s.Append(nil, 0, min(h.s.Len(), hllHeader))
	switch {
	case err != nil:
		return h, err
	case !isSketch(head, h.s.Len()):
		return h, ErrNotHLL
	case h.s.Len() > hllMaxSparseLen:
		return h, ErrHLL
	}
	h.bytes, err = h.s.Bytes()
	return h, err
}

// Exists reports whether the key exists. A missing HyperLogLog counts as empty.
func (h *HLL) Exists() bool { return h.s.Exists() }

// Dense reports whether h, which must exist, uses the dense encoding.
func (h *HLL) Dense() bool { return isDense(h.bytes) }

// writable makes h.bytes a private copy that can be modified in place, or an empty sketch if the
// key does not exist.
func (h *HLL) writable() {
	switch {
	case h.owned:
	case h.bytes == nil:
		h.bytes = newSketch()
	default:
		h.bytes = bytes.Clone(h.bytes)
	}
	h.owned = true
}

// store writes h.bytes, preserving the expiry.
func (h *HLL) store() error {
	return setString(h.s.txn, h.s.key, h.bytes, h.s.ExpireAt(), keys.EncodingRaw)
}

// Touch rewrites an unchanged value, if necessary, so that OBJECT ENCODING reports it as raw.
func (h *HLL) Touch() error {
	if StringEncoding(h.s.rec) == "raw" {
		return nil
	}
	return h.store()
}

func (h *HLL) raise(index int, rank uint8) (changed bool, err error) {
	if h.Dense() && denseGet(h.bytes[hllHeader:], index) >= rank {
		return false, nil // the usual case, which needs no copy
	}
	h.writable()
	h.bytes, changed, err = raise(h.bytes, index, rank, h.s.txn.Packing().HLLSparseBytes)
	return changed, err
}

// Add adds elements, creating the HyperLogLog if necessary, and reports whether it changed. A
// change invalidates the cached cardinality.
func (h *HLL) Add(elements [][]byte) (changed bool, err error) {
	if changed = !h.Exists(); changed {
		h.writable()
	}
	for _, e := range elements {
		raised, err := h.raise(hllRegisterFor(e))
		if err != nil {
			return false, err
		}
		changed = changed || raised
	}
	if !changed {
		return false, h.Touch()
	}
	h.bytes[hllCardAt+7] |= hllStaleBit
	return true, h.store()
}

// Count returns the estimated cardinality. If the transaction may write to the key, it caches the
// estimate in the value.
func (h *HLL) Count() (uint64, error) {
	if !h.Exists() {
		return 0, nil
	}
	keep := h.s.txn.Writable(h.s.key.Slot)
	if !staleSketch(h.bytes) {
		n := binary.LittleEndian.Uint64(h.bytes[hllCardAt:])
		if keep {
			return n, h.Touch()
		}
		return n, nil
	}
	histogram, err := histogramOf(h.bytes)
	if err != nil {
		return 0, err
	}
	n := histogram.cardinality()
	if !keep {
		return n, nil
	}
	h.writable()
	binary.LittleEndian.PutUint64(h.bytes[hllCardAt:], n)
	return n, h.store()
}

// HLLUnion is the union of HyperLogLogs.
type HLLUnion struct {
	max   hllMax
	dense bool
}

// Add merges h, which must exist, into the union.
func (u *HLLUnion) Add(h *HLL) error {
	u.dense = u.dense || h.Dense()
	return u.max.union(h.bytes)
}

// Count returns the estimated cardinality.
func (u *HLLUnion) Count() uint64 {
	h := u.max.histogram()
	return h.cardinality()
}

// Merge merges u into h, creating h if necessary. The result is dense if any input of u was.
func (h *HLL) Merge(u *HLLUnion) (err error) {
	h.writable()
	if u.dense {
		if h.bytes, err = denseSketch(h.bytes); err != nil {
			return err
		}
	}
	for i := 0; i < hllRegisters && !h.Dense(); i++ {
		if u.max[i] == 0 {
			continue
		}
		if _, err := h.raise(i, u.max[i]); err != nil {
			return err
		}
	}
	if h.Dense() {
		u.max.raiseDense(h.bytes)
	}
	h.bytes[hllCardAt+7] |= hllStaleBit
	return h.store()
}

// ToDense converts h, which must exist, to the dense encoding and reports whether it was sparse.
func (h *HLL) ToDense() (changed bool, err error) {
	if h.Dense() {
		return false, h.Touch()
	}
	if h.bytes, err = denseSketch(h.bytes); err != nil {
		return false, err
	}
	h.owned = true
	return true, h.store()
}

// Registers calls fn for each register of h, which must be dense.
func (h *HLL) Registers(fn func(value uint8)) {
	for i := range hllRegisters {
		fn(denseGet(h.bytes[hllHeader:], i))
	}
}

// HLLRegisters is the number of registers in a HyperLogLog.
const HLLRegisters = hllRegisters

// Runs formats a sparse HyperLogLog as PFDEBUG DECODE does. It stops at a truncated opcode.
func (h *HLL) Runs() []byte {
	var out []byte
	for ops := h.bytes[hllHeader:]; len(ops) > 0; {
		value, run, size := sparseOp(ops)
		switch {
		case size == 0:
			return bytes.TrimRight(out, " ")
		case value > 0:
			out = fmt.Appendf(out, "v:%d,%d ", value, run)
		case size == 1:
			out = fmt.Appendf(out, "z:%d ", run)
		default:
			out = fmt.Appendf(out, "Z:%d ", run)
		}
		ops = ops[size:]
	}
	return bytes.TrimRight(out, " ")
}

// hllTestElements is the number of elements that HLLSelfTest adds. The estimates are checked at
// each power of ten.
const hllTestElements = 100_000

// HLLSelfTest implements PFSELFTEST. It checks registers and estimates in memory, using data
// derived from seed. It is slow.
func HLLSelfTest(seed uint64) error {
	dense, err := denseSketch(newSketch())
	if err != nil {
		return err
	}
	regs := dense[hllHeader:]
	value := func(i int) uint8 {
		return uint8(murmur.Sum64(binary.LittleEndian.AppendUint64(nil, seed+uint64(i)), hllMurmurSeed)) & hllRegisterMax
	}
	for i := range hllRegisters {
		denseSet(regs, i, value(i))
	}
	for i := range hllRegisters {
		if got := denseGet(regs, i); got != value(i) {
			return fmt.Errorf("TESTFAILED Register %d should be %d but is %d", i, value(i), got)
		}
	}
	clear(regs)
	return hllTestEstimates(dense, newSketch(), seed)
}

func hllTestEstimates(dense, sketch []byte, seed uint64) error {
	const sixSigma = 6 * 1.04 / 128 // the standard error is 1.04/√registers
	sparseBytes := engine.DefaultPacking().HLLSparseBytes
	for n, next := 1, 1; n <= hllTestElements; n++ {
		var err error
		index, rank := hllRegisterFor(binary.LittleEndian.AppendUint64(nil, seed^uint64(n)))
		dense, _, _ = raise(dense, index, rank, 0)
		if sketch, _, err = raise(sketch, index, rank, sparseBytes); err != nil {
			return err
		}
		if n < next {
			continue
		}
		next *= 10
		a, _ := histogramOf(dense)
		b, err := histogramOf(sketch)
		got := int(a.cardinality())
		switch {
		case err != nil:
			return err
		case n < sparseBytes/2 && isDense(sketch):
			return errors.New("TESTFAILED sparse encoding not used")
		case a != b:
			return errors.New("TESTFAILED dense/sparse disagree")
		case max(got-n, n-got) > int(sixSigma*float64(n))+1:
			return fmt.Errorf("TESTFAILED Too big error. card:%d abserr:%d", n, max(got-n, n-got))
		}
	}
	return nil
}
