package table

import (
	"bufio"
	"context"
	"io"
	"regexp"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
)

// signedNumber matches cells such as -5, -1.5e-7, -12,5, -3%, -122.4,-37.8 and a sign alone. A
// spreadsheet computes nothing for them.
var signedNumber = regexp.MustCompile(`^ *[-+]([\d.]+(,-?[\d.]+)*([eE][-+]?\d+)?%?)? *$`)

func needsGuard(text string) bool {
	return record.StartsFormula(text) && !signedNumber.MatchString(text) && !isNonFinite(value{text: text})
}

// sniffedRows is the number of rows that readers examine, at least, to detect the dialect.
const sniffedRows = 1000

type csvWriter struct {
	*Options
	out      *bufio.Writer
	guarded  []int64 // cells, by column.id
	quoteAll bool
}

func (t *Table) writeCSV(ctx context.Context, columns []*column, out io.Writer) (guarded int64, err error) {
	w := csvWriter{Options: &t.Options, out: bufio.NewWriterSize(out, bufferSize), guarded: make([]int64, t.count)}
	// DuckDB assumes that a file has no quoted cells unless its first rows have one.
	w.quoteAll = t.rows > sniffedRows
	for i, c := range columns {
		w.separate(i)
		w.cell(c, c.name)
	}
	w.quoteAll = false
	w.out.WriteString("\n")
	err = t.eachRow(ctx, func(row []value) error {
		for i, c := range columns {
			w.separate(i)
			switch v := row[c.id]; {
			case v.kind == kindNull:
			case c.binary:
				w.cell(c, escapeBinary(v.text))
			default:
				w.cell(c, v.text)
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
		" that a spreadsheet would evaluate, in %s; for exact values, pass --verbatim or write Parquet",
		where(columns, func(c *column) bool { return w.guarded[c.id] > 0 }))
	return guarded, w.out.Flush()
}

func (w *csvWriter) separate(position int) {
	if position > 0 {
		w.out.WriteString(",")
	}
}

// cell quotes empty text, to distinguish it from null, and all characters that a reader might take
// for a separator, a quote or the start of a comment.
func (w *csvWriter) cell(c *column, text string) {
	if w.Terminal && !record.IsCellText(text) {
		quoted := strconv.Quote(text)
		text = quoted[1 : len(quoted)-1]
	}
	if !w.Verbatim && needsGuard(text) {
		text = "'" + text
		w.guarded[c.id]++
	}
	if w.quoteAll || text == "" || strings.ContainsAny(text, "\"',;|#\t\r\n") || strings.TrimSpace(text) != text {
		text = `"` + strings.ReplaceAll(text, `"`, `""`) + `"`
	}
	w.out.WriteString(text)
}
