package dataset

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// The decoder needs many times the size of a tag in memory, and retains the namespaces of all open
// elements. A cell in Excel has at most 32,767 characters.
const (
	maxXMLToken      = 1 << 20 // bytes
	maxXMLAttributes = 1000
	maxXMLDepth      = 100
)

// xmlStream reads the elements of a part. It bounds the size of each token, and of each element
// that find returns.
type xmlStream struct {
	in      io.LimitedReader
	decoder *xml.Decoder
	start   int64 // the offset of the element that find has returned
	depth   int   // the number of open elements
	err     error // the first one; io.EOF at the regular end
	buf     []byte
}

func newXMLStream(text io.Reader) *xmlStream {
	x := &xmlStream{in: io.LimitedReader{R: text}}
	x.decoder = xml.NewDecoder(&x.in)
	// A part must be in UTF-8 or UTF-16, whichever it declares. The decoder rejects invalid UTF-8.
	x.decoder.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	return x
}

// token returns nil after an error.
func (x *xmlStream) token() xml.Token {
	if x.err != nil {
		return nil
	}
	x.in.N = maxXMLToken
	token, err := x.decoder.Token()
	switch e := token.(type) {
	case xml.StartElement:
		if x.depth++; len(e.Attr) > maxXMLAttributes {
			err = fmt.Errorf("an XML tag has more than %d attributes", maxXMLAttributes)
		}
	case xml.EndElement:
		x.depth--
	}
	switch {
	case x.in.N == 0:
		x.err = fmt.Errorf("a cell or an XML tag exceeds the limit of %d MiB: save the sheet as CSV", maxXMLToken>>20)
	case x.decoder.InputOffset()-x.start > MaxRecord:
		x.err = textfile.TooLong(MaxRecord)
	case x.depth > maxXMLDepth:
		x.err = corruptWorkbook("its XML is nested deeper than %d levels", maxXMLDepth)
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
		x.start = x.decoder.InputOffset()
		if e, ok := x.token().(xml.StartElement); ok {
			return e, nil
		}
	}
	return xml.StartElement{}, x.err
}

// each calls fn for all remaining elements with a name, or with any name if that is empty.
func (x *xmlStream) each(name string, fn func(xml.StartElement) error) error {
	for {
		e, err := x.find()
		if err == nil && (name == "" || e.Name.Local == name) {
			err = fn(e)
		}
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// eachInSection calls fn for all elements. section is the name of the root's child that is or
// contains the element: extensions and conditional formats reuse the names of other sections.
func (x *xmlStream) eachInSection(fn func(section string, e xml.StartElement)) error {
	section := ""
	return x.each("", func(e xml.StartElement) error {
		if x.depth == 2 {
			section = e.Name.Local
		}
		if e.Name.Local == "Choice" { // an extension, whose standard equivalent follows as Fallback
			x.text()
		} else {
			fn(section, e)
		}
		return nil
	})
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

func isTrue(value string) bool { return value == "1" || strings.EqualFold(value, "true") }
