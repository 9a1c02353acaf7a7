package console

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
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
		s, c.Cut = human.WholeRunes(s[:limit]), true
	}
	if c.Binary = !human.IsText(s); c.Binary {
		s = human.Quote(s)
	}
	c.Text = s
	return c
}
