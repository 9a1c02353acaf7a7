package resp

import "github.com/cairndb/cairn/internal/double"

// AppendDouble appends f as Redis 7.2 and later format doubles in replies: digits that round-trip,
// which are nearly always the shortest ones, and integers up to 2^62 without an exponent.
func AppendDouble(dst []byte, f float64) []byte { return double.Append(dst, f) }
