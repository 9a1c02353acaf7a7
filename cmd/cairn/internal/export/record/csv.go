package record

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// rowReader splits CSV into cells. Package encoding/csv does not accept CR as a line end, changes
// the line ends inside cells, and does not bound the memory after a stray quote.
type rowReader struct {
	lines     *lineReader
	separator byte
	// padded is set if separators are followed by spaces that are not part of the cells.
	padded     bool
	terminated bool // the last row has a line end
}

func (r *rowReader) next() (cells []string, err error) {
	line, end, err := r.lines.next()
	if err != nil {
		return nil, err
	}
	if end == "" {
		line = bytes.TrimSuffix(line, []byte(endOfText))
	}
	for more := true; more; {
		if r.padded {
			line = bytes.TrimLeft(line, " ")
		}
		var cell, after []byte
		quoted := len(line) > 0 && line[0] == '"'
		if quoted {
			if cell, line, end, err = r.quoted(line[1:], end); err != nil {
				return nil, err
			}
		}
		after, line, more = bytes.Cut(line, []byte{r.separator})
		switch {
		case !quoted && r.padded:
			cell = bytes.TrimRight(after, " ")
		case !quoted:
			cell = after
		case len(bytes.TrimSpace(after)) > 0:
			return nil, fmt.Errorf(`%s follows the closing quote of %s: write a quote inside a quoted cell as ""`, Quote(string(after)), Quote(string(cell)))
		}
		cells = append(cells, string(cell))
	}
	r.terminated = end != ""
	return cells, nil
}

// quoted reads a cell from after its opening quote. It returns the rest of the line on which the
// cell closes, and that line's end.
func (r *rowReader) quoted(line []byte, end string) (cell, rest []byte, restEnd string, err error) {
	for {
		text, after, found := bytes.Cut(line, []byte{'"'})
		cell = append(cell, text...)
		switch {
		case len(cell) > maxLine:
			return nil, nil, "", errLongLine
		case found && len(after) > 0 && after[0] == '"':
			cell, line = append(cell, '"'), after[1:]
			continue
		case found:
			return cell, after, end, nil
		}
		cell = append(cell, end...)
		if line, end, err = r.lines.next(); errors.Is(err, io.EOF) {
			err = fmt.Errorf("the quote before %s is never closed: the file is truncated, or the quote must be removed", Quote(string(cell)))
		}
		if err != nil {
			return nil, nil, "", err
		}
	}
}

func isBlank(cell string) bool { return strings.TrimSpace(cell) == "" }

func hasText(cells []string) bool {
	return slices.ContainsFunc(cells, func(cell string) bool { return !isBlank(cell) })
}

// csvSource converts the rows of a table to JSON objects.
type csvSource struct {
	*Reader
	rows       rowReader
	headerLine int
	header     []string // canonical names; nil until the header has been read
	// The numbers of the first lines with non-ASCII text in UTF-8 and in Windows-1252, or 0 if
	// there is no such line.
	utf8Line, legacyLine int
	unicodeOnly          bool // the file has a byte-order mark
}

// isColumn reports whether name is a known CSV column. It excludes typeMembers, because earlier
// releases ignore columns with those names.
func isColumn(name string) bool {
	return name == "details" || slices.Contains(members, name) && !slices.Contains(typeMembers, name)
}

func canonicalNames(cells []string) []string {
	names := make([]string, len(cells))
	for i, cell := range cells {
		names[i] = canonicalName(strings.TrimPrefix(cell, byteOrderMark))
	}
	return names
}

func (s *csvSource) readHeader() error {
	for s.lines.number < s.headerLine-1 {
		line, _, err := s.lines.next()
		if err != nil {
			return err
		}
		if _, isSep := separatorLine(line); !isSep && len(bytes.Trim(line, ` "`+separators)) > 0 {
			s.note(fmt.Sprintf("ignored: line %d above the header: %s", s.lines.number, Quote(string(line))))
		}
	}
	s.start = s.headerLine
	cells, err := s.rows.next()
	if err != nil {
		return err
	}
	s.header = canonicalNames(cells)
	for i, name := range s.header {
		switch {
		case name == "":
		case !isColumn(name):
			if err := checkUnknown(cells[i]); err != nil {
				return fmt.Errorf("the column %w", err)
			}
			s.note("ignored: the column " + Quote(cells[i]))
		case slices.Index(s.header, name) < i:
			return fmt.Errorf("the column %s appears twice: remove or rename one", Quote(cells[i]))
		}
	}
	return nil
}

func (s *csvSource) next() (node, error) {
	if s.header == nil {
		if err := s.readHeader(); err != nil {
			return node{}, err
		}
	}
	for {
		s.start = s.lines.number + 1
		cells, err := s.rows.next()
		switch {
		case err != nil:
			return node{}, err
		case !hasText(cells):
		case !s.isHeader(cells):
			return s.object(cells)
		case len(s.header) == 2:
			return node{}, fmt.Errorf(`%s may be a key or a repeated header: remove the row, or add a column "type"`, Quote(cells[0]))
		}
	}
}

