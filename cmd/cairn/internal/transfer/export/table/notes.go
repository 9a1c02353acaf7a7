package table

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// noteColumns adds a note whose %s lists columns, unless there are none.
func (t *Table) noteColumns(format string, columns []*column) {
	if len(columns) > 0 {
		t.notes = append(t.notes, fmt.Sprintf(format, listColumns(columns)))
	}
}

// checkColumns is like noteColumns for a loss.
func (t *Table) checkColumns(format string, columns []*column) error {
	if len(columns) == 0 {
		return nil
	}
	return t.Losses.Check(loss.Partial, format, listColumns(columns))
}

func listColumns(columns []*column) string {
	const maxListed = 10
	var names []string
	for _, c := range columns[:min(len(columns), maxListed)] {
		names = append(names, textfile.Quote(c.name))
	}
	if len(columns) > maxListed {
		names = append(names, fmt.Sprintf("and %d more", len(columns)-maxListed))
	}
	return strings.Join(names, ", ")
}

func (t *Table) noteOmissions() {
	t.noteColumns("--columns names fields that no key has: %s", where(t.fields, func(c *column) bool { return t.fixed && c.lastRow == 0 }))
	if t.expiring > 0 {
		t.notes = append(t.notes, "the table omits the expiry of "+human.Count(t.expiring, "key", "keys"))
	}
}

func where(columns []*column, keep func(*column) bool) []*column {
	return slices.DeleteFunc(slices.Clone(columns), func(c *column) bool { return !keep(c) })
}
