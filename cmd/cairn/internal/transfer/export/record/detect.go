package record

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

const (
	// The header of a table must be within the first headSize bytes and maxTitleLines lines, not
	// counting comments.
	headSize      = 16 << 10
	maxTitleLines = 30
)

// ErrNoHeader means that a text has no header that Open recognizes, and starts with no command.
var ErrNoHeader = errors.New("neither a command nor the header of a table with rows")

// ErrPlainJSON means that a text is JSON, but does not describe keys.
var ErrPlainJSON = errors.New(`expected one object such as {"key":"a","value":"1"} per line`)

// Open detects the format of a text. If it is neither JSON Lines nor CSV, Open
// returns no Reader. It then returns the text itself, without its byte-order mark and converted
// to UTF-8 if necessary. If the text may be data rather than commands, it comes with
// ErrNoHeader, ErrAmbiguous or ErrPlainJSON.
func Open(in *bufio.Reader, syntax Syntax) (*Reader, *bufio.Reader, error) {
	in, charset := textfile.Decode(in, syntax.Encoding)
	if syntax.Commands {
		return nil, in, nil
	}
	if first, _ := in.Peek(2); len(first) == 2 && first[0] == '*' && first[1] >= '0' && first[1] <= '9' {
		return nil, in, nil // RESP, whose arguments can contain anything
	}
	head, err := textfile.Head(in, maxTitleLines, headSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	if textfile.StartsWithNUL(head) {
		return nil, nil, textfile.ErrNUL
	}
	lines := headLines(head)
	r := &Reader{Now: time.Now, lines: textfile.Lines{In: in, Limit: maxLine}}
	content := slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		return textfile.IsBlank(line) || isComment([]byte(strings.TrimSpace(line)))
	})
	if len(content) == 0 {
		return nil, in, nil
	}
	first := strings.TrimSpace(content[0])
	if first[0] == '{' {
		if isPlainObject(head[max(0, bytes.Index(head, []byte(first))):]) {
			return nil, in, ErrPlainJSON
		}
		r.source = jsonSource{r}
		return r, nil, nil
	}
	if table := findHeader(lines, syntax.startsWithCommand); table != nil {
		table.Reader, table.rows.Lines = r, &r.lines
		table.charset = charset
		r.source = table
		return r, nil, nil
	}
	line := slices.Index(lines, content[0]) + 1
	// The reader of commands reports NUL bytes. After a line of RESP, lines can be arguments.
	if end := slices.IndexFunc(content, endsInlineText.MatchString); end >= 0 {
		content = content[:end]
	} else if len(head) >= headSize && len(content) > 1 { // the last line may be incomplete
		content = content[:len(content)-1]
	}
	switch {
	case len(content) == 0:
	case first[0] == '[':
		return nil, in, ErrPlainJSON
	case !syntax.startsWithCommand(first):
		return nil, in, fmt.Errorf("line %d: %s is %w", line, textfile.Quote(first), ErrNoHeader)
	case syntax.mayBeData(content):
		return nil, in, fmt.Errorf("line %d: %s %w", line, textfile.Quote(first), ErrAmbiguous)
	}
	return nil, in, nil
}

// IsTable reports whether the text is CSV.
func (r *Reader) IsTable() bool {
	_, ok := r.source.(*csvSource)
	return ok
}

// isPlainObject reports whether a text starts with an object that is not meant as a record: it has
// an unknown member, and lacks a key or a value. The text may end inside the object.
func isPlainObject(text []byte) bool {
	var unknown, key, value bool
	d := json.NewDecoder(bytes.NewReader(text))
	_, err := d.Token()
	for ; err == nil && d.More(); err = d.Decode(new(json.RawMessage)) {
		token, _ := d.Token()
		if name, ok := token.(string); ok {
			name = canonicalName(name)
			unknown = unknown || !slices.Contains(members, name)
			key, value = key || name == "key", value || name == "value" || name == "dump"
		}
	}
	if err != nil { // the other member may follow
		return unknown && !key && !value
	}
	return unknown && (!key || !value)
}

var endsInlineText = regexp.MustCompile(`\x00|^\*-?\d*$`)

func headLines(head []byte) (lines []string) {
	l := textfile.LinesOf(string(head))
	for counted := 0; counted < maxTitleLines; {
		line, _, err := l.Next()
		if err != nil {
			break
		}
		if lines = append(lines, string(line)); len(line) == 0 || !isComment(line) {
			counted++
		}
	}
	return lines
}

// findHeader returns a source for the first line that names the columns key and value, or nil. If
// that line or an earlier one looks like a command, such as SET with tabs, all columns must be
// known ones.
func findHeader(lines []string, startsWithCommand func(string) bool) *csvSource {
	candidates, strict := textfile.Separators, false
	for i, line := range lines {
		if textfile.IsBlank(line) {
			continue
		}
		if separator, ok := textfile.SeparatorLine(line); ok {
			candidates = string([]byte{separator}) + textfile.Separators
			continue
		}
		strict = strict || startsWithCommand(line)
		for _, separator := range []byte(candidates) {
			rows := textfile.Rows{Lines: textfile.LinesOf(line), Separator: separator, Padded: true}
			cells, _ := rows.Next() // a line that is not CSV has no cells
			names := canonicalNames(cells)
			unknown := slices.ContainsFunc(names, func(name string) bool { return name != "" && !isColumn(name) })
			if slices.Contains(names, "key") && slices.Contains(names, "value") && (!strict || !unknown) {
				rows.Padded = strings.Count(line, string([]byte{separator, ' '})) >= len(names)-1
				return &csvSource{rows: rows, headerLine: i + 1}
			}
		}
	}
	return nil
}
