package script

import (
	"encoding/binary"
	"math"
	"strings"

	"github.com/cairndb/cairn/server/internal/lua"
)

// msgpackReader decodes values from the start of data.
type msgpackReader struct {
	t    *lua.Thread
	data string
}

// take returns the next n bytes.
func (r *msgpackReader) take(n int) string {
	if n > len(r.data) {
		r.t.Errorf("Missing bytes in input.")
	}
	taken := r.data[:n]
	r.data = r.data[n:]
	return taken
}

// uint reads an unsigned number of size bytes.
func (r *msgpackReader) uint(size int) uint64 {
	var buf [8]byte
	copy(buf[8-size:], r.take(size))
	return binary.BigEndian.Uint64(buf[:])
}

func (r *msgpackReader) string(n int) lua.Value { return r.t.NewString(strings.Clone(r.take(n))) }

// value decodes the next value. slots is the number of Lua stack slots that cmsgpack would be
// using.
func (r *msgpackReader) value(slots int) lua.Value {
	r.needSlots(slots+1, "too many return values at once; use unpack_one or unpack_limit instead.")
	first := r.take(1)[0]
	switch {
	case first < msgFixMap:
		return lua.Number(float64(first))
	case first < msgFixArray:
		return r.table(int(first&15), slots)
	case first < msgFixStr:
		return r.array(int(first&15), slots)
	case first < msgNil:
		return r.string(int(first & 31))
	case first >= msgNegative:
		return lua.Number(float64(int8(first)))
	}
	switch first {
	case msgNil:
		return lua.Nil
	case msgFalse, msgTrue:
		return lua.Bool(first == msgTrue)
	case msgFloat32:
		return lua.Number(float64(math.Float32frombits(uint32(r.uint(4)))))
	case msgFloat64:
		return lua.Number(math.Float64frombits(r.uint(8)))
	case msgUint8, msgUint16, msgUint32:
		return lua.Number(float64(r.uint(1 << (first - msgUint8))))
	case msgInt8:
		return lua.Number(float64(int8(r.uint(1))))
	case msgInt16:
		return lua.Number(float64(int16(r.uint(2))))
	case msgInt32:
		return lua.Number(float64(int32(r.uint(4))))
	case msgInt64, msgUint64: // cmsgpack treats both as signed
		return lua.Number(float64(int64(r.uint(8))))
	case msgStr8, msgStr16, msgStr32:
		return r.string(int(r.uint(1 << (first - msgStr8))))
	case msgArray16, msgArray32:
		return r.array(int(r.uint(2<<(first-msgArray16))), slots)
	case msgMap16, msgMap32:
		return r.table(int(r.uint(2<<(first-msgMap16))), slots)
	}
	r.t.Errorf("Bad data format in input.")
	return lua.Nil
}

func (r *msgpackReader) needSlots(slots int, reason string) {
	if slots > maxSlots {
		r.t.Errorf("stack overflow (%s)", reason)
	}
}

// array decodes an array. Tables grow as in cmsgpack, because their iteration order depends on it.
// The declared length cannot be trusted for preallocation anyway.

func (r *msgpackReader) array(length, slots int) lua.Value {
	r.needSlots(slots+2, "in function mp_decode_to_lua_array")
	array := r.t.NewTable(0, 0)
	for i := range length {
		array.SetInt(i+1, r.value(slots+2))
	}
	return array.Value()
}

func (r *msgpackReader) table(length, slots int) lua.Value {
	table := r.t.NewTable(0, 0)
	for range length {
		key := r.value(slots + 1)
		table.Set(key, r.value(slots+2))
	}
	return table.Value()
}
