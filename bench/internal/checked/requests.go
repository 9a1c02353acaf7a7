package checked

import (
	"math/rand/v2"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// ExpectText is the check for a reply that is a string or a number.
func ExpectText(want string, units int) func(wire.Value) (int, bool) {
	return func(v wire.Value) (int, bool) { return units, !v.Null && v.Text == want }
}

// ExpectTexts is the check for an array of n strings.
func ExpectTexts(n, units int, want func(i int) string) func(wire.Value) (int, bool) {
	return func(v wire.Value) (int, bool) {
		for i, e := range v.Elems {
			if i >= n || e.Text != want(i) {
				return 0, false
			}
		}
		return units, len(v.Elems) == n
	}
}

// Set writes a version of record i, with further options of SET.
func Set(i, version int, options ...string) Request {
	return Request{Args: append([]string{"SET", Key(i), Value(i, version)}, options...), Check: ExpectText("OK", 1)}
}

// Get reads record i, which must have version 0 or 1.
func Get(i int) Request {
	return Request{Args: []string{"GET", Key(i)}, Check: func(v wire.Value) (int, bool) {
		return 1, isValue(i, v)
	}}

}

// isValue accepts the loaded value and the value that an overwrite stores.
func isValue(i int, v wire.Value) bool {
	return v.Text == Value(i, 0) || v.Text == Value(i, 1)
}

// MGet reads 100 of the first n records.
func MGet(rng *rand.Rand, n int) Request {
	args, records := []string{"MGET"}, make([]int, 100)
	for i := range records {
		records[i] = rng.IntN(n)
		args = append(args, Key(records[i]))
	}
	return Request{Args: args, Check: func(v wire.Value) (int, bool) {
		ok := len(v.Elems) == len(records)
		for i := 0; ok && i < len(records); i++ {
			ok = isValue(records[i], v.Elems[i])
		}
		return len(records), ok
	}}

}

// Scan follows one cursor. If it reaches the end, it must have seen all n keys.
func Scan(n int) Source {
	cursor, seen, done := "0", 0, false
	return func() (Request, bool) {
		return Request{Args: []string{"SCAN", cursor, "COUNT", "1000"}, Check: func(v wire.Value) (int, bool) {
				if len(v.Elems) != 2 {
					return 0, false
				}
				keys := v.Elems[1].Elems
				for _, key := range keys {
					if !strings.HasPrefix(key.Text, keyPrefix) {
						return 0, false
					}
				}
				cursor, seen = v.Elems[0].Text, seen+len(keys)
				done = cursor == "0"
				return len(keys), !done || seen >= n
			}},

			!done
	}
}
