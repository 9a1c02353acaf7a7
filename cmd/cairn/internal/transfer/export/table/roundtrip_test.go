package table

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/mapping"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// load returns the writes of cairn load for a table, with the arguments of each joined by |.
func load(t *testing.T, file, as string) (writes []string) {
	t.Helper()
	m, err := mapping.New(mapping.Options{Key: "#{_key}", Types: []string{"_key=skip"}, As: as})
	check(t, err)
	check(t, dataset.Read("", strings.NewReader(file), dataset.Options{}, m.Examine))
	check(t, m.Prepare())
	check(t, dataset.Read("", strings.NewReader(file), dataset.Options{}, func(r *dataset.Record) error {
		write, _, err := m.Map(r)
		writes = append(writes, strings.Join(write, "|"))
		return err
	}))
	return writes
}

func TestRoundTrip(t *testing.T) {
	texts := []string{
		"+49 30 1234", "@ada", "- call back", "'=quoted", "''+1", "'plain", "\t=1", "-5", "", " padded ", "007", "1.10", "NaN", "nan", "true", "TRUE",
		"a\xff,\\ ", `C:\x41`, `\N`, "a\r\nb", "a\x00b", "[1,2.5]", "[1, 2]", `{"a":"é"}`, "2030-01-31 18:00:00Z", "null",
	}
	values := []string{`"123"`, "123", "1.5", "true", `"true"`, "null", `""`, `"=1"`, `"NaN"`, `[1,"a"]`, `{"a":null}`, "[]", `"a\\x41"`}
	for _, format := range []record.Format{record.CSV, record.Parquet} {
		expect := func(as string, rows []*record.Record, want ...string) {
			t.Helper()
			file, _ := write(t, newTable(t, Options{KeyColumn: "_key"}), format, rows...)
			if got := load(t, file, as); strings.Join(got, "\n") != strings.Join(want, "\n") {
				t.Errorf("%s: got %q, want %q", format, got, want)
			}
			lines := textfile.Rows{Lines: textfile.LinesOf(file), Separator: ','}
			for cells, err := lines.Next(); format == record.CSV && err == nil; cells, err = lines.Next() {
				for _, cell := range cells {
					if cell != "-5" && textfile.StartsFormula(cell) {
						t.Errorf("a spreadsheet would evaluate %q", cell)
					}
				}
			}
		}
		for _, text := range texts {
			row := hash("a", text, "=b", "1")
			expect("", []*record.Record{hash("a", text)}, "HSET|k|a|"+text)
			expect("", []*record.Record{row, hash("=b", "2"), hash("a", "x")}, "HSET|k|a|"+text+"|=b|1", "HSET|k|=b|2", "HSET|k|a|x")
			if row.Key = text; text != "" {
				expect("", []*record.Record{row}, "HSET|"+text+"|a|"+text+"|=b|1")
			}
		}
		for _, value := range values {
			text := `{"a":` + value + "}"
			expect("json", []*record.Record{document(text), document(`{"a":null}`)}, "JSON.SET|k|$|"+text, `JSON.SET|k|$|{"a":null}`)
		}
	}
}

func TestOtherFilesKeepTheirApostrophes(t *testing.T) {
	for _, header := range []string{"_key,a,b", `"_key","a","b"`, `"_key",a,b`, `_key,"a",b`} {
		if got := load(t, header+"\nk,\"'=1\",\n", ""); len(got) != 1 || got[0] != "HSET|k|a|'=1|b|" {
			t.Errorf("%s: got %q", header, got)
		}
	}
}

func TestLossyTablesFail(t *testing.T) {
	keyed := Options{KeyColumn: "_key"}
	for name, test := range map[string]struct {
		Options
		rows []*record.Record
	}{
		"one column":         {Options{}, []*record.Record{hash("a", "=1")}},
		"binary name":        {keyed, []*record.Record{hash("\xff", "1")}},
		"text like an array": {keyed, []*record.Record{document(`{"a":"[1]","b":true}`)}},
		"numbers and text":   {keyed, []*record.Record{document(`{"a":"x"}`), document(`{"a":1}`)}},
		"verbatim":           {Options{KeyColumn: "_key", Verbatim: true}, []*record.Record{hash("a", "'=1"), hash("b", "1")}},
	} {
		table := newTable(t, test.Options)
		for _, r := range test.rows {
			check(t, table.Add(r))
		}
		if _, err := table.Write(t.Context(), record.CSV, io.Discard); !errors.As(err, new(*loss.Error)) {
			t.Errorf("%s: got error %v, want a loss", name, err)
		}
	}
}
