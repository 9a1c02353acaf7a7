package dataset

import (
	stdjson "encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/json"
)

// NotationsKey names the metadata in which cairn export stores a Notation for each leaf column, as
// a JSON array.
const NotationsKey = "cairn.notations"

// Notation describes how the text of a column was written before it got a Parquet type. It applies
// to the text that this package reads from that type.
type Notation struct {
	// Column is the top-level column. Programs copy metadata to files with other columns.
	Column string `json:"column"`
	// Empty is set if null stands for empty text.
	Empty bool `json:"empty,omitempty"`
	// Words replaces entire values, such as true with TRUE, or NaN with nan.
	Words map[string]string `json:"words,omitempty"`
	// Style is one of FloatStyles, or of FractionStyles for a time.
	Style string `json:"style,omitempty"`
	// Space is set if a space separates the date from the time, and Zone is the text for UTC.
	Space bool   `json:"space,omitempty"`
	Zone  string `json:"zone,omitempty"`
}

// FloatStyles lists the styles of FormatFloat, and FractionStyles those of FormatFraction.
var (
	FloatStyles    = []string{"json", "whole", "python", "fixed", "scientific"}
	FractionStyles = []string{"shortest", "python", "1", "2", "3", "4", "5", "6", "7", "8", "9"}
)

// FormatFloat writes a finite number in a style.
func FormatFloat(f float64, style string) string {
	text := string(json.AppendFloat(nil, f))
	switch {
	case style == "whole":
		return strings.TrimSuffix(text, ".0")
	case style == "fixed":
		return strconv.FormatFloat(f, 'f', -1, 64)
	case style == "scientific", style == "python" && (strings.Contains(text, "e") || f != 0 && max(f, -f) < 1e-4):
		return strconv.FormatFloat(f, 'e', -1, 64)
	}
	return text
}

// FormatFraction writes the digits of a fraction of a second in a style, after their point.
func FormatFraction(digits, style string) string {
	digits = strings.TrimRight(digits, "0")
	width, _ := strconv.Atoi(style)
	if style == "python" && digits != "" {
		width = 6
	}
	if digits += strings.Repeat("0", min(max(width-len(digits), 0), 9)); digits == "" {
		return ""
	}
	return "." + digits
}

// apply returns the original text of a column's value, and its kind.
func (n *Notation) apply(c *parquetColumn, text string) (string, Kind) {
	if word, ok := n.Words[text]; ok && word != text && c.depth == 1 {
		return word, Cell
	}
	switch f, err := strconv.ParseFloat(text, 64); {
	case n.Style == "":
	case c.kind == Number && err == nil && NonFiniteName(f) == "":
		text = FormatFloat(f, n.Style)
	case c.isTime && strings.Contains(text, ":"):
		whole, fraction, _ := strings.Cut(strings.TrimSuffix(text, "Z"), ".")
		if text = whole + FormatFraction(fraction, n.Style) + n.Zone; n.Space {
			text = strings.Replace(text, "T", " ", 1)
		}
	}
	return text, c.kind
}

// applyNotations gives the columns their notations, if the file has those that cairn export wrote.
func (f *parquetFooter) applyNotations(root *schemaNode) {
	var all []Notation
	at := slices.IndexFunc(f.Metadata, func(m keyValue) bool { return m.Key == NotationsKey })
	if at < 0 || stdjson.Unmarshal([]byte(f.Metadata[at].Value), &all) != nil || len(all) != len(root.leaves) {
		return
	}
	for _, n := range root.children {
		for _, c := range n.leaves {
			if all[0].Column == n.name {
				c.notation = &all[0]
			}
			all = all[1:]
		}
	}
}
