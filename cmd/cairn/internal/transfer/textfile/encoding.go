package textfile

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

// ByteOrderMark starts many Unicode files, and therefore also occurs inside concatenated ones.
const ByteOrderMark = "\uFEFF"

// Encoding is the name of a text's encoding, such as windows-1250. The zero value is UTF-8.
type Encoding string

func (name Encoding) lookup() (encoding.Encoding, error) {
	return htmlindex.Get(cmp.Or(string(name), "utf-8"))
}

// Validate reports an unknown name.
func (name Encoding) Validate() error {
	if _, err := name.lookup(); err != nil {
		return fmt.Errorf("--encoding %s is unknown: use a name such as windows-1252, macintosh, shift_jis or utf-16le", Quote(string(name)))
	}
	return nil
}

// Decode converts a text to UTF-8. A byte-order mark takes precedence over name, which must be
// valid, and is removed. The encoding is never guessed, because most bytes are valid in several.
func Decode(in *bufio.Reader, name Encoding) (*bufio.Reader, Charset) {
	e, _ := name.lookup()
	switch p, _ := in.Peek(4); {
	case bytes.HasPrefix(p, []byte(ByteOrderMark)):
		for ; bytes.HasPrefix(p, []byte(ByteOrderMark)); p, _ = in.Peek(4) { // some programs add a second
			_, _ = in.Discard(len(ByteOrderMark))
		}
		return in, Charset{marked: true}
	case string(p) == "\xff\xfe\x00\x00", string(p) == "\x00\x00\xfe\xff":
		e = utf32.UTF32(utf32.LittleEndian, utf32.UseBOM)
	case bytes.HasPrefix(p, []byte("\xff\xfe")), bytes.HasPrefix(p, []byte("\xfe\xff")):
		e = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
	case e == unicode.UTF8: // its decoder would replace invalid bytes, which Check must see
		return in, Charset{}
	}
	return bufio.NewReaderSize(e.NewDecoder().Reader(in), in.Size()), Charset{converted: true}
}

// Charset detects the parts of a result of Decode that were not valid in their encoding.
type Charset struct {
	marked    bool // the text has the byte-order mark of UTF-8
	converted bool // a decoder has replaced invalid bytes with U+FFFD
}

// Check fails if a part of the text could not be decoded.
func (c Charset) Check(text string) error {
	switch {
	case c.converted && strings.Contains(text, "\uFFFD"):
		return fmt.Errorf("%s has a character that could not be decoded: check --encoding, or convert the file to UTF-8", Quote(text))
	case utf8.ValidString(text):
		return nil
	case c.marked:
		return fmt.Errorf("%s is not UTF-8, but the file's byte-order mark declares that encoding, which overrides --encoding: save the file again", Quote(text))
	}
	return fmt.Errorf("%s is not UTF-8: save the file as UTF-8, or pass --encoding with a name such as windows-1252 or windows-1250", Quote(text))
}

// ErrNUL reports a file whose first line has a NUL byte, as UTF-16 has in ASCII characters.
var ErrNUL = errors.New("line 1: found NUL bytes, so the file is binary, corrupt, or UTF-16 without a byte-order mark " +
	"(for UTF-16, pass --encoding utf-16le or utf-16be)")

// StartsWithNUL reports whether ErrNUL applies to the head of a file.
func StartsWithNUL(head []byte) bool {
	line, _, _ := bytes.Cut(head, []byte{'\n'})
	return bytes.IndexByte(line, 0) >= 0
}
