package chunk

import (
	"encoding/binary"
	"math"
)

// Fields reads the fields of a stored record. After an error its methods return zero values.
type Fields struct {
	Rest []byte
	Err  error
}

// Int reads a uvarint that fits in an int64.
func (f *Fields) Int() int64 {
	if len(f.Rest) > 0 && f.Rest[0] < 0x80 {
		n := f.Rest[0]
		f.Rest = f.Rest[1:]
		return int64(n)
	}
	n, size := binary.Uvarint(f.Rest)
	if size <= 0 || n > math.MaxInt64 {
		f.Rest, f.Err = nil, ErrMalformed
		return 0
	}
	f.Rest = f.Rest[size:]
	return int64(n)
}

func (f *Fields) take(n int64) []byte {
	if n > int64(len(f.Rest)) {
		f.Rest, f.Err = nil, ErrMalformed
		return nil
	}
	p := f.Rest[:n:n]
	f.Rest = f.Rest[n:]
	return p
}

// Fixed reads 8 bytes as a big-endian number.
func (f *Fields) Fixed() uint64 {
	if p := f.take(8); p != nil {
		return binary.BigEndian.Uint64(p)
	}
	return 0
}

// Float reads the field that AppendFloat writes.
func (f *Fields) Float() float64 { return math.Float64frombits(f.Fixed()) }

// Bytes reads the field that AppendBytes writes. The result aliases the record.
func (f *Fields) Bytes() []byte { return f.take(f.Int()) }

func (f *Fields) sample() Sample { return Sample{f.Int(), f.Float()} }

// AppendInt appends a number that is not negative, as a uvarint.
func AppendInt(dst []byte, n int64) []byte { return binary.AppendUvarint(dst, uint64(n)) }

// AppendFloat appends the 8 bytes of v.
func AppendFloat(dst []byte, v float64) []byte {
	return binary.BigEndian.AppendUint64(dst, math.Float64bits(v))
}

// AppendBytes appends the length of p and its bytes.
func AppendBytes(dst, p []byte) []byte { return append(AppendInt(dst, int64(len(p))), p...) }

func appendSample(dst []byte, s Sample) []byte { return AppendFloat(AppendInt(dst, s.Time), s.Value) }
