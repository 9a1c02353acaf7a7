package load

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	utf16 "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
	"pgregory.net/rapid"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/mapping"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/search/schema"
)

// mapFile returns the index and the writes for a file, and the report.
func mapFile(o DatasetOptions, content string) (commands [][]string, report []string, err error) {
	var left LeftOut
	d, err := NewDataset(context.Background(), o, &left)
	if err != nil {
		return nil, nil, err
	}
	defer d.Close()
	d.Add("f", strings.NewReader(content))
	d.OnKey = func(write []string) { commands = append(commands, write) }
	if err = d.Examine(func(int64) {}); err == nil && d.Index() != nil {
		commands = append(commands, d.Index())
		_, err = schema.Parse(d.Index()[2:])
	}
	if err == nil {
		err = d.Records(func([]string) error { return nil })
	}
	return commands, left.Lines(), err
}

func withKey(key, as string) DatasetOptions {
	return DatasetOptions{Mapping: mapping.Options{Key: key, As: as}}
}

// TestDataset runs the cases in testdata/dataset. In the input, → is a tab, and ¶ an empty line.
//
//	map [OPTION=VALUE …]  prints the commands and the report; the default key is k:#{id}
//	advise NAME           prints the response to a file without --key
func TestDataset(t *testing.T) {
	datadriven.RunTest(t, "testdata/dataset", func(t *testing.T, d *datadriven.TestData) string {
		content := strings.NewReplacer("→", "\t", "¶", "").Replace(d.Input) + "\n"
		if d.Cmd == "advise" {
			_, err := openRecords(d.CmdArgs[0].Key, strings.NewReader(content), new(LeftOut))
			if e, ok := errors.AsType[*NoKeyError](err); ok {
				return fmt.Sprintln(*e.Advice)
			}
			return fmt.Sprintln(err)
		}
		o := withKey("k:#{id}", "")
		d.MaybeScanArgs(t, "key", &o.Mapping.Key)
		d.MaybeScanArgs(t, "as", &o.Mapping.As)
		d.MaybeScanArgs(t, "type", &o.Mapping.Types)
		d.MaybeScanArgs(t, "index", &o.Mapping.Index)
		d.MaybeScanArgs(t, "header", &o.Format.Header)
		d.MaybeScanArgs(t, "records", &o.Format.Records)
		d.MaybeScanArgs(t, "quote", (*string)(&o.Format.Quoting))
		o.Partial = d.HasArg("partial")
		commands, report, err := mapFile(o, content)
		var lines []string
		for _, args := range commands {
			for i, arg := range args {
				if !strings.Contains(arg, `"`) {
					args[i] = human.Word(arg)
				}
			}
			lines = append(lines, strings.Join(args, " "))
		}
		if err != nil {
			report = append(report, "error: "+err.Error())
		}
		return strings.Join(append(lines, report...), "\n")
	})
}

func compress(format, text string) string {
	var b strings.Builder
	w := io.WriteCloser(gzip.NewWriter(&b))
	if format == "zstd" {
		w, _ = zstd.NewWriter(&b)
	}
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return b.String()
}

func TestTableAsPeopleSaveIt(t *testing.T) {
	const clean = "id,name,price\n1,Café table,19.5\n2,Chair,45\n"
	must := func(text string, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	replace := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(clean) }
	variants := []string{
		replace(",", ";"), replace(",", "\t"), replace(",", "|"), replace(",", ", "), "sep=:\n" + replace(",", ":"),
		replace("\n", "\r\n"), replace("\n", "\r"), replace("\n", ",,\n"), replace("\n", "\n,,\n \n"), strings.TrimSpace(clean),
		"Prices\n" + clean, "Prices, spring\n\n" + clean, "Prices,,\n,,\n" + clean, "Prices, spring\n" + replace(",", ";"),
		"Exported,2030-01-31,\nBy,Ada,\n,,\n" + clean, "Item,,\n" + clean, "# a comment, with a comma\n" + clean,
		"Exported,2030-01-31,\n" + clean, "Report,Sales,\n" + clean, strings.Repeat("# c\n", 40) + clean,
		"\uFEFF" + replace("\n2", "\n\uFEFFid,name,price\n2"),
		must(utf16.UTF16(utf16.LittleEndian, utf16.UseBOM).NewEncoder().String(clean)),
		must(utf32.UTF32(utf32.BigEndian, utf32.UseBOM).NewEncoder().String(clean)),
		compress("gzip", clean[:20]) + compress("gzip", clean[20:]), compress("zstd", clean),
	}
	const want = "[[HSET 1 id 1 name Café table price 19.5] [HSET 2 id 2 name Chair price 45]]"
	for _, key := range []string{"#{id}", "#{#}"} { // only the first helps to find the header
		for _, content := range variants {
			if got, _, err := mapFile(withKey(key, ""), content); err != nil || fmt.Sprint(got) != want {
				t.Errorf("%s, %q: got %q, %v", key, content, got, err)
			}
		}
	}
}

