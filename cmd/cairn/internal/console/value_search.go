package console

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

const suggestionsType = "trietype0"

// shownComponents is the number of a vector's components that a row shows.
const shownComponents = 8

// readVectorSet reads elements in order of names. The cursor is the lower bound of VRANGE, quoted,
// because a name need not be UTF-8.
func (out *value) readVectorSet(conn *wire.Conn, key, from string, rows int) error {
	out.Columns = []string{"element", "vector", "attributes"}
	start, _ := strconv.Unquote(from)
	v, err := do(conn, "VRANGE", key, cmp.Or(start, "-"), "+", strconv.Itoa(rows+1))
	for i, name := range v.Strings() {
		if i == rows {
			out.Next = strconv.Quote("[" + name)
			break
		}
		vector, err := do(conn, "VEMB", key, name)
		if err != nil {
			return err
		}
		attributes, err := do(conn, "VGETATTR", key, name)
		if err != nil {
			return err
		}
		out.add("", []string{name, vectorText(vector.Strings()), attributes.Text})
	}
	return err
}

func vectorText(components []string) string {
	shown := components[:min(len(components), shownComponents)]
	for i, text := range shown {
		if f, err := strconv.ParseFloat(text, 64); err == nil {
			shown[i] = strconv.FormatFloat(f, 'g', 4, 64)
		}
	}
	if len(shown) < len(components) {
		shown = append(shown, "…")
	}
	return strings.Join(shown, " ")
}

// readSuggestions reads the completions of the empty prefix, best first. No command skips results,
// so each page requests the earlier ones too.
func (out *value) readSuggestions(conn *wire.Conn, key, from string, rows int) error {
	out.Columns = []string{"string", "rank score", "payload"}
	first, _ := strconv.Atoi(from)
	first = int(min(max(int64(first), 0), out.Length))
	v, err := do(conn, "FT.SUGGET", key, "", "WITHSCORES", "WITHPAYLOADS", "MAX", strconv.Itoa(first+rows))
	all := slices.Collect(slices.Chunk(v.Strings(), len(out.Columns)))
	for _, row := range all[min(first, len(all)):] {
		out.add(row[0], row)
	}
	if len(out.Rows) > 0 && int64(len(all)) < out.Length {
		out.Next = strconv.Itoa(len(all))
	}
	return err
}
