package textfile

import (
	"bufio"
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
	"golang.org/x/text/transform"
)

// ByteOrderMark starts many Unicode files, and therefore also occurs inside concatenated ones.
const ByteOrderMark = "\uFEFF"

// DecodeUnicode removes a byte-order mark, and converts UTF-16 and UTF-32 to UTF-8. It recognizes
// UTF-16 without a mark by its first two characters, if they are ASCII.
func DecodeUnicode(in *bufio.Reader) (text *bufio.Reader, isUnicode bool) {
	p, _ := in.Peek(4)
	head := string(p)
	var e encoding.Encoding
	switch {
	case strings.HasPrefix(head, ByteOrderMark):
		for ; bytes.HasPrefix(p, []byte(ByteOrderMark)); p, _ = in.Peek(4) { // some programs add a second
			_, _ = in.Discard(len(ByteOrderMark))
		}
		return in, true
	case head == "\xff\xfe\x00\x00", head == "\x00\x00\xfe\xff":
		e = utf32.UTF32(utf32.LittleEndian, utf32.UseBOM)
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

// Charset determines from a file's text whether it is UTF-8 or Windows-1252.
type Charset struct {
	Unicode bool              // the text is known to be UTF-8
	Fix     string            // the advice in errors
	Note    func(text string) // is called when the file turns out not to be UTF-8

	// The numbers of lines with non-ASCII text in UTF-8 and in Windows-1252, or 0 if there is none.
	utf8Line, legacyLine int
	replaced             bool // a replacement character has been reported
}

func isASCII(text string) bool {
	for i := range len(text) {
		if text[i] >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

// Decode converts a cell of a line to UTF-8. A file that is not UTF-8 is read as Windows-1252,
// unless its text is implausible in that encoding.
func (c *Charset) Decode(cell string, line int) (string, error) {
	if isASCII(cell) {
		return cell, nil
	}
	valid := utf8.ValidString(cell)
	switch {
	case valid && c.legacyLine > 0:
		return "", fmt.Errorf("%s is UTF-8, but line %d is not: %s", Quote(cell), c.legacyLine, c.Fix)
	case valid:
		c.utf8Line = line
		if c.Unicode && !c.replaced && strings.Contains(cell, "\uFFFD") {
			c.replaced = true
			c.Note(fmt.Sprintf("warning: line %d has a character that could not be decoded: %s", line, Quote(cell)))
		}
		return cell, nil
	case c.utf8Line > 0 || c.Unicode:
		return "", fmt.Errorf("%s is not UTF-8, but the file starts in UTF-8: %s", Quote(cell), c.Fix)
	}
	// Western languages have few consecutive non-ASCII letters; other scripts have many.
	const maxRun = 3
	var text strings.Builder
	for i, run := 0, 0; i < len(cell); i++ {
		r := charmap.Windows1252.DecodeByte(cell[i])
		if run++; r < utf8.RuneSelf || r == '\u00A0' {
			run = 0
		}
		if r == utf8.RuneError || run > 0 && r < 0xA0 || run > maxRun && !strings.ContainsRune(westernLetters, r) {
			return "", fmt.Errorf("%s is neither UTF-8 nor likely to be Windows-1252: %s", Quote(cell), c.Fix)
		}
		text.WriteRune(r)
	}
	if c.legacyLine == 0 {
		c.legacyLine = line
		c.Note(fmt.Sprintf("line %d is not UTF-8, so the file is read as Windows-1252: %s", line, Quote(text.String())))
	}
	return text.String(), nil
}

// westernLetters may continue a run of characters outside ASCII.
const westernLetters = "äöüÄÖÜß€“”‘’–—…"
