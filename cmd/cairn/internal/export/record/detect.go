package record

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const (
	separators = ",;\t|"
	// The header of a table must be within the first headSize bytes and maxTitleLines lines.
	headSize      = 16 << 10
	maxTitleLines = 30
)

// ErrNoHeader means that a text has no header that Open recognizes, and starts with no command.
var ErrNoHeader = errors.New(`neither a command nor the header of a table: a CSV file needs a row such as key,value ` +
	`that names its columns, and JSON Lines must start with "{"`)

// Open detects the encoding and the format of a text. If it is neither JSON Lines nor CSV, Open
// returns no Reader. It then returns the text itself, without its byte-order mark and converted
// from UTF-16 if necessary. It does so only if the text cannot be mistaken for data.
func Open(in *bufio.Reader, syntax Syntax) (*Reader, *bufio.Reader, error) {
	if mark, _ := in.Peek(4); string(mark) == "\xff\xfe\x00\x00" || string(mark) == "\x00\x00\xfe\xff" {
		return nil, nil, errors.New("line 1: the encoding is UTF-32: save the file as UTF-8")
	}
	in, isUnicode := decodeUnicode(in)
	if syntax.Commands {
		return nil, in, nil
	}
	if first, _ := in.Peek(2); len(first) == 2 && first[0] == '*' && first[1] >= '0' && first[1] <= '9' {
		return nil, in, nil // RESP, whose arguments can contain anything
	}
	head, err := peekHead(in)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	lines := headLines(head)
	r := &Reader{Now: time.Now, lines: lineReader{in: in}}
	content := slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		return isBlank(line) || isComment([]byte(strings.TrimSpace(line)))
	})
	if len(content) == 0 {
		return nil, in, nil
	}
	first := strings.TrimSpace(content[0])
	if first[0] == '{' {
		r.source = jsonSource{r}
		return r, nil, nil
	}
	if table := findHeader(lines, syntax.startsWithCommand); table != nil {
		table.Reader, table.rows.lines, table.unicodeOnly = r, &r.lines, isUnicode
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
		r.source = jsonSource{r} // reports the array
		return r, nil, nil
	case !syntax.startsWithCommand(first):
		return nil, nil, fmt.Errorf("line %d: %s is %w", line, Quote(first), ErrNoHeader)
	case syntax.mayBeData(content):
		return nil, nil, fmt.Errorf("line %d: %s %w", line, Quote(first), ErrAmbiguous)
	}
	return nil, in, nil
}

var endsInlineText = regexp.MustCompile(`\x00|^\*-?\d*$`)

// peekHead waits for no more input than the detection needs, because a pipe may be slow.
func peekHead(in *bufio.Reader) (head []byte, err error) {
	limit := min(headSize, in.Size())
	for err == nil && len(head) < limit && bytes.Count(head, []byte{'\n'}) < maxTitleLines {
		head, err = in.Peek(min(max(len(head)+1, in.Buffered()), limit))
	}
	return head, err
}

func headLines(head []byte) (lines []string) {
	l := lineReader{in: bufio.NewReader(bytes.NewReader(head))}
	for len(lines) < maxTitleLines {
		line, _, err := l.next()
		if err != nil {
			break
		}
		lines = append(lines, string(line))
	}
	return lines
}

// separatorLine parses the line "sep=;", with which a file declares its separator to Excel.
func separatorLine(line []byte) (separator byte, ok bool) {
	line = bytes.TrimPrefix(line, []byte(`"`))
	if len(line) < 5 || !bytes.EqualFold(line[:4], []byte("sep=")) || line[4] == '"' {
		return 0, false
	}
	return line[4], len(bytes.Trim(line[5:], `" `+separators)) == 0
}

// findHeader returns a source for the first line that names the columns key and value, or nil. If
// that line or an earlier one looks like a command, such as SET with tabs, all columns must be
// known ones.
func findHeader(lines []string, startsWithCommand func(string) bool) *csvSource {
	candidates, strict := separators, false
	for i, line := range lines {
		if isBlank(line) {
			continue
		}
		if separator, ok := separatorLine([]byte(line)); ok {
			candidates = string([]byte{separator}) + separators
			continue
		}
		strict = strict || startsWithCommand(line)
		for _, separator := range []byte(candidates) {
			rows := rowReader{lines: &lineReader{in: bufio.NewReader(strings.NewReader(line))}, separator: separator, padded: true}
			cells, _ := rows.next() // a line that is not CSV has no cells
			names := canonicalNames(cells)
			unknown := slices.ContainsFunc(names, func(name string) bool { return name != "" && !isColumn(name) })
			if slices.Contains(names, "key") && slices.Contains(names, "value") && (!strict || !unknown) {
				rows.padded = strings.Count(line, string([]byte{separator, ' '})) >= len(names)-1
				return &csvSource{rows: rows, headerLine: i + 1}
			}
		}
	}
	return nil
}

// decodeUnicode removes a byte-order mark, and converts UTF-16 to UTF-8. It recognizes UTF-16
// without a mark by its first two characters, which are ASCII in all formats.
func decodeUnicode(in *bufio.Reader) (text *bufio.Reader, isUnicode bool) {
	p, _ := in.Peek(4)
	head := string(p)
	var e encoding.Encoding
	switch {
	case strings.HasPrefix(head, byteOrderMark):
		for ; bytes.HasPrefix(p, []byte(byteOrderMark)); p, _ = in.Peek(4) { // some programs add a second
			_, _ = in.Discard(len(byteOrderMark))
		}
		return in, true
	case strings.HasPrefix(head, "\xff\xfe"), strings.HasPrefix(head, "\xfe\xff"),
		len(p) == 4 && p[0] != 0 && p[1] == 0 && p[2] != 0 && p[3] == 0:
		e = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
	case len(p) == 4 && p[0] == 0 && p[1] != 0 && p[2] == 0 && p[3] != 0:
		e = unicode.UTF16(unicode.BigEndian, unicode.UseBOM)
	default:
		return in, false
	}
	return bufio.NewReaderSize(transform.NewReader(in, e.NewDecoder()), in.Size()), true
}