func TestEncodingIsNeverGuessed(t *testing.T) {
	for name, e := range map[textfile.Encoding]encoding.Encoding{
		"windows-1250": charmap.Windows1250,
		"utf-16le":     utf16.UTF16(utf16.LittleEndian, utf16.IgnoreBOM),
		"utf-16be":     utf16.UTF16(utf16.BigEndian, utf16.IgnoreBOM),
	} {
		for _, text := range []string{"key,value\na,1\nb,Wrocław\n", `{"key":"a","value":"1"}` + "\n" + `{"key":"b","value":"Wrocław"}`} {
			content, _ := e.NewEncoder().String(text)
			o := withKey("#{key}", "")
			got, _, err := mapFile(o, content)
			if wantError(t, err, "--encoding"); len(got) > 0 || !strings.HasPrefix(err.Error(), "f, line ") {
				t.Errorf("%s: got %q, %v", name, got, err)
			}
			o.Format.Encoding = name
			if got, _, err = mapFile(o, content); err != nil || !strings.Contains(fmt.Sprint(got), "Wrocław") {
				t.Errorf("%s: got %q, %v", name, got, err)
			}
		}
	}
	o := withKey("#{id}", "")
	o.Format.Encoding = "shift_jis"
	_, _, err := mapFile(o, "id\na\x81\n")
	wantError(t, err, "could not be decoded")
}

// The loss follows the records from which the types are derived, and the input is a pipe.
func TestLossIsRefusedBeforeTheFirstWrite(t *testing.T) {
	table, documents := "id,a,b\n", ""
	for i := range 2 * mapping.SampleRecords {
		table, documents = table+fmt.Sprintf("%d,x,y\n", i), documents+fmt.Sprintf(`{"id":%d}`+"\n", i)
	}
	for content, want := range map[string]string{
		table + ",x,y\n":    "empty key: 1, starting with line 2002",
		table + "0,x,z\n":   `"0" in line 2 and line 2002`,
		table + "-1,x\n":    "line 2002: a row has only 2 of 3 cells",
		table + "The end\n": "lines without a separator",
		documents + `{"id":-1,"a":[0.1234567890123456789012]}`: "--type a=text",
	} {
		o := withKey("#{id}", "")
		got, _, err := mapFile(o, content)
		if wantError(t, err, want); len(got) > 0 || !errors.As(err, new(*loss.Error)) {
			t.Errorf("%s: got %d writes, %v", want, len(got), err)
		}
		o.Partial = true
		if got, _, err = mapFile(o, content); err != nil || len(got) < 2*mapping.SampleRecords {
			t.Errorf("%s, accepted: got %d writes, %v", want, len(got), err)
		}
	}
}

func TestDerivedIndexChangesNoValueUnasked(t *testing.T) {
	for content, want := range map[string]string{
		"id,n\n1,2.5\n2,NaN\n":                          "--type n=number",
		"id,embedding\n1,\"[0.123456789012,1]\"\n":      "--type embedding=vector",
		"id,embedding\n1,\"[0.1,-0.100000001,3e-7]\"\n": "",
		"id,embedding\n1,\"[0.10000000149011612,1]\"\n": "",
		"id,n\n1,2.5\n2,\n":                             "",
	} {
		o := withKey("k:#{id}", "")
		o.Mapping.Index = "i"
		if want != "" {
			got, _, err := mapFile(o, content)
			if wantError(t, err, want); len(got) > 0 || !errors.As(err, new(*loss.Error)) {
				t.Errorf("%s: got %d writes, %v", want, len(got), err)
			}
			o.Partial = true
		}
		if got, _, err := mapFile(o, content); err != nil || len(got) == 0 {
			t.Errorf("%q: got %d writes, %v", content, len(got), err)
		}
	}
}

func TestInterruptIdlePipe(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	ctx, cancel := context.WithCancel(t.Context())
	in := Interruptible(ctx, r)
	cancel()
	wantError(t, Advise("f", in, dataset.Options{}), "canceled")
}

func TestTruncatedCompression(t *testing.T) {
	for _, format := range []string{"gzip", "zstd"} {
		table, commands := compress(format, "id\n1\n2\n"), compress(format, "SET a 1\nSET b 2\n")
		for n := 4; n < len(table); n++ {
			_, _, err := mapFile(withKey("#{id}", ""), table[:n])
			wantError(t, err, format+" data is truncated")
		}
		for n := 4; n <= len(commands); n++ {
			each, err := openRecords("", strings.NewReader(commands[:n]), new(LeftOut))
			if err == nil {
				err = each(func([]string) error { return nil })
			}
			if (err == nil) != (n == len(commands)) {
				t.Errorf("%s, %d of %d bytes: %v", format, n, len(commands), err)
			}
		}
	}
}

