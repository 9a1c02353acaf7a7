package dataset

import (
	"cmp"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// hiveNull is the value that Hive, Spark and Arrow write for null.
const hiveNull = "__HIVE_DEFAULT_PARTITION__"

// partitionsOf returns the columns that the directories of a path define, such as year=2024.
func partitionsOf(path string, o Options) (columns []Field, err error) {
	for dir := range strings.SplitSeq(filepath.ToSlash(filepath.Dir(path)), "/") {
		name, value, ok := strings.Cut(dir, "=")
		if !ok || name == "" {
			continue
		}
		if !utf8.ValidString(dir) {
			err = cmp.Or(err, o.Loss.Check(loss.Partial, "the directory %s adds no column, because its name is not UTF-8", textfile.Quote(dir)))
			continue
		}
		f := Field{Name: unescapePath(name), Kind: Cell, Text: unescapePath(value)}
		switch {
		case value == hiveNull, o.Null != "" && f.Text == o.Null:
			f = Field{Name: f.Name}
		case value == "NULL" && o.Null == "":
			o.Note(fmt.Sprintf("note: the partition %s is read as text; if it stands for null, pass --null NULL", textfile.Quote(dir)))
		}
		columns = append(slices.DeleteFunc(columns, func(outer Field) bool { return outer.Name == f.Name }), f)
	}
	return columns, err
}

// unescapePath returns a name unchanged if its writer cannot have escaped it, such as "100%".
func unescapePath(name string) string {
	if text, err := url.PathUnescape(name); err == nil && utf8.ValidString(text) {
		return text
	}
	return name
}

// withPartitions adds the partition columns of a path to the records that lack them. Names are
// compared as in a key, so that a directory cannot change the column that a key refers to.
func withPartitions(columns []Field, notes *notes, fn func(*Record) error) func(*Record) error {
	if len(columns) == 0 {
		return fn
	}
	return func(r *Record) error {
		own := len(r.Fields)
		for _, c := range columns {
			at := slices.IndexFunc(r.Fields[:own], func(f Field) bool { return strings.EqualFold(f.Name, c.Name) })
			if at < 0 {
				r.Fields = append(r.Fields, c)
			} else if f := r.Fields[at]; f.Text != c.Text && !f.Time && r.NotData == "" && notes.first(c.Name) {
				notes.addf("note: %s is %s in %s, which takes precedence over the directory's %s",
					textfile.Quote(f.Name), textfile.Quote(f.Text), r.Position, textfile.Quote(c.Text))
			}
		}
		r.partitions += len(r.Fields) - own // the member of an archive can already have some
		err := fn(r)
		r.Fields, r.partitions = r.Fields[:own], 0 // the reader reuses the record
		return err
	}
}
