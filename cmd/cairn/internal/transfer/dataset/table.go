package dataset

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// table has the rules that CSV and the sheets of workbooks share.
type table struct {
	*notes
	header []string // as written; empty for a column without a name
	names  []string // distinct, and not empty
	named  int      // the number of columns up to the last one with a name
}

// eachRecord calls fn for the records that read returns before io.EOF.
func eachRecord(read, fn func(*Record) error) error {
	for r := new(Record); ; {
		if err := read(r); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := fn(r); err != nil {
			return err
		}
	}
}

func (t *table) setHeader(cells []string) {
	for i, cell := range cells {
		if t.header = append(t.header, strings.TrimSpace(cell)); t.header[i] != "" {
			t.named = i + 1
		}
	}
	t.names = t.columnNames(len(cells))
}

// columnNames names the first n columns, which include all of the header.
func (t *table) columnNames(n int) []string {
	names := make([]string, n)
	copy(names, t.header)
	makeDistinct(names, t.notes, func(i int) string { return "column" + strconv.Itoa(i+1) })
	return names
}

// makeDistinct appends _1, _2 and so on to repeated names, as DuckDB does, and replaces empty ones
// with the result of unnamed. The first occurrence of any other name is never changed.
func makeDistinct(names []string, notes *notes, unnamed func(index int) string) {
	taken, suffix := make(map[string]bool, len(names)), map[string]int{}
	var pending []int
	for i, name := range names {
		if name == "" || taken[name] {
			pending = append(pending, i)
		} else {
			taken[name] = true
		}
	}
	for _, i := range pending {
		written, base := names[i], names[i]
		if base == "" {
			base = unnamed(i)
		}
		for names[i] = base; taken[names[i]]; names[i] = base + "_" + strconv.Itoa(suffix[base]) {
			suffix[base]++
		}
		if taken[names[i]] = true; written != "" && notes.first("renamed "+names[i]) {
			notes.addf("note: the name %s is repeated, so column %d is named %s", textfile.Quote(written), i+1, textfile.Quote(names[i]))
		}
	}
}

// skipsHeader reports whether a row is the header of another table that was appended.
func (t *table) skipsHeader(cells []string, at Position) bool {
	repeats := t.named > 1 && slices.EqualFunc(cells, t.header, func(cell, name string) bool {
		if rest, marked := strings.CutPrefix(cell, textfile.ByteOrderMark); marked {
			cell = strings.Trim(rest, `"`)
		}
		return strings.TrimSpace(cell) == name
	})
	if repeats {
		t.addf("ignored: %s, which repeats the header", at)
	}
	return repeats
}

// checkOrder fails if a row is the header of an appended table whose columns are in another order.
func (t *table) checkOrder(cells []string) error {
	if t.named > 1 && len(cells) == len(t.header) && slices.Contains(t.header, cmp.Or(cells...)) &&
		slices.Equal(slices.Sorted(slices.Values(cells)), slices.Sorted(slices.Values(t.header))) {
		return errors.New("the row repeats the header in another order: load the two parts as separate files")
	}
	return nil
}

func (t *table) noteUnnamed(cells []string, at Position) {
	if t.named > 0 && len(cells) > t.named && textfile.HasText(cells[t.named:]) && t.first("unnamed") {
		t.addf("note: %s has text after the last named column, so such columns are named by their position", at)
	}
}
