package array

import (
	"bytes"
	"math"
	"strconv"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/internal/double"
)

// Redis serializes an array as:
//
//	count  0 | 1 cursor-1  then for each element, in ascending order: index tag value
const (
	rdbKind    = 28
	rdbVersion = 14
)

// Tags of serialized values.
const (
	tagString = 0
	tagInt    = 1
	tagFloat  = 2
	tagShort  = 3 // a string of up to maxShort bytes

	maxShort = 7
	// Redis keeps integers of up to intBits bits, including the sign, in binary.
	intBits = 62
)

// encode writes decimals as strings, because Redis may print a double with different digits from
// those that were stored.
func encode(w types.RDBWriter, t *engine.Txn, k engine.Key) error {
	var a Array
	if err := a.Open(t, k); err != nil {
		return err
	}
	w.Uint(a.count)
	w.Uint(min(a.next, 1))
	if a.next > 0 {
		w.Uint(a.next - 1)
	}
	return a.Each(All, func(index uint64, value []byte) bool {
		w.Uint(index)
		switch n, isInt := types.ParseInt(value); {
		case isInt && -1<<(intBits-1) <= n && n < 1<<(intBits-1):
			w.Uint(tagInt)
			w.Int(n)
		case len(value) <= maxShort:
			w.Uint(tagShort)
			w.Bytes(value)
		default:
			w.Uint(tagString)
			w.Bytes(value)
		}
		return w.Err() == nil
	})
}

func decode(r types.RDBReader, t *engine.Txn, k engine.Key) error {
	var a Array
	err := a.Open(t, k)
	if err != nil {
		return err
	}
	a.next, err = EachSerialized(r, func(index uint64, value []byte) error {
		_, err := a.Set(index, value)
		return err
	})
	if err != nil {
		return err
	}
	return a.Save()
}

// Limits on the size of an emitted command.
const (
	maxCommandArgs  = 512
	maxCommandBytes = 256 << 10
)

func commands(r types.RDBReader, key string, emit func(args ...string) error) error {
	var args []string
	size := 0
	next, err := EachSerialized(r, func(index uint64, value []byte) error {
		if len(args) >= maxCommandArgs || size >= maxCommandBytes {
			if err := emit(args...); err != nil {
				return err
			}
			args, size = nil, 0
		}
		if args == nil {
			args = []string{"ARMSET", key}
		}
		args, size = append(args, strconv.FormatUint(index, 10), string(value)), size+len(value)
		return nil
	})
	if err == nil {
		err = emit(args...)
	}
	if err == nil && next > 0 {
		err = emit("ARSEEK", key, strconv.FormatUint(next, 10))
	}
	return err
}

// EachSerialized calls fn for each element of a serialized array, and returns its cursor.
func EachSerialized(r types.RDBReader, fn func(index uint64, value []byte) error) (next uint64, err error) {
	count, hasCursor := r.Uint(), r.Uint()
	if hasCursor == 1 {
		next = r.Uint() + 1
	}
	if count == 0 || hasCursor != min(next, 1) {
		return 0, types.ErrRDBFormat
	}
	var digits []byte
	for lowest := uint64(0); count > 0; count-- {
		index, tag := r.Uint(), r.Uint()
		var value []byte
		switch tag {
		case tagString, tagShort:
			value = r.Bytes()
		case tagInt:
			digits = strconv.AppendInt(digits[:0], r.Int(), 10)
			value = digits
		case tagFloat:
			digits = appendDecimal(digits[:0], r.Float64())
			value = digits
		}
		switch {
		case r.Err() != nil:
			return 0, r.Err()
		case index < lowest, index > MaxIndex, tag > tagShort,
			tag == tagShort && len(value) > maxShort, tag == tagFloat && len(value) == 0:
			return 0, types.ErrRDBFormat
		}
		if err := fn(index, value); err != nil {
			return 0, err
		}
		lowest = index + 1
	}
	return next, nil
}

// appendDecimal appends the text that Redis has stored as the double f. Elements are strings,
// so the digits must be those that Redis prints. It appends nothing if f is not finite.
func appendDecimal(dst []byte, f float64) []byte {
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return dst
	}
	begin := len(dst)
	if dst = double.Append(dst, f); !bytes.ContainsAny(dst[begin:], ".e") {
		dst = append(dst, ".0"...)
	}
	return dst
}
