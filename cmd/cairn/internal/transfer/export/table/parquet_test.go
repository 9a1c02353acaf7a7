package table

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
)

func openParquet(t *testing.T, file string) *parquet.File {
	t.Helper()
	f, err := parquet.OpenFile(strings.NewReader(file), int64(len(file)))
	check(t, err)
	return f
}

// TestParquetTypes writes one column, and reads it with the independent decoder of package dataset.
// Values are separated by |, and ~ is a missing one.
func TestParquetTypes(t *testing.T) {
	var members []string
	for i := range maxOptionalMembers + 1 {
		members = append(members, fmt.Sprintf(`"%d":1`, i))
	}
	for _, test := range []struct{ source, values, leaves, changed string }{
		{"hash", "1|~|-9223372036854775808", "INT(64,true)", ""},
		{"hash", "1|18446744073709551615", "INT(64,false)", ""},
		{"hash", "-1|100000000000000000000", "DECIMAL(38,0)", ""},
		{"hash", "19.90|-0.05", "DECIMAL(18,2)", ""},
		{"hash", "0.1|2.0|-0.0|1e300", "DOUBLE", ""},
		{"hash", "1|007", "STRING", ""},
		{"hash", "1|+49", "STRING", ""},
		{"hash", "1|12E3", "STRING", ""},
		{"hash", "1.1|1.10", "STRING", ""},
		{"hash", "0.5|9007199254740993", "STRING", ""},
		{"hash", strings.Repeat("9", 39), "STRING", ""},
		{"hash", "1|", "INT(64,true)", ""},
		{"hash", "1||~", "STRING", ""},
		{"hash", "a|", "STRING", ""},
		{"hash", "0.5|NaN|-inf", "DOUBLE", ""},
		{"hash", "nan|inf", "STRING", ""},
		{"hash", "infinity|2030-01-31|-infinity", "DATE", ""},
		{"hash", "-infinity|2030-01-31T18:00:00", "TIMESTAMP(isAdjustedToUTC=false,unit=MICROS)", ""},
		{"hash", "P14M2DT3.05S|P0M0DT0S", "INTERVAL", ""},
		{"hash", "P0M0DT4294968S", "STRING", ""},
		{"hash", `{"a":1}|{"b":1}|[]|`, "JSON", ""},
		{"hash", `{"a":1}|{"b":1}|x`, "STRING", ""},
		{"verbatim", `{"a":1}`, "STRING", ""},
		{"json", `1|""`, "JSON", "1|"},
		{"TAG", "94110|10001", "STRING", ""},
		{"TAG", "1|9007199254740993", "INT(64,true)", ""},
		{"TAG", "true", "BOOLEAN", ""},
		{"TAG c AS n NUMERIC", "1", "INT(64,true)", ""},
		{"hash", "true|false|~|true", "BOOLEAN", ""},
		{"hash", "true|TRUE", "STRING", ""},
		{"hash", "1969-12-31|0001-01-01", "DATE", ""},
		{"hash", "2023-02-29", "STRING", ""},
		{"hash", "00:00:01.000001Z", "TIME(isAdjustedToUTC=true,unit=MICROS)", ""},
		{"hash", "23:59:59.5", "TIME(isAdjustedToUTC=false,unit=MICROS)", ""},
		{"hash", "9999-01-31T18:00:00.000001Z", "TIMESTAMP(isAdjustedToUTC=true,unit=MICROS)", ""},
		{"hash", "1960-01-31T18:00:00.123456789", "TIMESTAMP(isAdjustedToUTC=false,unit=NANOS)", ""},
		{"hash", "9999-01-31T18:00:00.123456789", "STRING", ""},
		{"hash", "2030-01-31T18:00:00.1234567891", "STRING", ""},
		{"hash", "2030-01-31T18:00:00+02:00", "STRING", ""},
		{"hash", "a|\xff|", "BYTE_ARRAY", ""},
		{"hash", `[[true,null],[],null,[false]]|[]|~`, "BOOLEAN", ""},
		{"hash", `{"z":0.5,"a,b":[""]}|~|{"z":null,"a,b":null}`, "DOUBLE STRING", ""},
		{"hash", `[1, 2]`, "STRING", ""},
		{"hash", `[1]|[1`, "STRING", ""},
		{"hash", `["\ud800"]`, "STRING", ""},
		{"verbatim", "1|", "STRING", ""},
		{"json", `"1"|"2"`, "STRING", "1|2"},
		{"json", `[1,"1"]`, "JSON", ""},
		{"json", "0.5|9007199254740993", "DECIMAL(18,1)", "0.5|9007199254740993.0"},
		{"json", `{}|{"a":"x"}|{"b":true,"a":"y"}`, "STRING BOOLEAN", `{"a":null,"b":null}|{"a":"x","b":null}|{"a":"y","b":true}`},
		{"json", `[{"a":"x"},{"b":[]}]`, "STRING STRING", `[{"a":"x","b":null},{"a":null,"b":[]}]`},
		{"json", "{" + strings.Join(members[:20], "}|{") + "}", "JSON", ""},
		{"json", "{}|{" + strings.Join(members, ",") + "}", "JSON", ""},
		{"hash", `{"a":1,"b":2}|{"a":1,"a":2}`, "JSON", ""},
		{"json", `{"a":1,"A":2}`, "JSON", ""},
		{"json", `{}`, "JSON", ""},
		{"json", `[1]|{"":1}`, "JSON", ""},
		{"json", strings.Repeat("[", 100) + strings.Repeat("]", 100), "JSON", ""},
		{"json", "[" + strings.Repeat("1,", maxNestedSize/2) + "1]", "JSON", ""},
		{"json", "[" + strings.Repeat("null,", 40_000) + "{" + strings.Join(members, ",") + "}]", "JSON", ""},
		{"NUMERIC", "1.50|2.5", "STRING", ""},
		{"NUMERIC", "1.50|2.25", "DECIMAL(18,2)", ""},
		{"hash", "1|2.5|nan|Inf", "DOUBLE", ""},
		{"hash", "1.0|1e-07|1e+20", "DOUBLE", ""},
		{"hash", "1|2.5|3.0", "STRING", ""},
		{"hash", "0.5|NaN|nan", "STRING", ""},
		{"hash", "TRUE|FALSE", "BOOLEAN", ""},
		{"hash", "2030-01-31 18:00:00+00|2030-01-31 18:00:00.5+00", "TIMESTAMP(isAdjustedToUTC=true,unit=MICROS)", ""},
		{"hash", "2030-01-31T18:00:00.500Z|2030-01-31T18:00:00.000Z", "TIMESTAMP(isAdjustedToUTC=true,unit=MICROS)", ""},
		{"hash", "18:00:00.50|18:00:00.5", "STRING", ""},
		{"hash", "[1,2.5]", "DOUBLE", ""},
		{"hash", "[1,2.0]", "JSON", ""},
		{"hash", `{"a":1,"b":2}|{"b":2,"a":1}`, "JSON", ""},
		{"hash", `["\u00e9"]`, "JSON", ""},
		{"json", `"2030-01-31T18:00:00Z"`, "TIMESTAMP(isAdjustedToUTC=true,unit=MICROS)", "2030-01-31T18:00:00Z"},
		{"VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2", "\xcd\xcc\xcc\x3d", "FLOAT", "[0.1]"},
		{"VECTOR FLAT 6 TYPE FLOAT64 DIM 1 DISTANCE_METRIC L2", "\x9a\x99\x99\x99\x99\x99\xb9\x3f", "DOUBLE", "[0.1]"},
		{"VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2", "\xcd\xcc\xcc\x3d", "BYTE_ARRAY", ""},
	} {
		table := newTable(t, Options{Verbatim: test.source == "verbatim"})
		table.AddIndex(0, strings.Fields("PREFIX 1 k SCHEMA c "+test.source))
		for text := range strings.SplitSeq(test.values, "|") {
			r := hash("c", text)
			if text == "~" {
				r = hash()
			} else if test.source == "json" {
				r = document(`{"c":` + text + "}")
			}
			check(t, table.Add(r))
		}
		file, _ := write(t, table, record.Parquet)
		leaves, values := readColumn(t, file)
		if leaves != test.leaves || values != cmp.Or(test.changed, test.values) {
			t.Errorf("%s %.80q: got %.80q as %.80s", test.source, test.values, values, leaves)
		}
	}
}

