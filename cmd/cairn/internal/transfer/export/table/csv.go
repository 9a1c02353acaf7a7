package table

import (
	"bufio"
	"context"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
)

// sniffedRows is the number of rows that readers examine, at least, to detect the dialect.
const sniffedRows = 1000

type csvWriter struct {
	*Options
	out     *bufio.Writer
	guarded []int64 // cells, by column.id
	marked  bool    // see dataset.IsMarked
}

// csvHeader decides which names have quotes. It marks the table if cairn load would otherwise read
// other values, and fails if that is impossible.
func (t *Table) csvHeader(columns []*column) (quoted []bool, marked bool, err error) {
	var names []string
	for _, c := range columns {
		// DuckDB assumes that a file has no quoted cells unless its first rows have one.
		quote := t.rows > sniffedRows || dataset.NeedsQuotes(c.name) || !t.Verbatim && dataset.NeedsGuard(c.name)
		names, quoted = append(names, c.name), append(quoted, quote)
	}
	escaped := where(columns, func(c *column) bool { return c.binary || !t.Verbatim && (c.formulas || dataset.NeedsGuard(c.name)) })
	needsMark := len(escaped) > 0 || slices.ContainsFunc(columns, func(c *column) bool {
		return c.values < t.rows || c.typed || c.padded || strings.TrimSpace(c.name) != c.name
	})
	for bare := 0; needsMark && bare < len(names); bare++ {
		mark := slices.Repeat([]bool{true}, len(names))
		if mark[bare] = false; dataset.IsMarked(names, mark) {
			quoted = mark
			break
		}
	}
	// The type of a column of documents follows from all of its cells.
	mixed := where(columns, func(c *column) bool { return c.numbers && c.texts })
	if err := t.checkColumns("CSV cannot distinguish the numbers from the other values in %s: write Parquet", mixed); err != nil {
		return nil, false, err
	}
	if !dataset.IsMarked(names, quoted) {
		return quoted, false, t.checkColumns("cairn load would keep the apostrophes or escapes that CSV needs in %s: "+
			"keep the column "+dataset.KeyColumn+", write Parquet, or pass --verbatim to omit the apostrophes", escaped)
	}
	return quoted, true, t.checkColumns("cairn load would read other values from CSV in %s: write Parquet", where(columns, func(c *column) bool {
		return c.ambiguous || t.Verbatim && c.apostrophes && !c.binary
	}))
}

func (t *Table) writeCSV(ctx context.Context, columns []*column, out io.Writer) (guarded int64, err error) {
	quoted, marked, err := t.csvHeader(columns)
	if err != nil {
		return 0, err
	}
	w := csvWriter{Options: &t.Options, out: bufio.NewWriterSize(out, bufferSize), guarded: make([]int64, t.count), marked: marked}
	for i, c := range columns {
		w.separate(i)
		w.cell(c, c.name, quoted[i])
	}
	w.out.WriteString("\n")
	err = t.eachRow(ctx, func(row []value) error {
		for i, c := range columns {
			w.separate(i)
			switch v := row[c.id]; {
			case v.kind == kindNull:
			case c.binary:
				w.cell(c, dataset.EscapeBinary(v.text), false)
			default:
				w.cell(c, v.text, w.marked && v.needsQuotes())
			}
		}
		return w.out.WriteByte('\n')
	})
	if err != nil {
		return 0, err
	}
	for _, n := range w.guarded {
		guarded += n
	}
	t.noteColumns(`binary values are written with \xNN escapes in %s`, where(columns, func(c *column) bool { return c.binary }))
	t.noteColumns("added an apostrophe to "+human.Count(guarded, "cell", "cells")+
		" that a spreadsheet would evaluate, in %s; for programs other than cairn load, pass --verbatim or write Parquet",
		where(columns, func(c *column) bool { return w.guarded[c.id] > 0 }))
	return guarded, w.out.Flush()
}

// needsQuotes reports whether a marked table would misread a value without quotes.
func (v value) needsQuotes() bool {
	return v.kind >= kindArray || v.isTextLikeLiteral() || v.kind < kindBool && (v.text == "true" || v.text == "false") ||
		strings.Contains(v.text, `\`)
}

// isTextLikeLiteral reports whether v is a string of a document that could be read as a number.
func (v value) isTextLikeLiteral() bool {
	if v.kind != kindString || v.text == "" || v.text[0] > '9' && v.text != "NaN" {
		return false
	}
	_, err := strconv.ParseFloat(v.text, 64)
	return err == nil
}

func (w *csvWriter) separate(position int) {
	if position > 0 {
		w.out.WriteString(",")
	}
}

func (w *csvWriter) cell(c *column, text string, quote bool) {
	if w.Terminal && !record.IsCellText(text) {
		quoted := strconv.Quote(text)
		text = quoted[1 : len(quoted)-1]
	}
	if !w.Verbatim && dataset.NeedsGuard(text) {
		text = "'" + text
		w.guarded[c.id]++
	}
	if quote || dataset.NeedsQuotes(text) {
		text = `"` + strings.ReplaceAll(text, `"`, `""`) + `"`
	}
	w.out.WriteString(text)
}