func TestRecordLimits(t *testing.T) {
	long := strings.Repeat("x", dataset.MaxRecord)
	for content, want := range map[string]string{
		"id,a\n1,a\n2," + long:                   "line 3: the record is longer than 16 MiB",
		"id,a\n1,a\n2,\"\n" + long[2:] + "\n":    "is never closed",
		"{\"id\":1}\n{\"id\":\"" + long + "\"}":  "line 2: the record is longer than 16 MiB",
		`{"id":` + strings.Repeat("[", 1000):     "line 1: the record is nested deeper than 128 levels",
		"id,a\n1" + strings.Repeat(",", 100_000): "line 2: the row has more than",
		"id,a,b\n1,a,b\n2,a":                     "line 3: the file is truncated",
	} {
		_, _, err := mapFile(withKey("#{id}", ""), content)
		wantError(t, err, want)
	}
}

// With Partial, a pipe is examined in part for hashes, and completely if a late value can change
// a column's type.
func TestLateValueInPipe(t *testing.T) {
	const rows = 3 * mapping.SampleRecords
	content := "n,pad\n" + strings.Repeat("1,"+strings.Repeat("x", 500)+"\n", rows) + "007,x\n"
	for as, want := range map[string]string{"hash": "1", "json": `{"n":"1",`} {
		o := withKey("#{#}", as)
		o.Partial = true
		got, _, err := mapFile(o, content)
		if err != nil || len(got) != rows+1 || !strings.HasPrefix(got[0][3], want) {
			t.Errorf("%s: %d keys, %v", as, len(got), err)
		}
	}
}

func TestCellsAreStoredAsWritten(t *testing.T) {
	cell := rapid.StringOfN(rapid.RuneFrom([]rune("a0é ,;|\t\"'=\n\\")), 0, 6, -1)
	rapid.Check(t, func(t *rapid.T) {
		var b strings.Builder
		w := csv.NewWriter(&b)
		w.Comma = rapid.SampledFrom([]rune(textfile.Separators)).Draw(t, "separator")
		rows, want := [][]string{{"id", "a", "b"}}, [][]string{}
		for i, cells := range rapid.SliceOfN(rapid.SliceOfN(cell, 2, 2), 1, 5).Draw(t, "rows") {
			id := strconv.Itoa(i)
			rows, want = append(rows, []string{id, cells[0], cells[1]}), append(want, []string{"HSET", id, "id", id, "a", cells[0], "b", cells[1]})
		}
		_ = w.WriteAll(rows)
		o := withKey("#{id}", "")
		got, _, err := mapFile(o, b.String())
		if err != nil && strings.Contains(err.Error(), "--quote double") { // the lines of a cell resemble rows
			o.Format.Quoting = textfile.DoubledQuotes
			got, _, err = mapFile(o, b.String())
		}
		if err != nil || !slices.EqualFunc(got, want, slices.Equal) {
			t.Fatalf("%q: got %q, %v", b.String(), got, err)
		}
	})
}

// FuzzDataset checks that any input gives valid documents, or an error before the first write.
func FuzzDataset(f *testing.F) {
	f.Add("Title\n\nid;a;vec\n1;\"x\"\"\";[1,2]\n2;1.5e3;\nTotal;;\n")
	f.Add("// c\n[{\"id\":1,\"a\":{\"b\":[{\"c\":\"\\u00e9\"}]},\"vec\":[1,2]},\n{\"id\":null},]")
	f.Fuzz(func(t *testing.T, content string) {
		_ = Advise("f", strings.NewReader(content), dataset.Options{})
		o := withKey("k:#{#}", "json")
		o.Mapping.Index = "i"
		commands, _, err := mapFile(o, content)
		for _, args := range commands {
			if err != nil || args[0] == "JSON.SET" && !json.Valid([]byte(args[3])) {
				t.Fatalf("%q, %v", args, err)
			}
		}
	})
}

func BenchmarkDataset(b *testing.B) {
	for _, as := range []string{"hash", "json"} {
		b.Run(as, func(b *testing.B) {
			content := []byte("id,name,category,price,stock,zip\n")
			for i := range b.N {
				content = fmt.Appendf(content, "%d,\"Table, model %x\",group-%d,%d.95,%d,%05d\n", i, i*7919, i%40, i%500, i%1000, i%99999)
			}
			b.ReportAllocs()
			b.ResetTimer()
			d, _ := NewDataset(b.Context(), withKey("product:#{id}", as), &LeftOut{Chunks: true})
			defer d.Close()
			d.Add("f", bytes.NewReader(content))
			if err := cmp.Or(d.Examine(func(int64) {}), d.Records(func([]string) error { return nil })); err != nil {
				b.Fatal(err)
			}
		})
	}
}