func readColumn(t *testing.T, file string) (leaves, values string) {
	t.Helper()
	var types, texts []string
	for _, c := range openParquet(t, file).RowGroups()[0].ColumnChunks() {
		types = append(types, c.Type().String())
	}
	check(t, dataset.Read("", strings.NewReader(file), dataset.Options{}, func(r *dataset.Record) error {
		if texts = append(texts, r.Fields[0].Text); r.Fields[0].Kind == dataset.Null {
			texts[len(texts)-1] = "~"
		}
		return nil
	}))
	return strings.Join(types, " "), strings.Join(texts, "|")
}

func TestRowGroupsAndStatistics(t *testing.T) {
	long := strings.Repeat("x", 1<<20)
	rows := slices.Repeat([]*record.Record{hash("text", long, "decimal", "-1"+strings.Repeat("0", 20)), hash("decimal", "1")}, 1+rowGroupSize>>20)
	file, _ := write(t, newTable(t, Options{}), record.Parquet, rows...)
	f := openParquet(t, file)
	if len(f.RowGroups()) != 2 || f.NumRows() != int64(len(rows)) {
		t.Fatalf("got %d rows in %d groups", f.NumRows(), len(f.RowGroups()))
	}
	for _, c := range f.Metadata().RowGroups[0].Columns {
		if len(c.MetaData.Statistics.MaxValue) > 0 {
			t.Errorf("%s has statistics", c.MetaData.PathInSchema)
		}
	}
	if text, decimal := f.ColumnIndexes()[0], f.ColumnIndexes()[1]; string(text.MaxValues[0]) < long || decimal.MinValues[0][0] != 0x80 {
		t.Error("the page index excludes values")
	}
}

