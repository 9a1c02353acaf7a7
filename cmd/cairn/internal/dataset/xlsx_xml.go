package dataset

import (
	"encoding/xml"
	"errors"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/cairndb/cairn/cmd/cairn/internal/textfile"
)

// xmlStream reads the elements of a part. It bounds the size of each element that find returns, and
// of each token between them.
type xmlStream struct {
	in      io.LimitedReader
	decoder *xml.Decoder
	depth   int   // the number of open elements
	err     error // the first one; io.EOF at the regular end
	buf     []byte
}

func newXMLStream(in io.Reader) *xmlStream {
	x := &xmlStream{in: io.LimitedReader{R: in}}
	x.decoder = xml.NewDecoder(&x.in)
	return x
}

// token returns nil after an error.
func (x *xmlStream) token() xml.Token {
	const maxDepth = 100
	if x.err != nil {
		return nil
	}
	token, err := x.decoder.Token()
	switch token.(type) {
	case xml.StartElement:
		x.depth++
	case xml.EndElement:
		x.depth--
	}
	switch {
	case x.in.N == 0:
		x.err = textfile.TooLong(MaxRecord)
	case x.depth > maxDepth:
		x.err = corruptWorkbook("its XML is nested deeper than %d levels", maxDepth)
	case err == nil:
		return token
	case errors.Is(err, io.EOF):
		x.err = err
	default:
		x.err = corruptWorkbook("%w", err)
	}
	return nil
}

// find returns the start of the next element, at any depth.
func (x *xmlStream) find() (xml.StartElement, error) {
	for x.err == nil {
		x.in.N = MaxRecord
		if e, ok := x.token().(xml.StartElement); ok {
			return e, nil
		}
	}
	return xml.StartElement{}, x.err
}

// each calls fn for all remaining elements with a name.
func (x *xmlStream) each(name string, fn func(xml.StartElement) error) error {
	for {
		e, err := x.find()
		if err == nil && e.Name.Local == name {
			err = fn(e)
		}
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// children iterates over the children of the element that has just started.
func (x *xmlStream) children(yield func(xml.StartElement) bool) {
	for depth := x.depth; x.err == nil && x.depth >= depth; {
		if e, ok := x.token().(xml.StartElement); ok && x.depth == depth+1 && !yield(e) {
			return
		}
	}
}

// text returns the content of the element that has just started.
func (x *xmlStream) text() string {
	x.buf = x.buf[:0]
	for depth := x.depth; x.err == nil && x.depth >= depth; {
		if data, ok := x.token().(xml.CharData); ok {
			x.buf = append(x.buf, data...)
		}
	}
	return unescapeXString(string(x.buf))
}

// richText joins the runs of a string, without their formatting and phonetic guides.
func (x *xmlStream) richText() string {
	var runs []string
	for e := range x.children {
		switch e.Name.Local {
		case "t":
			runs = append(runs, x.text())
		case "r":
			runs = append(runs, x.richText())
		}
	}
	return strings.Join(runs, "")
}

var xstringEscapes = regexp.MustCompile(`(_x[[:xdigit:]]{4}_)+`)

// unescapeXString decodes the characters that XML cannot hold, such as _x000D_.
func unescapeXString(text string) string {
	if !strings.Contains(text, "_x") {
		return text
	}
	return xstringEscapes.ReplaceAllStringFunc(text, func(escapes string) string {
		var units []uint16
		for ; escapes != ""; escapes = escapes[len("_x0000_"):] {
			unit, _ := strconv.ParseUint(escapes[2:6], 16, 16)
			units = append(units, uint16(unit))
		}
		return string(utf16.Decode(units))
	})
}

func attribute(e xml.StartElement, name string) string {
	for _, a := range e.Attr {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}
