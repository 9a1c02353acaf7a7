package dataset

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// CSV has no place for metadata, so cairn export marks a table by its quotes, which other programs
// ignore: every name in the header has quotes but one, as in
//
//	_key,"name","price"
//
// No other writer quotes one plain name and not another. The cells of a marked table are:
//
//	(empty)        null
//	true, false    a Boolean
//	a\xFF          bytes, if it has a backslash
//	"'=1+1"        text that a spreadsheet would evaluate, after an apostrophe
//	"[1,2]"        an array or an object, if it is compact JSON
//	"123"          text, if nothing in it needs the quotes
//
// Anything else is a cell as in any other file.

// KeyColumn is the default name of the column for the keys.
const KeyColumn = "_key"

var (
	plainName = regexp.MustCompile(`^[\pL_][\pL\pN_]*$`)
	// signedNumber matches cells such as -5, -1.5e-7, -12,5, -3%, -122.4,-37.8, -inf and a sign
	// alone. A spreadsheet computes nothing for them.
	signedNumber = regexp.MustCompile(`^( *[-+]([\d.]+(,-?[\d.]+)*([eE][-+]?\d+)?%?)? *|-[iI]nf(inity)?)$`)
)

// IsMarked reports whether a header is marked, given which of its names have quotes.
func IsMarked(names []string, quoted []bool) bool {
	bare := slices.Index(quoted, false)
	if len(names) < 2 || bare < 0 || slices.Contains(quoted[bare+1:], false) {
		return false
	}
	if bare == 0 && names[0] == KeyColumn {
		return true
	}
	plain := 0
	for _, name := range names {
		if plainName.MatchString(name) {
			plain++
		}
	}
	return plain > 1 && plainName.MatchString(names[bare])
}

// NeedsQuotes reports whether a reader might take a part of a cell for a separator, a quote,
// padding or the start of a comment, or the cell for null.
func NeedsQuotes(text string) bool {
	return text == "" || strings.ContainsAny(text, "\"',;|#\t\r\n") || strings.TrimSpace(text) != text
}

// NeedsGuard reports whether a cell needs a leading apostrophe: because a spreadsheet would
// evaluate it, or because it looks like a cell that has such an apostrophe.
func NeedsGuard(text string) bool {
	text = strings.TrimLeft(text, "'")
	return textfile.StartsFormula(text) && !signedNumber.MatchString(text)
}

func unguard(text string) string {
	if rest, found := strings.CutPrefix(text, "'"); found && NeedsGuard(rest) {
		return rest
	}
	return text
}

// EscapeBinary returns bytes in the notation that DuckDB casts to a BLOB. The result needs no
// guard, and quotes only if it is empty.
func EscapeBinary(s string) string {
	out := make([]byte, 0, len(s))
	for i := range len(s) {
		if c := s[i]; c <= ' ' || c > '~' || strings.IndexByte(`\'",;|#`, c) >= 0 || i == 0 && NeedsGuard(s) {
			out = fmt.Appendf(out, `\x%02X`, c)
		} else {
			out = append(out, c)
		}
	}
	return string(out)
}

var byteEscape = regexp.MustCompile(`\\x[0-9A-F]{2}`)

func unescapeBinary(text string) string {
	return byteEscape.ReplaceAllStringFunc(text, func(escape string) string {
		n, _ := strconv.ParseUint(escape[len(`\x`):], 16, 8)
		return string([]byte{byte(n)})
	})
}

// ParseContainer returns the array or object that a text holds as compact JSON, if it does.
func ParseContainer(text string) (f Field, ok bool) {
	if text == "" || text[0] != '[' && text[0] != '{' {
		return f, false
	}
	f, err := Field{Text: text}.ParseJSON()
	return f, err == nil && len(gjson.Get(text, "@ugly").Raw) == len(text)
}

// hasMark reports whether a text starts with a marked header, and the user has chosen no other
// interpretation.
func hasMark(head string, o Options) bool {
	if o.Quoting != "" || o.Null != "" || o.Records != "" || o.Separator != 0 && o.Separator != ',' || o.Header != 0 && o.Header != 1 {
		return false
	}
	rows := textfile.Rows{Lines: textfile.LinesOf(head), Separator: ','}
	names, err := rows.Next()
	return err == nil && IsMarked(names, rows.Quoted)
}

// markedField converts a cell of a marked table.
func markedField(name, text string, quoted bool) Field {
	f := Field{Name: name, Kind: Cell, Text: text}
	switch {
	case quoted:
		f.Text = unguard(text)
		if container, ok := ParseContainer(text); ok && name != KeyColumn {
			f.Kind = container.Kind
		} else if !NeedsQuotes(text) || strings.TrimSpace(f.Text) != f.Text { // keys omit the padding of cells
			f.Kind = String
		}
	case text == "":
		f.Kind = Null
	case text == "true", text == "false":
		f.Kind = Bool
	case strings.Contains(text, `\`):
		if f.Text = unescapeBinary(text); !utf8.ValidString(f.Text) {
			f.Kind = Binary
		}
	}
	return f
}
