package dataset

import (
	"slices"
	"strings"
)

// Original returns a record and its table's header, if any, with their line ends. If Options.Reject
// is set, they are the text of the file, which is converted to UTF-8 only from UTF-16, UTF-32 and
// Options.Encoding. The row of a Parquet file or a workbook is returned as a line of JSON.
//
// Partition columns are inserted at the start, because a malformed record has no reliable end.
func (r *Record) Original() (header, text string) {
	if r.raw == "" {
		return "", string(appendObject(nil, r.Fields)) + "\n"
	}
	if text = r.raw; !strings.ContainsAny(text[len(text)-1:], "\r\n") {
		text += "\n"
	}
	partitions := r.Fields[len(r.Fields)-r.partitions:]
	if r.csv != nil {
		return r.csv.prependCells(partitions, text)
	}
	return "", prependMembers(partitions, text)
}

// prependMembers returns a text unchanged unless it starts as a JSON object.
func prependMembers(members []Field, text string) string {
	rest, isObject := strings.CutPrefix(strings.TrimLeft(text, " \t"), "{")
	if !isObject || len(members) == 0 {
		return text
	}
	if !strings.HasPrefix(strings.TrimSpace(rest), "}") {
		rest = "," + rest
	}
	return strings.TrimSuffix(string(appendObject(nil, members)), "}") + rest
}

// prependCells adds the columns that the header lacks. Without a header, they could not be named.
func (t *csvReader) prependCells(columns []Field, row string) (header, text string) {
	if header = t.rawHeader; header == "" || len(columns) == 0 {
		return header, row
	}
	separator := string(t.rows.Separator)
	if t.rows.Padded {
		separator += " "
	}
	if slices.Contains(t.header[:t.named], "") { // the position would no longer give the same name
		var names []string
		for _, name := range t.names {
			names = append(names, t.rows.Escape(name))
		}
		header = strings.Join(names, separator) + "\n"
	}
	for _, c := range slices.Backward(columns) {
		cell := t.rows.Null
		if c.Kind != Null {
			cell = t.rows.Escape(c.Text)
		}
		if !containsFold(t.names, c.Name) {
			header, row = t.rows.Escape(c.Name)+separator+header, cell+separator+row
		}
	}
	return header, row
}
