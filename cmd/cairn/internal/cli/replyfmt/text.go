// Package replyfmt formats replies as redis-cli does: for people, raw, or as JSON. The intended
// differences are listed in docs/reference/cli.md.
package replyfmt

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/server/wire"
)

// A Format returns the output for v, which is a reply to request.
type Format func(request []string, v wire.Value) string

// reports are the commands that reply with preformatted lines, which RESP2 cannot mark as such.
var reports = []string{
	"info", "lolwut", "client info", "client list", "cluster info", "cluster nodes",
	"latency doctor", "latency graph", "memory doctor", "memory malloc-stats",
}

func isReport(request []string, v wire.Value) bool {
	return (v.Kind == '$' || v.Kind == '=') && slices.ContainsFunc(reports, func(report string) bool {
		name, sub, _ := strings.Cut(report, " ")
		return strings.EqualFold(request[0], name) && (sub == "" || len(request) > 1 && strings.EqualFold(request[1], sub))
	})
}

func isAggregate(v wire.Value) bool { return strings.IndexByte("*~%>", v.Kind) >= 0 }

// content returns the text of a scalar.
func content(v wire.Value) string {
	switch v.Kind {
	case '=':
		return v.Text[min(len("txt:"), len(v.Text)):]
	case '#':
		return fmt.Sprintf("(%t)", v.Text == "t")
	}
	return v.Text
}

// Text formats a reply with its types and quoted strings. The result is safe to print to a terminal.
func Text(request []string, v wire.Value) string { return Abridged(request, v, math.MaxInt) }

// Abridged is like Text, but omits the elements after about limit bytes, and shortens long strings.
func Abridged(request []string, v wire.Value, limit int) string {
	w := textWriter{limit: limit}
	if isReport(request, v) {
		w.unquoted(content(v))
	} else {
		w.value(v, "")
	}
	return w.String()
}

type textWriter struct {
	strings.Builder
	limit int
}

var (
	typeLabels  = map[byte]string{'-': "(error) ", '!': "(error) ", ':': "(integer) ", ',': "(double) ", '(': "(big number) "}
	shortEscape = strings.NewReplacer(`\\`, `\\`, `\x07`, `\a`, `\x08`, `\b`)
)

func (w *textWriter) value(v wire.Value, indent string) {
	switch {
	case v.Null:
		w.WriteString("(nil)\n")
	case isAggregate(v):
		w.aggregate(v, indent)
	case v.Kind == '$':
		w.quoted(v.Text)
	default:
		w.WriteString(typeLabels[v.Kind])
		w.unquoted(content(v))
	}
}

// unquoted falls back to quotes for control characters: errors and MONITOR repeat users' text.
func (w *textWriter) unquoted(s string) {
	if len(s) > w.limit {
		s = human.WholeRunes(s[:w.limit]) + " …"
	}
	if !human.IsText(s) {
		w.quoted(s)
		return
	}
	w.WriteString(strings.TrimSuffix(s, "\n") + "\n")
}

func (w *textWriter) quoted(s string) {
	end := "\n"
	if limit := w.limit / len(`\xff`); len(s) > limit {
		s, end = human.WholeRunes(s[:limit]), fmt.Sprintf(" … of %d bytes\n", len(s))
	}
	w.WriteString(shortEscape.Replace(human.Quote(s)))
	w.WriteString(end)
}

func (w *textWriter) aggregate(v wire.Value, indent string) {
	name, mark, step := "array", ')', 1
	switch v.Kind {
	case '~':
		name, mark = "set", '~'
	case '%':
		name, mark, step = "hash", '#', 2
	}
	count := len(v.Elems) / step
	if count == 0 {
		fmt.Fprintf(w, "(empty %s)\n", name)
	}
	width := len(strconv.Itoa(count))
	inner := indent + strings.Repeat(" ", width+2)
	for i := range count {
		if i > 0 {
			w.WriteString(indent)
		}
		if w.Len() > w.limit {
			fmt.Fprintf(w, "… and %d more\n", count-i)
			return
		}
		fmt.Fprintf(w, "%*d%c ", width, i+1, mark)
		element := v.Elems[(i+1)*step-1]
		if v.Kind == '%' {
			key := textWriter{limit: w.limit}
			key.value(v.Elems[i*step], inner)
			w.WriteString(strings.TrimSuffix(key.String(), "\n") + " => ")
			if isMultiline(element) {
				w.WriteString("\n" + inner)
			}
		}
		w.value(element, inner)
	}
}

func isMultiline(v wire.Value) bool {
	elems := v.Elems
	if v.Kind == '%' && len(elems) > 0 {
		elems = elems[1:] // the first key shares a line with its value
	}
	return len(elems) > 1 || len(elems) == 1 && isMultiline(elems[0])
}
