package textfile

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Separators are the characters that commonly separate cells.
const Separators = ",;\t|"

// MaxCells is the maximum number of cells in a row.
const MaxCells = 1 << 16

// Quoting is a convention for quotes in cells. The zero value is equivalent to DoubledQuotes.
type Quoting string

// The conventions for quotes.
const (
	DoubledQuotes   Quoting = "double"    // RFC 4180
	BackslashQuotes Quoting = "backslash" // a backslash also escapes a quote or a backslash
	NoQuotes        Quoting = "none"      // a quote is an ordinary character
	PostgresText    Quoting = "postgres"  // the text format of COPY, which has escapes instead
	LenientQuotes   Quoting = "lenient"   // also accepts a cell such as `"Big" Ben` as written
)

// QuoteError reports quotes that violate a convention.
type QuoteError struct{ error }

// Rows splits CSV into cells. Package encoding/csv does not accept CR as a line end, changes the
// line ends inside cells, and does not bound the memory after a stray quote.
type Rows struct {
	Lines     *Lines
	Separator byte
	// Padded is set if separators are followed by spaces that are not part of the cells.
	Padded    bool
	Quoting   Quoting
	Null      string // if not empty, the text of a null cell, without quotes and before unescaping
	Nulls     []int  // the indexes of such cells in the last row
	Quoted    []bool // for each cell of the last row, whether it starts with a quote
	KeepText  bool   // enables Text and Resync
	Backslash bool   // the last row has a backslash

	raw      []byte // see Text
	start    int    // the first line of the current row
	replayed int    // the last line that Resync has put back

	cells []string
	rest  string // the unread part of the current line
	end   string // that line's end
	size  int    // of the current row, in bytes
}

// Next returns the cells of a row. The slice is valid until the next call.
func (r *Rows) Next() ([]string, error) {
	r.cells, r.Nulls, r.raw = r.cells[:0], r.Nulls[:0], r.raw[:0]
	r.Quoted = r.Quoted[:0]
	r.start, r.size, r.Backslash = r.Lines.Number+1, 0, false
	if err := r.nextLine(); err != nil {
		return nil, err
	}
	if r.Quoting == PostgresText && r.rest == postgresEnd {
		return nil, r.expectEnd()
	}
	for {
		r.Quoted = append(r.Quoted, strings.HasPrefix(r.rest, `"`))
		cell, err := r.cell()
		if err != nil {
			return nil, err
		}
		if r.cells = append(r.cells, cell); r.rest == "" {
			return r.cells, nil
		}
		if len(r.cells) == MaxCells {
			return nil, fmt.Errorf("the row has more than %d cells", MaxCells)
		}
		r.rest = r.rest[1:]
	}
}

// Terminated reports whether the last row has a line end.
func (r *Rows) Terminated() bool { return r.end != "" }

// Text returns the last row as it is written, with its line end.
func (r *Rows) Text() string { return string(r.raw) }

// Resync cuts the last row to its first line after a QuoteError, so that Next returns the rows that
// a stray quote has joined to it. A line is put back only once, which keeps the time linear.
func (r *Rows) Resync() {
	if r.Lines.Number == r.start || r.start < r.replayed {
		return
	}
	replay := LinesOf(r.Text())
	line, end, _ := replay.Next()
	r.raw, r.replayed = r.raw[:len(line)+len(end)], r.Lines.Number
	r.Lines.replay, r.Lines.Number = replay, r.start
}

func (r *Rows) nextLine() error {
	line, end, err := r.Lines.Next()
	r.rest, r.end, r.size = string(line), end, r.size+len(line)+len(end)
	r.Backslash = r.Backslash || strings.IndexByte(r.rest, '\\') >= 0
	if r.KeepText {
		r.raw = append(append(r.raw, line...), end...)
	}
	if end == "" {
		r.rest = strings.TrimSuffix(r.rest, EndOfText)
	}
	return err
}

