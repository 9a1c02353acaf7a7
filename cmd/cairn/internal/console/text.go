package console

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/human"
	"github.com/cairndb/cairn/server/wire"
)

// Keys and values are arbitrary bytes. The page shows them as command arguments, quoted and escaped
// where necessary, so that they can be pasted into a command.

// unquoted is the inverse of human.Quote. It rejects unknown escapes.
func unquoted(s string) (text string, ok bool) {
	s = strings.TrimSpace(s)
	text, err := strconv.Unquote(s)
	return text, err == nil && s[0] == '"'
}

// typedName returns the key or channel that the user has typed: literally, or in the quoted form
// in which the page shows it.
func typedName(text string) (string, error) {
	if text == "" {
		return "", httpError{http.StatusBadRequest, "the name is empty"}
	}
	if text[0] != '"' {
		return text, nil
	}
	name, ok := unquoted(text)
	if !ok {
		return "", httpError{http.StatusBadRequest, `a name that starts with a double quote must end with one, and use escapes such as \", \\ and \xff`}
	}
	return name, nil
}

// cell is a part of a value. It is quoted unless it is printable text.
type cell struct {
	Text   string `json:"text"`
	Binary bool   `json:"binary,omitempty"` // Text is quoted
	Size   int    `json:"size"`             // full size in bytes
	Cut    bool   `json:"cut,omitempty"`    // Text is truncated
}

const maxCell = 1 << 10

func cellOf(s string, limit int) cell {
	c := cell{Size: len(s)}
	if len(s) > limit {
		s, c.Cut = wholeRunes(s[:limit]), true
	}
	if c.Binary = !human.IsText(s); c.Binary {
		s = human.Quote(s)
	}
	c.Text = s
	return c
}

// wholeRunes removes an incomplete UTF-8 sequence from the end of a truncated string.
func wholeRunes(s string) string {
	for back := 1; back < utf8.UTFMax && back <= len(s); back++ {
		if c := s[len(s)-back]; utf8.RuneStart(c) {
			if !utf8.FullRuneInString(s[len(s)-back:]) {
				return s[:len(s)-back]
			}
			break
		}
	}
	return s
}

// maxText limits the displayed size of a reply.
const maxText = 256 << 10

// replyText formats a reply as redis-cli does.
func replyText(v wire.Value) string {
	var b strings.Builder
	writeReply(&b, v, "")
	return b.String()
}

func writeReply(b *strings.Builder, v wire.Value, indent string) {
	switch {
	case v.Null:
		b.WriteString("(nil)\n")
	case v.IsError():
		b.WriteString("(error) " + v.Text + "\n")
	case v.Kind == ':':
		b.WriteString("(integer) " + v.Text + "\n")
	case v.Kind == '+':
		b.WriteString(v.Text + "\n")
	case v.Kind == '*' || v.Kind == '~' || v.Kind == '%' || v.Kind == '>':
		writeElements(b, v.Elems, indent)
	case strings.Contains(v.Text, "\r\n") && human.IsText(v.Text): // INFO and similar replies
		b.WriteString(v.Text[:min(len(v.Text), maxText)])
	default:
		c := cellOf(v.Text, maxText/4)
		if !c.Binary {
			c.Text = human.Quote(c.Text)
		}
		b.WriteString(c.Text)
		if c.Cut {
			fmt.Fprintf(b, " … of %d bytes", c.Size)
		}
		b.WriteByte('\n')
	}
}

func writeElements(b *strings.Builder, elems []wire.Value, indent string) {
	if len(elems) == 0 {
		b.WriteString("(empty array)\n")
		return
	}
	width := len(strconv.Itoa(len(elems)))
	for i, e := range elems {
		if b.Len() > maxText {
			fmt.Fprintf(b, "%s… and %d more\n", indent, len(elems)-i)
			return
		}
		if i > 0 {
			b.WriteString(indent)
		}
		fmt.Fprintf(b, "%*d) ", width, i+1)
		writeReply(b, e, indent+strings.Repeat(" ", width+2))
	}
}
