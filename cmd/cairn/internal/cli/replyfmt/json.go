package replyfmt

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/cairndb/cairn/server/wire"
)

// JSON formats a reply as one line of valid JSON.
func JSON(_ []string, v wire.Value) string { return string(append(appendJSON(nil, v), '\n')) }

func appendJSON(b []byte, v wire.Value) []byte {
	switch {
	case v.Null:
		return append(b, "null"...)
	case v.IsError():
		return append(appendString(append(b, `{"error":`...), v.Text), '}')
	case v.Kind == '#':
		return strconv.AppendBool(b, v.Text == "t")
	case strings.IndexByte(":,(", v.Kind) >= 0 && json.Valid([]byte(v.Text)): // not inf or nan
		return append(b, v.Text...)
	case v.Kind == '%':
		return appendObject(b, v.Elems)
	case isAggregate(v):
		b = append(b, '[')
		for i, e := range v.Elems {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendJSON(b, e)
		}
		return append(b, ']')
	}
	return appendString(b, content(v))
}

func appendObject(b []byte, pairs []wire.Value) []byte {
	b = append(b, '{')
	for i := 0; i < len(pairs); i += 2 {
		if i > 0 {
			b = append(b, ',')
		}
		key := appendJSON(nil, pairs[i])
		if key[0] != '"' {
			key = appendString(nil, string(key))
		}
		b = appendJSON(append(append(b, key...), ':'), pairs[i+1])
	}
	return append(b, '}')
}

// appendString writes each byte that is not UTF-8 as a lone surrogate (PEP 383). encoding/json would
// replace it, so that different binary values would look the same.
func appendString(b []byte, s string) []byte {
	const special, escapes = "\"\\\b\f\n\r\t", `"\bfnrt`
	b = append(b, '"')
	for s != "" {
		r, n := utf8.DecodeRuneInString(s)
		switch i := strings.IndexByte(special, s[0]); {
		case i >= 0:
			b = append(b, '\\', escapes[i])
		case r == utf8.RuneError && n == 1:
			b = fmt.Appendf(b, `\udc%02x`, s[0])
		case unicode.IsControl(r):
			b = fmt.Appendf(b, `\u%04x`, r)
		default:
			b = append(b, s[:n]...)
		}
		s = s[n:]
	}
	return append(b, '"')
}
