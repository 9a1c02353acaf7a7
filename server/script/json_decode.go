package script

import (
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/cairndb/cairn/server/lua"
)

// jsonToken is a kind of token, by the name that errors give it.
type jsonToken string

const (
	jsonObjectBegin jsonToken = "T_OBJ_BEGIN"
	jsonObjectEnd   jsonToken = "T_OBJ_END"
	jsonArrayBegin  jsonToken = "T_ARR_BEGIN"
	jsonArrayEnd    jsonToken = "T_ARR_END"
	jsonString      jsonToken = "T_STRING"
	jsonNumber      jsonToken = "T_NUMBER"
	jsonBoolean     jsonToken = "T_BOOLEAN"
	jsonNullToken   jsonToken = "T_NULL"
	jsonColon       jsonToken = "T_COLON"
	jsonComma       jsonToken = "T_COMMA"
	jsonEnd         jsonToken = "T_END"
)

// jsonParser reads one value. It takes what cjson takes: bytes that are not UTF-8, raw control
// characters in strings, and, unless decodeInvalid is off, numbers as C reads them.
type jsonParser struct {
	*jsonSettings
	t    *lua.Thread
	data string // up to the first zero byte, where cjson stops
	next int    // the first byte that is not read yet

	// Of the last token: its place and its value. An error is a token without a known name.
	start int
	value lua.Value
}

func (s *jsonSettings) decode(t *lua.Thread) int {
	if t.Top() != 1 {
		t.ArgError(1, "expected 1 argument")
	}
	data := t.CheckString(1)
	if len(data) >= 2 && (data[0] == 0 || data[1] == 0) {
		t.Errorf("JSON parser does not support UTF-16 or UTF-32")
	}
	data, _, _ = strings.Cut(data, "\x00")
	p := &jsonParser{jsonSettings: s, t: t, data: data}
	v := p.read(p.token(), 0, 1)
	if token := p.token(); token != jsonEnd {
		p.unexpected("the end", token)
	}
	return t.Return(v)
}

func (p *jsonParser) unexpected(expected string, found jsonToken) {
	p.t.Errorf("Expected %s but found %s at character %d", expected, string(found), p.start+1)
}

// read returns the value that begins with the token t, which lies in so many tables. slots are the
// places taken on Lua's stack.
func (p *jsonParser) read(t jsonToken, depth, slots int) lua.Value {
	switch t {
	case jsonString, jsonNumber, jsonBoolean, jsonNullToken:
		return p.value
	case jsonObjectBegin:
		p.descend(depth+1, slots+3)
		return p.object(depth+1, slots)
	case jsonArrayBegin:
		p.descend(depth+1, slots+2)
		return p.array(depth+1, slots)
	}
	p.unexpected("value", t)
	return lua.Nil
}

func (p *jsonParser) descend(depth, slots int) {
	if depth > p.decodeMaxDepth || slots > maxSlots {
		p.t.Errorf("Found too many nested data structures (%d) at character %d", depth, p.next)
	}
}

// Tables grow as they do in cjson, because the order of their fields depends on that.

func (p *jsonParser) array(depth, slots int) lua.Value {
	array := p.t.NewTable(0, 0)
	if p.markArrays {
		array.SetMeta(tagged(p.t, jsonArrayMark, lua.True))
	}
	t := p.token()
	if t == jsonArrayEnd {
		return array.Value()
	}
	for i := 1; ; i++ {
		array.SetInt(i, p.read(t, depth, slots+1))
		if t = p.token(); t == jsonArrayEnd {
			return array.Value()
		}
		if t != jsonComma {
			p.unexpected("comma or array end", t)
		}
		t = p.token()
	}
}

func (p *jsonParser) object(depth, slots int) lua.Value {
	object := p.t.NewTable(0, 0)
	t := p.token()
	if t == jsonObjectEnd {
		return object.Value()
	}
	for {
		if t != jsonString {
			p.unexpected("object key string", t)
		}
		key := p.value
		if t = p.token(); t != jsonColon {
			p.unexpected("colon", t)
		}
		object.Set(key, p.read(p.token(), depth, slots+2))
		if t = p.token(); t == jsonObjectEnd {
			return object.Value()
		}
		if t != jsonComma {
			p.unexpected("comma or object end", t)
		}
		t = p.token()
	}
}

// at is a byte of the text; behind its end stands a zero, which is no part of any token.
func (p *jsonParser) at(i int) byte {
	if i < len(p.data) {
		return p.data[i]
	}
	return 0
}

// fail makes a token of an error at the place that has been reached.
func (p *jsonParser) fail(message string) jsonToken {
	p.start = p.next
	return jsonToken(message)
}

