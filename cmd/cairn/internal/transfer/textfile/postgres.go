package textfile

import (
	"errors"
	"io"
	"strconv"
	"strings"
)

// PostgresNull is the default text for null in the text format of PostgreSQL's COPY.
const PostgresNull = `\N`

// postgresEnd is the line that may end the data.
const postgresEnd = `\.`

// escaped reads a cell in the format PostgresText.
func (r *Rows) escaped() (string, error) {
	var cell []byte
	for i := 0; ; {
		switch {
		case i == len(r.rest) || r.rest[i] == r.Separator:
			text := string(cell) + r.rest[:i]
			r.rest = r.rest[i:]
			return text, nil
		case r.rest[i] != '\\':
			i++
		case i+1 < len(r.rest):
			c, n := decodeEscape(r.rest[i+1:])
			cell = append(append(cell, r.rest[:i]...), c)
			r.rest, i = r.rest[i+1+n:], 0
		default: // MySQL writes a line break in this way, and PostgreSQL accepts it
			cell, i = append(append(cell, r.rest[:i]...), r.end...), 0
			switch err := r.nextLine(); {
			case errors.Is(err, io.EOF):
				return "", errors.New("the file is truncated after a backslash")
			case err != nil:
				return "", err
			case r.size > r.Lines.Limit:
				return "", TooLong(r.Lines.Limit)
			}
		}
	}
}

// decodeEscape returns the byte for the text after a backslash, and the length of the escape.
func decodeEscape(text string) (c byte, n int) {
	if at := strings.IndexByte("bfnrtv", text[0]); at >= 0 {
		return "\b\f\n\r\t\v"[at], 1
	}
	start, base, digits := 0, 8, "01234567"
	if text[0] == 'x' {
		start, base, digits = 1, 16, "0123456789abcdefABCDEF"
	}
	text = text[:min(len(text), 3)]
	if n = len(text) - len(strings.TrimLeft(text[start:], digits)); n == start {
		return text[0], 1
	}
	value, _ := strconv.ParseUint(text[start:n], base, 16)
	return byte(value), n
}

// expectEnd returns io.EOF if only empty lines remain.
func (r *Rows) expectEnd() error {
	for {
		if err := r.nextLine(); err != nil {
			return err
		}
		if r.raw = r.raw[:0]; !IsBlank(r.rest) {
			return errors.New(`the file continues after the end marker \.: save the rows of one table in their own file`)
		}
	}
}

// LooksEscaped reports whether a cell has backslashes, and only such as COPY writes.
func LooksEscaped(cell string) bool {
	_, rest, found := strings.Cut(cell, `\`)
	for more := found; more; _, rest, more = strings.Cut(rest[1:], `\`) {
		if rest == "" || strings.IndexByte(`\bfnrtv`, rest[0]) < 0 {
			return false
		}
	}
	return found
}
