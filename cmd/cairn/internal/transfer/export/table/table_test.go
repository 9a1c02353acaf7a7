package table

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func hash(pairs ...string) *record.Record {
	r := &record.Record{Key: "k", Type: record.TypeHash}
	for i := 0; i < len(pairs); i += 2 {
		r.Elements = append(r.Elements, record.Element{Name: pairs[i], Value: pairs[i+1]})
	}
	return r
}

func document(text string) *record.Record {
	return &record.Record{Key: "k", Type: record.TypeJSON, Text: text}
}

func newTable(t *testing.T, o Options) *Table {
	t.Helper()
	table, err := New(o)
	check(t, err)
	t.Cleanup(func() { table.Close() })
	return table
}

func write(t *testing.T, table *Table, format record.Format, rows ...*record.Record) (file, notes string) {
	t.Helper()
	for _, r := range rows {
		check(t, table.Add(r))
	}
	var out bytes.Buffer
	s, err := table.Write(t.Context(), format, &out)
	check(t, err)
	return out.String(), strings.Join(s.Notes, "\n")
}

func TestCSV(t *testing.T) {
	type rows = []*record.Record
	other := hash("_KEY", "2")
	other.DB = 3
	partial := Options{Losses: loss.NewPolicy(func(string) {}, map[loss.Option]bool{loss.Partial: true})}
	formulas := rows{hash("=a", "-5"), hash("=a", "-1+2"), hash("=a", " @b"), hash("=a", "-1.5,-2")}
	for name, test := range map[string]struct {
		Options
		rows       rows
		want, note string
	}{
		"empty":          {Options{KeyColumn: "_key"}, nil, "_key\n", ""},
		"late columns":   {Options{}, rows{hash("a", "", "c", "1"), hash("a", "007", "A", "x\r")}, "a,\"A\",\"c\"\n\"\",,1\n007,\"x\r\",\n", ""},
		"widest row":     {Options{}, rows{hash("b", "1"), hash("a", "2"), hash("a", "3", "b", "4")}, "a,\"b\"\n,1\n2,\n3,4\n", ""},
		"repeated field": {Options{}, rows{hash("a", "1", "a", "2")}, "a\n1\n", ""},
		"selection":      {Options{Columns: []string{"c", "x", "a"}}, rows{hash("a", "1", "b", "2", "c", "3")}, "c,\"x\",\"a\"\n3,,1\n", `no key has: "x"`},
		"databases":      {Options{KeyColumn: "_key"}, rows{hash("_KEY", "1"), other}, "_key_2,_db,_KEY\nk,0,1\nk,3,2\n", ""},
		"binary":         {partial, rows{hash("\xfe", `=\`), hash("\xfe", "a\xff")}, "\\xFE\n\\x3D\\x5C\na\\xFF\n", "escapes"},
		"formulas":       {partial, formulas, "\"'=a\"\n-5\n\"'-1+2\"\n\"' @b\"\n\"-1.5,-2\"\n", "3 cells"},
		"infinity":       {Options{}, rows{hash("a", "-inf", "b", "-inf+1")}, "a,\"b\"\n-inf,\"'-inf+1\"\n", "1 cell"},
		"verbatim":       {Options{Verbatim: true}, formulas, "=a\n-5\n-1+2\n\" @b\"\n\"-1.5,-2\"\n", ""},
		"empty as null":  {Options{EmptyAsNull: new(true)}, rows{hash("a", "", "b", "1")}, "a,\"b\"\n,1\n", ""},
		"quoted header":  {Options{}, slices.Repeat(rows{hash("a", "1")}, 2000), "\"a\"\n" + strings.Repeat("1\n", 2000), ""},
		"terminal":       {Options{Terminal: true}, rows{hash("a", "\x1b[0m")}, "a\n\\x1b[0m\n", ""},
	} {
		if got, notes := write(t, newTable(t, test.Options), record.CSV, test.rows...); got != test.want || !strings.Contains(notes, test.note) {
			t.Errorf("%s: got %q with the notes %q", name, got, notes)
		}
	}
}

func TestColumnsOfLargeHashes(t *testing.T) {
	large := hash("c", strings.Repeat("x", 3000), "a", "1")
	const fields = " SCHEMA a TAG b TEXT c TEXT a AS words TEXT"
	for _, test := range []struct {
		index  string
		second *record.Record
		want   string
	}{
		{"", hash("a", "1", "c", "2"), "a,c"},
		{"PREFIX 1 k" + fields, large, "a,b,c"},
		{"PREFIX 1 k" + fields, hash("c", "1", "a", "2"), "c,a,b"},
		{"PREFIX 1 other" + fields, large, "c,a"},
		{"PREFIX 1 k FILTER 1>2" + fields, large, "c,a"},
		{fields, large, "c,a"},
	} {
		table := newTable(t, Options{})
		table.AddIndex(0, strings.Fields(test.index))
		if got, notes := write(t, table, record.CSV, large, test.second); !strings.HasPrefix(strings.ReplaceAll(got, `"`, ""), test.want+"\n") || notes != "" {
			t.Errorf("%s: got %.20q with the notes %q", test.index, got, notes)
		}
	}
}

func TestDocumentInParts(t *testing.T) {
	const text = `{"a[\"{":{"\\":[1,[2,3],{"c":4,"d":"],"}]},"e":5}`
	want, _ := write(t, newTable(t, Options{}), record.CSV, document(text))
	for size := range len(text) {
		table := newTable(t, Options{})
		b := record.NewBuilder(*document(""), size, table.Add)
		check(t, errors.Join(b.Document([]byte(text)), b.End()))
		if got, _ := write(t, table, record.CSV); got != want {
			t.Errorf("parts of %d bytes: got %s", size, got)
		}
	}
}

func TestLimits(t *testing.T) {
	long := strings.Repeat("x", maxRowSize+1)
	var wide []string
	for i := range maxColumns + 1 {
		wide = append(wide, strconv.Itoa(i), "")
	}
	part := document(`{"a":"` + long + `"}`)
	part.More = true
	for r, want := range map[*record.Record]error{
		hash("a", long): errRowSize, part: errRowSize, hash(wide...): errTooManyColumns, hash(long, ""): errTooManyColumns,
	} {
		if err := newTable(t, Options{}).Add(r); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	if _, err := newTable(t, Options{}).Write(t.Context(), record.CSV, io.Discard); !errors.Is(err, errNoColumns) {
		t.Errorf("without columns: %v", err)
	}
}

func TestWriteFails(t *testing.T) {
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	_, closed := io.Pipe()
	closed.Close()
	for _, format := range []record.Format{record.CSV, record.Parquet} {
		for ctx, want := range map[context.Context]error{cancelled: context.Canceled, t.Context(): io.ErrClosedPipe} {
			table := newTable(t, Options{})
			check(t, table.Add(hash("a", "1")))
			if _, err := table.Write(ctx, format, closed); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", format, err, want)
			}
		}
	}
}
