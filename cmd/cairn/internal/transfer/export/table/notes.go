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
}

// checkExpiry fails if a key or field that would expire becomes a permanent row or cell.
func (t *Table) checkExpiry() error {
	if t.expiring == 0 {
		return nil
	}
	return t.Losses.Check(loss.Partial, "a table omits the expiry times of %s, such as %s, which JSON Lines keeps",
		human.Count(t.expiring, "key or field", "keys or fields"), textfile.Quote(t.firstExpiring))
}

func (t *Table) countExpiry(key string, at int64) {
	if at == 0 {
		return
	}
	if t.expiring++; t.expiring == 1 {
		t.firstExpiring = key
	}
}

func where(columns []*column, keep func(*column) bool) []*column {
	return slices.DeleteFunc(slices.Clone(columns), func(c *column) bool { return !keep(c) })
}
