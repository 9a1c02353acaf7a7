package dataset

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// maxMerged is the maximum number of merged ranges in a sheet.
const maxMerged = 1 << 20

// mergedRange is a rectangle whose value is stored only in its first cell. Its bounds are
// inclusive, and count from 1.
type mergedRange struct {
	top, left, bottom, right int
	value                    Field
}

// mergedCells gives each cell of a merged range the value that a spreadsheet shows across it.
type mergedCells struct {
	waiting []mergedRange // by their first row
	active  []mergedRange
}

// mergedCells reads the ranges below a row. They are listed after all rows, so that takes a pass
// of its own.
func (w *workbook) mergedCells(s sheet, header int) (*mergedCells, error) {
	m := new(mergedCells)
	text, err := w.openText(s.part, maxSheetSize)
	if err != nil || !mentionsMerged(text) {
		return m, err
	}
	in, err := w.open(s.part, maxSheetSize)
	if err != nil {
		return nil, err
	}
	err = in.each("mergeCell", func(e xml.StartElement) error {
		var r mergedRange
		first, last, _ := strings.Cut(strings.ReplaceAll(attribute(e, "ref"), "$", ""), ":")
		r.left, r.top = parseCellName(first)
		if r.right, r.bottom = parseCellName(last); r.top > header && r.left > 0 {
			m.waiting = append(m.waiting, r)
		}
		if len(m.waiting) > maxMerged {
			return fmt.Errorf("the sheet exceeds the limit of %d merged ranges", maxMerged)
		}
		return nil
	})
	slices.SortFunc(m.waiting, func(a, b mergedRange) int { return cmp.Compare(a.top, b.top) })
	return m, err
}

// mentionsMerged reports whether a sheet may have merged cells, in a fraction of the time that
// parsing it takes. After an error, it leaves that to the parser.
func mentionsMerged(text *bufio.Reader) bool {
	const name = "mergeCell"
	for {
		p, err := text.Peek(text.Size())
		if found := bytes.Contains(p, []byte(name)); found || err != nil {
			return found || !errors.Is(err, io.EOF)
		}
		_, _ = text.Discard(len(p) - len(name))
	}
}

// fill completes the cells of a row in the columns that have a name, or in all if there is no
// header. Rows must be passed in order.
func (m *mergedCells) fill(cells []Field, row int, header []string) []Field {
	for ; len(m.waiting) > 0 && m.waiting[0].top <= row; m.waiting = m.waiting[1:] {
		if r := m.waiting[0]; r.top == row && r.left <= len(cells) && cells[r.left-1].Text != "" {
			r.value = cells[r.left-1]
			m.active = append(m.active, r)
		}
	}
	m.active = slices.DeleteFunc(m.active, func(r mergedRange) bool { return r.bottom < row })
	m.active = m.active[:min(len(m.active), maxSheetColumns)] // only invalid ranges overlap
	for _, r := range m.active {
		for i := r.left - 1; i < min(r.right, max(len(header), len(cells), r.left)); i++ {
			isColumn := i == r.left-1 || len(header) == 0 || i < len(header) && header[i] != ""
			if !isColumn {
				continue
			}
			if cells = append(cells, make([]Field, max(0, i+1-len(cells)))...); cells[i].Text == "" {
				cells[i] = r.value
			}
		}
	}
	return cells
}