// cell reads up to the next separator or line end that is not in quotes.
func (r *Rows) cell() (string, error) {
	if r.Padded {
		r.rest = strings.TrimLeft(r.rest, " ")
	}
	if r.Null != "" && strings.HasPrefix(r.rest, r.Null) {
		written := r.rest
		if r.plain() == r.Null {
			r.Nulls = append(r.Nulls, len(r.cells))
			return r.Null, nil
		}
		r.rest = written
	}
	if r.Quoting == PostgresText {
		return r.escaped()
	}
	if r.rest == "" || r.rest[0] != '"' || r.Quoting == NoQuotes {
		return r.plain(), nil
	}
	written, line := r.rest, r.Lines.Number
	cell, err := r.quoted()
	if err != nil {
		return "", err
	}
	after := r.plain()
	switch {
	case IsBlank(after):
		return cell, nil
	case r.Quoting == LenientQuotes && line == r.Lines.Number:
		r.rest = written
		return r.plain(), nil
	}
	return "", QuoteError{fmt.Errorf(`%s follows the closing quote of %s: write a quote inside a quoted cell as ""`, Quote(after), Quote(cell))}
}

func (r *Rows) plain() (cell string) {
	at := strings.IndexByte(r.rest, r.Separator)
	if at < 0 {
		at = len(r.rest)
	}
	if cell, r.rest = r.rest[:at], r.rest[at:]; r.Padded {
		return strings.TrimRight(cell, " ")
	}
	return cell
}

// quoted reads from an opening quote through the closing one.
func (r *Rows) quoted() (string, error) {
	var cell strings.Builder
	for r.rest = r.rest[1:]; ; {
		if r.Quoting == BackslashQuotes {
			r.unescape(&cell)
		}
		text, after, found := strings.Cut(r.rest, `"`)
		if found && !strings.HasPrefix(after, `"`) {
			r.rest = after
			return cell.String() + text, nil
		}
		if cell.WriteString(text); found {
			cell.WriteByte('"')
			r.rest = after[1:]
			continue
		}
		cell.WriteString(r.end)
		switch err := r.nextLine(); {
		case errors.Is(err, io.EOF):
			return "", QuoteError{fmt.Errorf("the quote before %s is never closed: the file is truncated, or the quote must be removed", Quote(cell.String()))}
		case err != nil:
			return "", err
		case r.size > r.Lines.Limit:
			return "", QuoteError{fmt.Errorf("%w, or the quote before %s is never closed", TooLong(r.Lines.Limit), Quote(cell.String()))}
		}
	}
}

// unescape moves the text through the last escape before the next plain quote to cell.
func (r *Rows) unescape(cell *strings.Builder) {
	for {
		at := strings.IndexAny(r.rest, `\"`)
		if at < 0 || r.rest[at] == '"' || at+1 == len(r.rest) {
			return
		}
		if c := r.rest[at+1]; c == '"' || c == '\\' {
			cell.WriteString(r.rest[:at])
			cell.WriteByte(c)
		} else {
			cell.WriteString(r.rest[:at+2])
		}
		r.rest = r.rest[at+2:]
	}
}

// Escape returns the text that Next reads as a cell. NoQuotes cannot escape anything.
func (r *Rows) Escape(cell string) string {
	switch separator := string(r.Separator); {
	case r.Quoting == PostgresText:
		return strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`, separator, `\`+separator).Replace(cell)
	case r.Quoting == NoQuotes, !strings.ContainsAny(cell, "\" \r\n"+separator):
		return cell
	case r.Quoting == BackslashQuotes:
		cell = strings.ReplaceAll(cell, `\`, `\\`)
	}
	return `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
}

// IsBlank reports whether a cell or line has only white space.
func IsBlank(text string) bool {
	if text != "" && text[0] > ' ' && text[0] <= '~' { // the first byte decides for most cells
		return false
	}
	return strings.TrimSpace(text) == ""
}

// HasText reports whether any cell is not blank.
func HasText(cells []string) bool {
	return slices.ContainsFunc(cells, func(cell string) bool { return !IsBlank(cell) })
}

// SeparatorLine parses the line "sep=;", with which a file declares its separator to Excel.
func SeparatorLine(line string) (separator byte, ok bool) {
	line = strings.TrimPrefix(line, `"`)
	if len(line) < 5 || !strings.EqualFold(line[:4], "sep=") || line[4] == '"' {
		return 0, false
	}
	return line[4], strings.Trim(line[5:], `" `+Separators) == ""
}

// SkipTitle reads the lines above a table's header, and calls note for those that have text.
func (l *Lines) SkipTitle(header int, note func(text string)) error {
	for l.Number < header-1 {
		p, _, err := l.Next()
		if err != nil {
			return err
		}
		line := string(p)
		if _, isSep := SeparatorLine(line); !isSep && strings.Trim(line, ` "`+Separators) != "" {
			note(fmt.Sprintf("ignored: line %d above the header: %s", l.Number, Quote(line)))
		}
	}
	return nil
}
