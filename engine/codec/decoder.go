package codec

import (
	"encoding/binary"
	"math"
)

// Decoder reads the fields of a message in sequence. After the first malformed field, all reads
// return zero values, so the caller needs to check Failed only once. It never allocates.
type Decoder struct {
	rest   []byte
	failed bool
}

// NewDecoder returns a Decoder for b. Slices that it returns point into b.
func NewDecoder(b []byte) Decoder { return Decoder{rest: b} }

// Fail marks the message as malformed, for a value that the protocol does not allow.
func (d *Decoder) Fail() { d.rest, d.failed = nil, true }

// Failed reports whether any field was malformed.
func (d *Decoder) Failed() bool { return d.failed }

// Len returns the number of unread bytes, which is 0 after a failure.
func (d *Decoder) Len() int { return len(d.rest) }

// Complete reports whether the message was well-formed and has no trailing bytes.
func (d *Decoder) Complete() bool { return !d.failed && len(d.rest) == 0 }

// Peek returns the unread bytes without consuming them.
func (d *Decoder) Peek() []byte { return d.rest }

// Rest reads all remaining bytes.
func (d *Decoder) Rest() []byte { return d.Bytes(uint64(len(d.rest))) }

// Bytes reads n bytes. It returns nil if there are fewer.
func (d *Decoder) Bytes(n uint64) []byte {
	if n > uint64(len(d.rest)) {
		d.Fail()
		return nil
	}
	b := d.rest[:n:n]
	d.rest = d.rest[n:]
	return b
}

// Byte reads one byte.
func (d *Decoder) Byte() byte {
	if b := d.Bytes(1); b != nil {
		return b[0]
	}
	return 0
}

// Uvarint reads an unsigned varint. It accepts only the shortest form, so that each value has
// exactly one encoding.
func (d *Decoder) Uvarint() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 || n > 1 && d.rest[n-1] == 0 {
		d.Fail()
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

// UvarintMax reads an unsigned varint that must not exceed limit.
func (d *Decoder) UvarintMax(limit uint64) uint64 {
	v := d.Uvarint()
	if v > limit {
		d.Fail()
		return 0
	}
	return v
}

// Uvarint32 reads an unsigned varint that must fit in 32 bits.
func (d *Decoder) Uvarint32() uint32 { return uint32(d.UvarintMax(math.MaxUint32)) }

// Count reads the number of items that follow, each at least size (> 0) bytes long. It rejects a
// count that exceeds limit or the remaining input, which makes the result safe to allocate.
func (d *Decoder) Count(limit, size uint64) uint64 {
	n := d.UvarintMax(limit)
	if n > uint64(len(d.rest))/size {
		d.Fail()
		return 0
	}
	return n
}
