package script

import (
	"encoding/binary"
	"math"

	"github.com/cairndb/cairn/server/internal/lua"
)

// msgpackMaxNesting is the depth at which cmsgpack writes nil for a table.
const msgpackMaxNesting = 16

// The first byte of each format in the MessagePack specification.
const (
	msgFixMap   = 0x80
	msgFixArray = 0x90
	msgFixStr   = 0xa0
	msgNil      = 0xc0
	msgFalse    = 0xc2
	msgTrue     = 0xc3
	msgFloat32  = 0xca
	msgFloat64  = 0xcb
	msgUint8    = 0xcc
	msgUint16   = 0xcd
	msgUint32   = 0xce
	msgUint64   = 0xcf
	msgInt8     = 0xd0
	msgInt16    = 0xd1
	msgInt32    = 0xd2
	msgInt64    = 0xd3
	msgStr8     = 0xd9
	msgStr16    = 0xda
	msgStr32    = 0xdb
	msgArray16  = 0xdc
	msgArray32  = 0xdd
	msgMap16    = 0xde
	msgMap32    = 0xdf
	msgNegative = 0xe0 // -32 to -1
)

// msgpackLibrary returns the cmsgpack library.
func msgpackLibrary(vm *lua.VM) *lua.Table {
	return library(vm, functions{
		"pack":         msgpackPack,
		"unpack":       msgpackUnpack,
		"unpack_one":   msgpackUnpackOne,
		"unpack_limit": msgpackUnpackLimit,
	}, map[string]string{
		"_NAME":        "cmsgpack",
		"_VERSION":     "lua-cmsgpack 0.4.0",
		"_COPYRIGHT":   "Copyright (C) 2012, Salvatore Sanfilippo",
		"_DESCRIPTION": "MessagePack C implementation for Lua",
	})
}

// msgpackPack returns the concatenated encodings of its arguments.
func msgpackPack(t *lua.Thread) int {
	count := t.Top()
	if count == 0 {
		t.ArgError(0, "MessagePack pack needs input.")
	}
	if 2*count > maxSlots {
		t.ArgError(0, "Too many arguments for MessagePack pack.")
	}
	w := &msgpackWriter{output{t: t}}
	for i := 1; i <= count; i++ {
		w.value(t.Arg(i), 0)
	}
	return w.push()
}

type msgpackWriter struct{ output }

// value encodes v, which has depth enclosing tables. Types without a MessagePack format are encoded
// as nil.
func (w *msgpackWriter) value(v lua.Value, depth int) {
	switch v.Kind() {
	case lua.KindString:
		text, _ := v.Str()
		if n := len(text); 31 < n && n <= math.MaxUint8 {
			w.format(msgStr8, uint64(n), 1)
		} else {
			w.length(n, msgFixStr, 31, msgStr16)
		}
		w.add(text)
	case lua.KindNumber:
		f, _ := v.Number()
		w.number(f)
	case lua.KindBool:
		if v.Truth() {
			w.addByte(msgTrue)
		} else {
			w.addByte(msgFalse)
		}
	case lua.KindTable:
		if depth == msgpackMaxNesting {
			w.addByte(msgNil)
		} else {
			w.table(v.Table(), depth+1)
		}
	default:
		w.addByte(msgNil)
	}
}

// length writes the header of a string, array or map. It uses the format short for lengths up to
// maxShort, and otherwise the 16-bit format long or the 32-bit format long+1.
func (w *msgpackWriter) length(n int, short byte, maxShort int, long byte) {
	switch {
	case n <= maxShort:
		w.addByte(short | byte(n))
	case n <= math.MaxUint16:
		w.format(long, uint64(n), 2)
	default:
		w.format(long+1, uint64(n), 4)
	}
}

// format writes the first byte of a format and the low size bytes of n.
func (w *msgpackWriter) format(first byte, n uint64, size int) {
	var buf [9]byte
	binary.BigEndian.PutUint64(buf[1:], n)
	start := 8 - size
	buf[start] = first
	w.addBytes(buf[start:]...)
}

// number writes f in the shortest exact format. Integral values that fit in 64 bits are written as
// integers.
func (w *msgpackWriter) number(f float64) {
	n := lua.ToInt64(f)
	switch {
	case float64(n) != f || f == -math.MinInt64:
		if float64(float32(f)) == f {
			w.format(msgFloat32, uint64(math.Float32bits(float32(f))), 4)
		} else {
			w.format(msgFloat64, math.Float64bits(f), 8)
		}
	case -32 <= n && n <= math.MaxInt8:
		w.addByte(byte(n))
	case n >= 0:
		i := widthOf(n <= math.MaxUint8, n <= math.MaxUint16, n <= math.MaxUint32)
		w.format(msgUint8+byte(i), uint64(n), 1<<i)
	default:
		i := widthOf(n >= math.MinInt8, n >= math.MinInt16, n >= math.MinInt32)
		w.format(msgInt8+byte(i), uint64(n), 1<<i)
	}
}

// widthOf returns log2 of the number of bytes that a number needs, given whether it fits in 1, 2 or
// 4 bytes.
func widthOf(one, two, four bool) int {
	switch {
	case one:
		return 0
	case two:
		return 1
	case four:
		return 2
	}
	return 3
}

func (w *msgpackWriter) table(t *lua.Table, depth int) {
	if count, largest, ok := sequence(t); ok && count == largest {
		w.length(count, msgFixArray, 15, msgArray16)
		for i := 1; i <= count; i++ {
			w.value(t.GetInt(i), depth)
		}
		return
	}
	w.length(size(t), msgFixMap, 15, msgMap16)
	for key, v := range t.All() {
		w.value(key, depth)
		w.value(v, depth)
	}
}

// msgpackUnpack returns all values that are encoded in a string.
func msgpackUnpack(t *lua.Thread) int { return unpackRange(t, 0, 0) }

// msgpackUnpackOne returns the offset after one value, or -1 at the end, followed by the value.
func msgpackUnpackOne(t *lua.Thread) int { return unpackRange(t, 1, t.OptInt(2, 0)) }

// msgpackUnpackLimit returns the offset after the values, or -1 at the end, followed by up to the
// requested number of values.
func msgpackUnpackLimit(t *lua.Thread) int {
	limit := t.CheckInt(2)
	return unpackRange(t, limit, t.OptInt(3, 0))
}

// unpackRange returns the next offset and up to limit values from offset. If both are 0, it returns
// all values and no offset.
func unpackRange(t *lua.Thread, limit, offset int64) int {
	data := t.CheckString(1)
	if offset < 0 || limit < 0 {
		t.Errorf("Invalid request to unpack with offset of %d and limit of %d.", int32(offset), len(data))
	}
	if offset > int64(len(data)) {
		t.Errorf("Start offset %d greater than input length %d.", int32(offset), len(data))
	}
	all := limit == 0 && offset == 0
	if all {
		limit = math.MaxInt32
	}
	r := &msgpackReader{t: t, data: data[offset:]}
	t.SetTop(0)
	count := 0
	for ; len(r.data) > 0 && int64(count) < limit; count++ {
		t.Push(r.value(1 + count))
	}
	if all {
		return count
	}
	next := len(data) - len(r.data)
	if len(r.data) == 0 {
		next = -1
	}
	if 1+count+1 > maxSlots {
		t.Errorf("stack overflow (in function mp_unpack_full)")
	}
	t.Push(lua.Number(float64(next)))
	for i := range count {
		t.Push(t.Arg(1 + i))
	}
	return 1 + count
}