func TestEmptyTextInParquet(t *testing.T) {
	for name, test := range map[string]struct {
		Options
		second *record.Record
		want   string
	}{
		"like CSV":      {Options{}, hash("a", "x", "b", "y"), "~|x"},
		"disabled":      {Options{EmptyAsNull: new(false)}, hash("a", "1", "b", "y"), "|1"},
		"missing field": {Options{}, hash("a", "x"), "|x"},
		"binary":        {Options{}, hash("a", "x", "b", "\xff"), "|x"},
		"typed":         {Options{}, hash("a", "1"), "~|1"},
		"document":      {Options{}, document(`{"a":"","b":"y"}`), "|"},
	} {
		file, notes := write(t, newTable(t, test.Options), record.Parquet, hash("a", "", "b", "y"), test.second)
		nulls := openParquet(t, file).Metadata().RowGroups[0].Columns[0].MetaData.Statistics.NullCount
		_, got := readColumn(t, file)
		if got != strings.ReplaceAll(test.want, "~", "") || int(nulls) != strings.Count(test.want, "~") || (nulls > 0) != (notes != "") {
			t.Errorf("%s: got %q and %d nulls with the notes %q", name, got, nulls, notes)
		}
	}
}

// Bounds exclude NaN, so a reader that filters by them would skip its rows.
func TestParquetBoundsWithNaN(t *testing.T) {
	file, _ := write(t, newTable(t, Options{}), record.Parquet, hash("a", "1.5", "b", "1.5"), hash("a", "NaN", "b", "inf"))
	f := openParquet(t, file)
	for i, want := range []bool{false, true} {
		if s := f.Metadata().RowGroups[0].Columns[i].MetaData.Statistics; (s.MaxValue != nil || s.Max != nil) != want {
			t.Errorf("column %d: got %+v, want bounds: %t", i, s, want)
		}
	}
	index, err := f.RowGroups()[0].ColumnChunks()[0].ColumnIndex()
	check(t, err)
	if low, high := index.MinValue(0).Double(), index.MaxValue(0).Double(); !math.IsInf(low, -1) || !math.IsInf(high, 1) {
		t.Errorf("the page has the bounds %v and %v", low, high)
	}
}