// token reads the next token.
func (p *jsonParser) token() jsonToken {
	for strings.IndexByte(" \t\n\r", p.at(p.next)) >= 0 {
		p.next++
	}
	p.start = p.next
	rest := p.data[p.next:]
	c := p.at(p.next)
	switch {
	case c == 0:
		return jsonEnd
	case c == '"':
		return p.string()
	case c == '-' || isDigit(c):
		if !p.decodeInvalid && isLooseNumber(rest) {
			return p.fail("invalid number")
		}
		return p.number()
	case strings.HasPrefix(rest, "true"):
		return p.word(4, jsonBoolean, lua.True)
	case strings.HasPrefix(rest, "false"):
		return p.word(5, jsonBoolean, lua.False)
	case strings.HasPrefix(rest, "null"):
		return p.word(4, jsonNullToken, jsonNull)
	case p.decodeInvalid && isLooseNumber(rest):
		return p.number()
	}
	if t := punctuation(c); t != "" {
		return p.word(1, t, lua.Nil)
	}
	return p.fail("invalid token")
}

func punctuation(c byte) jsonToken {
	switch c {
	case '{':
		return jsonObjectBegin
	case '}':
		return jsonObjectEnd
	case '[':
		return jsonArrayBegin
	case ']':
		return jsonArrayEnd
	case ':':
		return jsonColon
	case ',':
		return jsonComma
	}
	return ""
}

// word is a token of n bytes.
func (p *jsonParser) word(n int, t jsonToken, v lua.Value) jsonToken {
	p.next += n
	p.value = v
	return t
}

func (p *jsonParser) number() jsonToken {
	f, n := lua.ReadNumber(p.data[p.next:])
	if n == 0 {
		return p.fail("invalid number")
	}
	return p.word(n, jsonNumber, lua.Number(f))
}

// isLooseNumber reports whether s begins like a number that C takes and JSON does not: +1, 01, 0x1,
// inf, nan.
func isLooseNumber(s string) bool {
	if strings.HasPrefix(s, "+") {
		return true
	}
	s = strings.TrimPrefix(s, "-")
	return len(s) > 1 && s[0] == '0' && isDigit(s[1]) || hasPrefixFold(s, "0x") || hasPrefixFold(s, "inf") || hasPrefixFold(s, "nan")
}

func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}

// string reads a string, which begins here.
func (p *jsonParser) string() jsonToken {
	p.next++
	rest := p.data[p.next:]
	end := strings.IndexByte(rest, '"')
	if end >= 0 && strings.IndexByte(rest[:end], '\\') < 0 {
		return p.word(end+1, jsonString, slice(p.t, rest, 0, end))
	}
	var text []byte
	for {
		switch c := p.at(p.next); c {
		case 0:
			return p.fail("unexpected end of string")
		case '"':
			return p.word(1, jsonString, p.t.NewString(string(text)))
		case '\\':
			if p.at(p.next+1) == 'u' {
				r, n := p.codePoint()
				if n == 0 {
					return p.fail("invalid unicode escape code")
				}
				text = utf8.AppendRune(text, r)
				p.next += n
				continue
			}
			c = unescape(p.at(p.next + 1))
			if c == 0 {
				return p.fail("invalid escape code")
			}
			text = append(text, c)
			p.next += 2
		default:
			text = append(text, c)
			p.next++
		}
	}
}

// unescape is what a letter behind a backslash stands for; 0 for nothing.
func unescape(c byte) byte {
	switch c {
	case '"', '\\', '/':
		return c
	case 'b':
		return '\b'
	case 'f':
		return '\f'
	case 'n':
		return '\n'
	case 'r':
		return '\r'
	case 't':
		return '\t'
	}
	return 0
}

// codePoint reads \uXXXX, or two of them that make a surrogate pair; n is the length, 0 when it is
// wrong.
func (p *jsonParser) codePoint() (r rune, n int) {
	r, ok := p.utf16(p.next)
	if !ok {
		return 0, 0
	}
	if !utf16.IsSurrogate(r) {
		return r, 6
	}
	low, ok := p.utf16(p.next + 6)
	if r = utf16.DecodeRune(r, low); !ok || r == utf8.RuneError {
		return 0, 0
	}
	return r, 12
}

// utf16 reads \uXXXX.
func (p *jsonParser) utf16(at int) (r rune, ok bool) {
	if p.at(at) != '\\' || p.at(at+1) != 'u' || at+6 > len(p.data) {
		return 0, false
	}
	n, err := strconv.ParseUint(p.data[at+2:at+6], 16, 16)
	return rune(n), err == nil
}
