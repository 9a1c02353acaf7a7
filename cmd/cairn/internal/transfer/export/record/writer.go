package record

import (
	"bufio"
	"encoding/base64"
	"io"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// Writer writes records in a format.
//
// The first and the last line of JSON Lines with several records have the member "export", so that
// a Reader detects a file that lost its end. Separate header and trailer lines would do the same,
// but every program that processes the keys would have to skip them.
type Writer struct {
	out     *bufio.Writer
	format  Format
	records int64
	bytes   int64
	line    []byte
	scratch []byte
}

const csvHeader = "key,type,value,expires_at,db,details\n"

// NewWriter returns a buffered writer. Close or Abort must be called.
func NewWriter(out io.Writer, format Format) *Writer {
	return &Writer{out: bufio.NewWriterSize(out, 64<<10), format: format}
}

// Bytes returns the number of bytes written, including buffered ones.
func (w *Writer) Bytes() int64 { return w.bytes }

// Write writes a record. A JSON object stays open until it is known whether it is the last.
func (w *Writer) Write(r *Record) error {
	w.line = w.line[:0]
	if w.format == CSV {
		if w.records == 0 {
			w.line = append(w.line, csvHeader...)
		}
		w.line = w.appendRow(w.line, r)
	} else {
		w.line = r.AppendJSON(append(w.line, w.lineEnd()...))
		w.line = w.line[:len(w.line)-1]
	}
	w.records++
	return w.write(w.line)
}

func (w *Writer) write(p []byte) error {
	n, err := w.out.Write(p)
	w.bytes += int64(n)
	return err
}

// lineEnd returns the end of the open line, given that it is not the last of a complete export.
func (w *Writer) lineEnd() string {
	switch {
	case w.format == CSV || w.records == 0:
		return ""
	case w.records == 1:
		return `,"export":"first"}` + "\n"
	}
	return "}\n"
}

// Close marks the export as complete and flushes it.
func (w *Writer) Close() error {
	switch {
	case w.format == CSV && w.records == 0:
		return w.finish(csvHeader)
	case w.format == CSV || w.records == 0:
		return w.finish("")
	case w.records == 1:
		return w.finish("}\n")
	}
	return w.finish(`,"export":"last"}` + "\n")
}

// Abort marks the export as incomplete and flushes it, so that loading it fails.
func (w *Writer) Abort() error {
	if w.format == CSV && w.records > 0 {
		return w.finish(`,,,,,"{""export"":""failed""}"` + "\n")
	}
	return w.finish(w.lineEnd())
}

func (w *Writer) finish(end string) error {
	if err := w.write([]byte(end)); err != nil {
		return err
	}
	return w.out.Flush()
}

func (w *Writer) appendRow(dst []byte, r *Record) []byte {
	key, value, encodings := r.Key, r.Text, ""
	if key == "" || !IsCellText(key) { // an empty cell would look like a missing key
		key, encodings = base64.StdEncoding.EncodeToString([]byte(key)), `,"key_encoding":"base64"`
	}
	if r.Type != TypeString && r.Dump == "" {
		w.scratch = r.appendValue(w.scratch[:0])
		value = string(w.scratch)
	} else if !IsCellText(value) {
		value, encodings = base64.StdEncoding.EncodeToString([]byte(value)), encodings+`,"value_encoding":"base64"`
	}
	for _, cell := range []string{key, r.Type, value} {
		dst = append(appendCell(dst, cell), ',')
	}
	if r.ExpireAt != 0 {
		w.scratch = appendTime(w.scratch[:0], r.ExpireAt)
		dst = append(dst, strings.Trim(string(w.scratch), `"`)...)
	}
	dst = append(strconv.AppendInt(append(dst, ','), int64(r.DB), 10), ',')
	if w.scratch = r.appendDetails(append(w.scratch[:0], encodings...)); len(w.scratch) > 0 {
		dst = appendCell(dst, "{"+string(w.scratch[1:])+"}")
	}
	return append(dst, '\n')
}

// IsCellText reports whether s survives in a cell. Carriage returns do not, because programs
// convert line ends.
func IsCellText(s string) bool {
	return isText(s) && !strings.ContainsFunc(s, func(r rune) bool { return r != '\n' && r != '\t' && isControl(r) })
}

// needsGuard reports whether a cell needs a leading apostrophe: because a spreadsheet could run it
// as a formula, or because it looks like a cell that already has such an apostrophe.
func needsGuard(s string) bool { return textfile.StartsFormula(strings.TrimLeft(s, "'")) }

// unguard removes the leading apostrophe that appendCell has added.
func unguard(s string) string {
	if rest, found := strings.CutPrefix(s, "'"); found && needsGuard(rest) {
		return rest
	}
	return s
}

// appendCell quotes all separators that a spreadsheet might assume, not only the comma.
func appendCell(dst []byte, s string) []byte {
	if needsGuard(s) {
		s = "'" + s
	}
	if !strings.ContainsAny(s, "\",;|\t\n") && strings.TrimSpace(s) == s {
		return append(dst, s...)
	}
	return append(append(append(dst, '"'), strings.ReplaceAll(s, `"`, `""`)...), '"')
}
