package record

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// csvSource converts the rows of a table to JSON objects.
type csvSource struct {
	*Reader
	rows       textfile.Rows
	headerLine int
	header     []string // canonical names; nil until the header has been read
	charset    textfile.Charset
}

// isColumn reports whether name is a known CSV column. It excludes typeMembers, because earlier
// releases ignore columns with those names.
func isColumn(name string) bool {
	return name == "details" || slices.Contains(members, name) && !slices.Contains(typeMembers, name)
}

func canonicalNames(cells []string) []string {
	names := make([]string, len(cells))
	for i, cell := range cells {
		names[i] = canonicalName(strings.TrimPrefix(cell, textfile.ByteOrderMark))
	}
	return names
}

func (s *csvSource) readHeader() error {
	if err := s.lines.SkipTitle(s.headerLine, s.note); err != nil {
		return err
	}
	s.start = s.headerLine
	cells, err := s.rows.Next()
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
			s.note("ignored: the column " + textfile.Quote(cells[i]))
		case slices.Index(s.header, name) < i:
			return fmt.Errorf("the column %s appears twice: remove or rename one", textfile.Quote(cells[i]))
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
		s.start = s.lines.Number + 1
		cells, err := s.rows.Next()
		switch {
		case err != nil:
			return node{}, err
		case !textfile.HasText(cells):
		case !s.isHeader(cells):
			return s.object(cells)
		case len(s.header) == 2:
			return node{}, fmt.Errorf(`%s may be a key or a repeated header: remove the row, or add a column "type"`, textfile.Quote(cells[0]))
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
	case len(cells) > named && textfile.HasText(cells[named:]),
		len(cells) > len(s.header) && slices.Index(s.header, "value") < named-1:
		return fmt.Errorf("the row has more cells than the header, from %s: put quotes around a cell that contains %q",
			textfile.Quote(strings.Join(cells[named:], string(s.rows.Separator))), s.rows.Separator)
	case len(cells) < named && !s.rows.Terminated():
		return fmt.Errorf("the file is truncated: the last row has %d of %d cells", len(cells), named)
	case len(cells) <= max(slices.Index(s.header, "key"), slices.Index(s.header, "value")):
		return fmt.Errorf("the row %s lacks a key or a value: separate its cells with %q, or remove it",
			textfile.Quote(strings.Join(cells, string(s.rows.Separator))), s.rows.Separator)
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
		if !isColumn(name) || !isData && textfile.IsBlank(cell) {
			continue
		}
		if err := s.charset.Check(cell); err != nil {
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
			return node{}, fmt.Errorf(`"details" must be empty or a JSON object from cairn export, not %s`, textfile.Quote(cell))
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
			return fmt.Errorf(`the value of a %s must be JSON, such as ["a","b"] or {"name":"Ada"}, not %s: %w`, typ, textfile.Quote(cell.text), err)
		}
		value.name = cell.name
		*cell = value
	}
	return nil
}
