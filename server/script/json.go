package script

import (
	"math"

	"github.com/cairndb/cairn/server/lua"
)

// jsonSettings are what a script can set of cjson.
type jsonSettings struct {
	// An array whose largest index is above sparseSafe and sparseRatio times the number of its
	// elements is sparse: an error, or an object. A ratio of 0 allows all.
	sparseAsObject bool
	sparseRatio    int
	sparseSafe     int

	encodeMaxDepth  int
	encodePrecision int // significant digits
	// encodeInvalid is about numbers that JSON has not: "off" is an error, "on" writes them, "null"
	// writes null.
	encodeInvalid string
	keepBuffer    bool // means nothing here

	decodeMaxDepth int
	decodeInvalid  bool // whether numbers may be hexadecimal, infinite …
	// markArrays gives decoded arrays a metatable with jsonArrayMark, so that an empty one is
	// encoded as [] again.
	markArrays bool
}

func defaultJSONSettings() jsonSettings {
	return jsonSettings{
		sparseRatio: 2, sparseSafe: 10,
		encodeMaxDepth: 1000, encodePrecision: lua.Precision, encodeInvalid: "off", keepBuffer: true,
		decodeMaxDepth: 1000, decodeInvalid: true,
	}
}

// jsonArrayMark is the metatable field that makes cjson encode a table as an array (Redis 8).
const jsonArrayMark = "__is_cjson_array"

// jsonNull is cjson.null, which stands for null in tables. Interpreters share it: nothing in it
// changes.
var jsonNull = (&lua.Userdata{Name: "userdata: (nil)"}).Value()

// library makes the library cjson, which has these settings.
func (s *jsonSettings) library(vm *lua.VM) *lua.Table {
	t := library(vm, functions{
		"encode": s.encode,
		"decode": s.decode,
		"new":    newJSON,

		"encode_sparse_array":     s.setSparseArray,
		"encode_max_depth":        setter(intOption(&s.encodeMaxDepth, 1, math.MaxInt32)),
		"encode_number_precision": setter(intOption(&s.encodePrecision, 1, lua.Precision)),
		"encode_keep_buffer":      setter(boolOption(&s.keepBuffer)),
		"encode_invalid_numbers":  setter(s.setEncodeInvalid),
		"decode_max_depth":        setter(intOption(&s.decodeMaxDepth, 1, math.MaxInt32)),
		"decode_invalid_numbers":  setter(boolOption(&s.decodeInvalid)),

		"decode_array_with_array_mt": setter(boolOption(&s.markArrays)),
	}, map[string]string{"_NAME": "cjson", "_VERSION": "2.1.0"})
	t.SetString("null", jsonNull)
	return t
}

// newJSON makes another cjson, with settings of its own.
func newJSON(t *lua.Thread) int {
	settings := defaultJSONSettings()
	return t.Return(settings.library(t.VM()).Value())
}

// option sets something to argument n, unless that is nil, and returns what it is now.
type option func(t *lua.Thread, n int) lua.Value

// setter makes a function of one option.
func setter(set option) lua.GoFunction {
	return func(t *lua.Thread) int {
		checkCount(t, 1)
		t.Push(set(t, 1))
		return 1
	}
}

func checkCount(t *lua.Thread, most int) {
	if t.Top() > most {
		t.ArgError(most+1, "found too many arguments")
	}
}

func (s *jsonSettings) setSparseArray(t *lua.Thread) int {
	checkCount(t, 3)
	t.SetTop(3)
	t.Push(boolOption(&s.sparseAsObject)(t, 1))
	t.Push(intOption(&s.sparseRatio, 0, math.MaxInt32)(t, 2))
	t.Push(intOption(&s.sparseSafe, 0, math.MaxInt32)(t, 3))
	return 3
}

func (s *jsonSettings) setEncodeInvalid(t *lua.Thread, n int) lua.Value {
	s.encodeInvalid = checkWord(t, n, s.encodeInvalid, "off", "on", "null")
	if s.encodeInvalid == "null" {
		return lua.String("null")
	}
	return lua.Bool(s.encodeInvalid == "on")
}

func intOption(setting *int, least, most int) option {
	return func(t *lua.Thread, n int) lua.Value {
		if !t.Arg(n).IsNil() {
			i := int(int32(t.CheckInt(n)))
			if i < least || i > most {
				argErrorf(t, 1, "expected integer between %d and %d", least, most)
			}
			*setting = i
		}
		return lua.Number(float64(*setting))
	}
}

func boolOption(setting *bool) option {
	return func(t *lua.Thread, n int) lua.Value {
		old := "off"
		if *setting {
			old = "on"
		}
		*setting = checkWord(t, n, old, "off", "on") == "on"
		return lua.Bool(*setting)
	}
}

// checkWord returns argument n, which is one of the words, or a boolean for "off" and "on"; missing
// is returned when it is nil.
func checkWord(t *lua.Thread, n int, missing string, words ...string) string {
	switch v := t.Arg(n); {
	case v.IsNil():
		return missing
	case v.Kind() == lua.KindBool && v.Truth():
		return "on"
	case v.Kind() == lua.KindBool:
		return "off"
	}
	given := t.CheckString(n)
	for _, word := range words {
		if word == given {
			return word
		}
	}
	argErrorf(t, n, "invalid option '%s'", given)
	return ""
}
