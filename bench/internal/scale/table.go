package scale

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// scaleTable collects the results of a run, with a column per size.
type scaleTable struct {
	sizes []int
	out   io.Writer // receives each result immediately
	rows  []scaleRow
	// A new row is inserted at next, after the previous result of the same size.
	size, next int
}

type scaleRow struct {
	label string
	cells map[int]scaleCell // by size
}

type scaleCell struct {
	text  string
	value float64 // for the ratio; 0 if there is none
}

func (t *scaleTable) set(label string, size int, cell scaleCell) {
	i := slices.IndexFunc(t.rows, func(row scaleRow) bool { return row.label == label })
	if size != t.size {
		t.size, t.next = size, 0
	}
	if i < 0 {
		i, t.rows = t.next, slices.Insert(t.rows, t.next, scaleRow{label, map[int]scaleCell{}})
	}
	t.rows[i].cells[size], t.next = cell, i+1
	fmt.Fprintf(t.out, "%d keys: %s: %s\n", size, label, cell.text)
}

// String returns Markdown. The last column is the ratio of the largest size to the smallest.
func (t *scaleTable) String() string {
	var b strings.Builder
	b.WriteString("| |")
	for _, size := range t.sizes {
		fmt.Fprintf(&b, " %g million keys |", float64(size)/1e6)
	}
	fmt.Fprintf(&b, " ratio |\n%s|\n", strings.Repeat("|---", len(t.sizes)+2))
	for _, row := range t.rows {
		fmt.Fprintf(&b, "| %s |", row.label)
		for _, size := range t.sizes {
			fmt.Fprintf(&b, " %s |", row.cells[size].text)
		}
		first, last := row.cells[t.sizes[0]].value, row.cells[t.sizes[len(t.sizes)-1]].value
		if len(t.sizes) > 1 && first > 0 && last > 0 {
			fmt.Fprintf(&b, " %.2f", last/first)
		}
		b.WriteString(" |\n")
	}
	return b.String()
}

// report records a number. The format's first verb is for the number.
func (r *scaleRun) report(label, format string, value float64, more ...any) {
	r.table.set(label, r.records, scaleCell{fmt.Sprintf(format, append([]any{value}, more...)...), value})
}

func (r *scaleRun) reportText(label, text string) {
	r.table.set(label, r.records, scaleCell{text: text})
}

func (r *scaleRun) reportMemory(label string, bytes int64) {
	r.report(label, "%.0f", float64(bytes)/(1<<20))
}

func (r *scaleRun) reportLatency(label string, d time.Duration) {
	r.report(label, "%.2f", d.Seconds()*1000)
}

// reportCopy records the duration of a copy per GB of the store's files.
func (r *scaleRun) reportCopy(name string, took time.Duration, bytes int64) {
	gb := float64(bytes) / 1e9
	r.report(name+": seconds per GB", "%.1f (%.3g GB in %.1f s)", took.Seconds()/gb, gb, took.Seconds())
}
