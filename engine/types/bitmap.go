package types

import (
	"encoding/binary"
	"math/bits"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// A bitmap is a string whose bits are numbered starting at the most significant bit of the first
// byte.

// Bit returns the bit at off. Bits past the end are 0.
func (s *String) Bit(off int64) (byte, error) {
	b, err := s.byteAt(off / 8)
	return b >> (7 - off%8) & 1, err
}

func (s *String) byteAt(i int64) (byte, error) {
	var b [1]byte
	err := s.readAt(b[:], i)
	return b[0], err
}

// readAt copies the few bytes at off into p, which must be zeroed.
func (s *String) readAt(p []byte, off int64) error {
	if value, ok := s.Inline(); ok {
		copy(p, value[min(off, s.Len()):])
		return nil
	}
	for len(p) > 0 && off < s.Len() {
		// Unlike an iteration, a lookup stops at the newest version of the chunk.
		var sub [4]byte
		chunk, _, err := s.txn.PeekSub(s.key.Slot, s.rec.ID, chunkKey(&sub, off/ChunkSize))
		if err != nil {
			return err
		}
		start := int(off % ChunkSize)
		copy(p, chunk[min(start, len(chunk)):])
		n := min(len(p), ChunkSize-start)
		p, off = p[n:], off+int64(n)
	}
	return nil
}

// SetBit sets the bit at off, growing the value if necessary, and returns the previous bit.
func (s *String) SetBit(off int64, bit byte) (old byte, err error) {
	at, shift := off/8, 7-off%8
	b, err := s.byteAt(at)
	if err != nil {
		return 0, err
	}
	old = b >> shift & 1
	if old == bit && at < s.Len() && s.inPlace() {
		return old, nil
	}
	return old, s.WriteAt(at, []byte{b&^(1<<shift) | bit<<shift})
}

// inPlace reports whether the encoding already marks the value as modified in place. If so, a write
// that changes no bytes can be skipped.
func (s *String) inPlace() bool { return s.spread() || s.rec.Encoding == keys.EncodingRaw }

// Grow pads the value with zeros to at least n bytes.
func (s *String) Grow(n int64) error {
	if n <= s.Len() && s.inPlace() {
		return nil
	}
	return s.WriteAt(max(n, s.Len()), nil)
}

// CountBits returns the number of set bits in [from, to). The range must be within the value.
func (s *String) CountBits(from, to int64) (n int64, err error) {
	err = s.eachMasked(from, to, 0, func(_ int64, p []byte) bool {
		n += onesCount(p)
		return true
	})
	return n, err
}

func onesCount(p []byte) (n int64) {
	for ; len(p) >= 8; p = p[8:] {
		n += int64(bits.OnesCount64(binary.LittleEndian.Uint64(p)))
	}
	for _, b := range p {
		n += int64(bits.OnesCount8(b))
	}
	return n
}

// FindBit returns the offset of the first bit in [from, to) that equals bit, or -1. The range must
// be within the value.
func (s *String) FindBit(bit byte, from, to int64) (pos int64, err error) {
	skip := byte(0) // the byte that does not contain bit
	if bit == 0 {
		skip = 0xFF
	}
	var buf [256]byte // for comparing many bytes at once
	same := buf[:]
	for i := range same {
		same[i] = skip
	}
	pos = -1
	err = s.eachMasked(from, to, skip, func(off int64, p []byte) bool {
		for len(p) >= len(same) && string(p[:len(same)]) == string(same) {
			off, p = off+int64(len(same)), p[len(same):]
		}
		for i, b := range p {
			if b != skip {
				pos = (off+int64(i))*8 + int64(bits.LeadingZeros8(b^skip))
				return false
			}
		}
		return true
	})
	return pos, err
}

// eachMasked calls fn with the bytes that hold the bits in [from, to), and their byte offset. Bits
// outside the range are replaced by the corresponding bits of outside.
func (s *String) eachMasked(from, to int64, outside byte, fn func(off int64, p []byte) bool) error {
	if from >= to {
		return nil
	}
	first, last := from/8, (to-1)/8
	headMask, tailMask := byte(0xFF)>>(from%8), byte(0xFF)<<(7-(to-1)%8)
	return s.Each(first, last+1, func(off int64, p []byte) bool {
		for len(p) > 0 {
			n, mask := len(p), byte(0xFF)
			switch end := off + int64(len(p)); {
			case off == first && headMask != 0xFF, off == last:
				n = 1
				if off == first {
					mask &= headMask
				}
				if off == last {
					mask &= tailMask
				}
			case end > last:
				n = int(last - off)
			}
			part := p[:n]
			if mask != 0xFF {
				part = []byte{p[0]&mask | outside&^mask}
			}
			if !fn(off, part) {
				return false
			}
			off, p = off+int64(n), p[n:]
		}
		return true
	})
}

// BitOp is a bitwise operation on bitmaps.
type BitOp uint8

// The operations of BITOP.
const (
	And BitOp = iota
	Or
	Xor
	Not
	Diff  // set in the first string and in no other
	Diff1 // set in another string but not in the first
	AndOr // set in the first string and in at least one other
	One   // set in exactly one string
)

// CombineBits applies op to the strings at from, stores the result at to, replacing any existing
// value, and returns its length. Shorter inputs are padded with zeros to the length of the longest.
// An empty result deletes to.
func CombineBits(t *engine.Txn, op BitOp, to engine.Key, from []engine.Key) (int64, error) {
	sources := make([]String, len(from))
	length := int64(0)
	for i, k := range from {
		s, err := OpenString(t, k)
		if err != nil {
			return 0, err
		}
		sources[i], length = s, max(length, s.Len())
	}
	if length == 0 {
		_, err := t.Delete(to)
		return 0, err
	}
	if err := t.Charge(int(length)); err != nil {
		return 0, err
	}
	if op > Not {
		if err := t.Charge(int(length)); err != nil { // these need a second buffer
			return 0, err
		}
		result, err := combineSets(op, sources, length)
		if err != nil {
			return 0, err
		}
		return length, setString(t, to, result, 0, keys.EncodingRaw)
	}
	result, err := sources[0].Append(make([]byte, 0, length), 0, sources[0].Len())
	if err != nil {
		return 0, err
	}
	result = result[:length] // newly allocated, so the padding is zero
	shortest := length
	for i := range sources[1:] {
		if err := sources[1+i].combineInto(result, op); err != nil {
			return 0, err
		}
		shortest = min(shortest, sources[1+i].Len())
	}
	if op == And {
		clear(result[shortest:])
	}
	if op == Not {
		for i := range result {
			result[i] = ^result[i]
		}
	}
	return length, setString(t, to, result, 0, keys.EncodingRaw)
}

// combineInto leaves the bytes of result beyond the length of s unchanged.
func (s *String) combineInto(result []byte, op BitOp) error {
	return s.Each(0, s.Len(), func(off int64, p []byte) bool {
		into := result[off : off+int64(len(p))]
		switch op {
		case And:
			for i, b := range p {
				into[i] &= b
			}
		case Or:
			for i, b := range p {
				into[i] |= b
			}
		case Xor:
			for i, b := range p {
				into[i] ^= b
			}
		}
		return true
	})
}

// combineSets implements Diff, Diff1, AndOr and One. length is the length of the longest source.
func combineSets(op BitOp, sources []String, length int64) ([]byte, error) {
	some := make([]byte, length) // bits set in at least one of rest
	var more []byte              // bits set in at least two
	rest := sources[1:]
	if op == One {
		more, rest = make([]byte, length), sources
	}
	for i := range rest {
		err := rest[i].Each(0, rest[i].Len(), func(off int64, p []byte) bool {
			into := some[off : off+int64(len(p))]
			if more != nil {
				for k, b := range p {
					more[off+int64(k)] |= into[k] & b
				}
			}
			for k, b := range p {
				into[k] |= b
			}
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	if op == One {
		for i := range some {
			some[i] &^= more[i]
		}
		return some, nil
	}
	first, err := sources[0].Append(make([]byte, 0, length), 0, sources[0].Len())
	if err != nil {
		return nil, err
	}
	for i, b := range first[:length] { // newly allocated, so the padding is zero
		switch op {
		case Diff:
			some[i] = b &^ some[i]
		case Diff1:
			some[i] &^= b
		default:
			some[i] &= b
		}
	}
	return some, nil
}

// EachBit calls fn with the offset of each bit in [from, to) that equals bit, until fn returns
// false. The range must be within the value.
func (s *String) EachBit(bit byte, from, to int64, fn func(off int64) bool) error {
	flip := byte(0)
	if bit == 0 {
		flip = 0xFF
	}
	return s.eachMasked(from, to, flip, func(off int64, p []byte) bool {
		for i, b := range p {
			for b ^= flip; b != 0; {
				at := bits.LeadingZeros8(b)
				if !fn((off+int64(i))*8 + int64(at)) {
					return false
				}
				b &^= 0x80 >> at
			}
		}
		return true
	})
}