// isHeader reports whether a row repeats the header, as it does in concatenated files.
func (s *csvSource) isHeader(cells []string) bool {
	return len(cells) == len(s.header) && len(cells[0]) < 64 && canonicalNames(cells[:1])[0] == s.header[0] &&
		slices.Equal(canonicalNames(cells), s.header)
}

// checkWidth accepts a row without its last cells, which spreadsheets omit if they are empty.
func (s *csvSource) checkWidth(cells []string) error {
	named := len(s.header)
	for s.header[named-1] == "" {
		named--
	}
	switch {
	case len(cells) > named && hasText(cells[named:]),
		len(cells) > len(s.header) && slices.Index(s.header, "value") < named-1:
		return fmt.Errorf("the row has more cells than the header, from %s: put quotes around a cell that contains %q",
			Quote(strings.Join(cells[named:], string(s.rows.separator))), s.rows.separator)
	case len(cells) < named && !s.rows.terminated:
		return fmt.Errorf("the file is truncated: the last row has %d of %d cells", len(cells), named)
	case len(cells) <= max(slices.Index(s.header, "key"), slices.Index(s.header, "value")):
		return fmt.Errorf("the row %s lacks a key or a value: separate its cells with %q, or remove it",
			Quote(strings.Join(cells, string(s.rows.separator))), s.rows.separator)
	}
	return nil
}

func (s *csvSource) object(cells []string) (node, error) {
	if err := s.checkWidth(cells); err != nil {
		return node{}, err
	}
	var o object
	exported := slices.Contains(s.header, "details")
	for i, cell := range cells[:min(len(cells), len(s.header))] {
		name := s.header[i]
		isData := name == "key" || name == "value"
		if !isColumn(name) || !isData && isBlank(cell) {
			continue
		}
		cell, err := s.decodeText(cell)
		if err != nil {
			return node{}, err
		}
		// An export has no carriage returns, so another program has added these.
		if exported && strings.Contains(cell, "\r") {
			cell = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(cell)
		}
		if name != "details" {
			o = append(o, textNode(name, unguard(cell)))
			continue
		}
		details, err := parseJSON([]byte(cell))
		if err != nil || details.kind != kindObject {
			return node{}, fmt.Errorf(`"details" must be empty or a JSON object from cairn export, not %s`, Quote(cell))
		}
		o = append(o, details.items...)
	}
	if o.get("key").text == "" && !o.has("key_encoding") && !o.has("export") {
		return node{}, errors.New("the row has no key: fill it in, or remove the row")
	}
	err := parseCollection(o)
	return node{kind: kindObject, items: o}, err
}

// parseCollection replaces the value of a collection with the JSON that its cell contains.
func parseCollection(o object) error {
	if o.has("dump") {
		return nil
	}
	switch typ := typeNamed(o.get("type").text); typ {
	case TypeList, TypeSet, TypeZSet, TypeHash, TypeStream, TypeJSON, TypeSeries, TypeArray, TypeBloom, TypeCuckoo:
		cell := o.get("value")
		value, err := parseJSON([]byte(cell.text))
		if err != nil {
			return fmt.Errorf(`the value of a %s must be JSON, such as ["a","b"] or {"name":"Ada"}, not %s: %w`, typ, Quote(cell.text), err)
		}
		value.name = cell.name
		*cell = value
	}
	return nil
}

// decodeText converts a cell to UTF-8. A file that is not UTF-8 is read as Windows-1252, unless its
// text is implausible in that encoding.
func (s *csvSource) decodeText(cell string) (string, error) {
	const fix = `save the file as "CSV UTF-8"`
	valid := utf8.ValidString(cell)
	switch {
	case valid && utf8.RuneCountInString(cell) == len(cell):
		return cell, nil
	case valid && s.legacyLine > 0:
		return "", fmt.Errorf("%s is UTF-8, but line %d is not: %s", Quote(cell), s.legacyLine, fix)
	case valid:
		s.utf8Line = s.start
		return cell, nil
	case s.utf8Line > 0 || s.unicodeOnly:
		return "", fmt.Errorf("%s is not UTF-8, but the file starts in UTF-8: %s", Quote(cell), fix)
	}
	// Western languages have few consecutive non-ASCII letters; other scripts have many.
	const maxRun = 3
	var text strings.Builder
	for i, run := 0, 0; i < len(cell); i++ {
		r := charmap.Windows1252.DecodeByte(cell[i])
		if run++; r < utf8.RuneSelf {
			run = 0
		}
		if r == utf8.RuneError || run > 0 && isControl(r) || run > maxRun && !strings.ContainsRune(westernLetters, r) {
			return "", fmt.Errorf("%s is neither UTF-8 nor likely to be Windows-1252: %s", Quote(cell), fix)
		}
		text.WriteRune(r)
	}
	if s.legacyLine == 0 {
		s.legacyLine = s.start
		s.note(fmt.Sprintf("line %d is not UTF-8, so the file is read as Windows-1252: %s", s.start, Quote(text.String())))
	}
	return text.String(), nil
}

// westernLetters may continue a run of characters outside ASCII.
const westernLetters = "äöüÄÖÜß€“”‘’–—…"
