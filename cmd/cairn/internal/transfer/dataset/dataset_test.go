package dataset

import (
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

func partial(report func(string)) *loss.Policy {
	return loss.NewPolicy(report, map[loss.Option]bool{loss.Partial: true})
}

// describe returns a line for each note, record, rejected record and error. If o has a policy, it
// accepts losses and includes them.
func describe(name string, in io.Reader, o Options, rejects bool) string {
	var b strings.Builder
	o.Note = func(text string) { fmt.Fprintln(&b, text) }
	if o.Loss != nil {
		o.Loss = partial(o.Note)
	}
	if rejects {
		o.Reject = func(r *Record, cause error) error {
			header, text := r.Original()
			fmt.Fprintf(&b, "rejected %s: %q: %v\n", r.Position, header+text, cause)
			return nil
		}
	}
	err := Read(name, in, o, func(r *Record) error {
		fmt.Fprintln(&b, strings.TrimSpace(fmt.Sprintf("%s: %s %s", r.Position, appendObject(nil, r.Fields), r.NotData)))
		return nil
	})
	if err != nil {
		fmt.Fprintln(&b, "error:", err)
	}
	return b.String()
}

func wantText(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("got %.500s, want %s", got, want)
	}
}

// TestRead runs the cases in testdata/read. In the input, → is a tab, and ¶ an empty line.
//
//	text [OPTION=VALUE …]   reads the input as a file
//	sheet [OPTION=VALUE …]  reads a workbook; see sheetXML
func TestRead(t *testing.T) {
	datadriven.RunTest(t, "testdata/read", func(t *testing.T, d *datadriven.TestData) string {
		var o Options
		var name string
		d.MaybeScanArgs(t, "name", &name)
		d.MaybeScanArgs(t, "header", &o.Header)
		d.MaybeScanArgs(t, "null", &o.Null)
		d.MaybeScanArgs(t, "sheet", &o.Sheet)
		d.MaybeScanArgs(t, "quote", (*string)(&o.Quoting))
		if d.HasArg("partial") {
			o = o.ForSurvey()
		}
		content := strings.NewReplacer("→", "\t", "¶", "").Replace(d.Input) + "\n"
		if d.Cmd == "sheet" {
			content = zipOf(t, workbookParts(d.HasArg("1904"), strings.Split(content, "==\n")...))
		}
		return describe(name, strings.NewReader(content), o, d.HasArg("rejects"))
	})
}

// Each line belongs to exactly one record, whether it is accepted or rejected.
func TestRejectsLoseNothing(t *testing.T) {
	formats := []struct {
		head   string
		o      Options
		pieces []string
	}{
		{"a,b\r\n", Options{Header: 1, Separator: ',', Quoting: textfile.DoubledQuotes}, []string{"1", ",2", `,"x`, `"y`, `z"`, "\xff", "é"}},
		{strings.Repeat("{}\r\n", 10), Options{}, []string{`{"a":1}x`, `{"a":`, `NaN}x`, `"`, "[", "\xff"}},
	}
	rapid.Check(t, func(t *rapid.T) {
		f := rapid.SampledFrom(formats).Draw(t, "format")
		content := f.head
		for _, pieces := range rapid.SliceOfN(rapid.SliceOfN(rapid.SampledFrom(f.pieces), 1, 4), 1, 8).Draw(t, "lines") {
			content += strings.Join(pieces, "") + "\r\n"
		}
		got := ""
		add := func(r *Record) error {
			header, text := r.Original()
			if got == "" {
				got = header
			}
			if line := strings.Count(got, "\n") + 1; r.Number != line {
				t.Fatalf("got %s, want %d", r.Position, line)
			}
			got += text
			return nil
		}
		f.o.Reject = func(r *Record, _ error) error { return add(r) }
		if err := Read("", strings.NewReader(content), f.o, add); err != nil || got != content {
			t.Fatalf("%q: got %q, %v", content, got, err)
		}
	})
}

func TestPostgresRoundTrip(t *testing.T) {
	escape := strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`, "\t", `\t`).Replace
	rapid.Check(t, func(t *rapid.T) {
		cells := rapid.SliceOfN(rapid.StringOfN(rapid.RuneFrom([]rune("\\Nn.\"\t\r\n é,{")), 0, 5, -1), 1, 5).Draw(t, "cells")
		content, n := "", 0
		for i, cell := range cells {
			content += escape(cell) + "\t" + strconv.Itoa(i) + "\n"
		}
		err := Read("", strings.NewReader(content), Options{Quoting: textfile.PostgresText, Header: NoHeader}, func(r *Record) error {
			if f := r.Fields[0]; f.Kind != Cell || f.Text != cells[n] {
				t.Fatalf("got %+v, want %q", f, cells[n])
			}
			n++
			return nil
		})
		if err != nil || n != len(cells) {
			t.Fatalf("%q: %d rows, %v", content, n, err)
		}
	})
}

func TestPostgresFiles(t *testing.T) {
	for content, want := range map[string]string{
		"\n \na\n":             `line 1: {"column1":""}` + "\n" + `line 2: {"column1":" "}`,
		"a\tb\n\n\t\n":         `"b"}` + "\n" + `line 3: {"column1":"","column2":""}`,
		"<p><b>\x01\n":         `{"column1":"<p><b>\u0001"}`,
		"sep=;\n":              `{"column1":"sep=;"}`,
		"1\t100\n2\t1":         "line 2: the last row may be truncated",
		"abc\x00\n":            "the file is binary, corrupt",
		"PGCOPY\n\xff\r\n\x00": "binary format of PostgreSQL",
	} {
		wantText(t, describe("", strings.NewReader(content), Options{Quoting: textfile.PostgresText, Header: NoHeader}, false), want)
	}
}

func TestOriginalKeepsPartitions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		value := rapid.StringOfN(rapid.RuneFrom([]rune("\\n\"\r\n é,")), 0, 5, -1).Draw(t, "value")
		o := Options{Header: 1, Separator: ',', Reject: func(_ *Record, cause error) error { return cause }}
		o.Quoting = rapid.SampledFrom([]textfile.Quoting{"", textfile.BackslashQuotes, textfile.PostgresText}).Draw(t, "quoting")
		got, want := "", `{"p":`+strconv.Quote(value)+`,"column1":"0","a":"1"}`
		err := Read("p="+url.PathEscape(value)+"/f", strings.NewReader(",a\n0,1\n"), o, func(r *Record) error {
			header, text := r.Original()
			got = describe("", strings.NewReader(header+text), o, false)
			return nil
		})
		if err != nil || !strings.Contains(got, want) {
			t.Fatalf("got %s, %v, want %s", got, err, want)
		}
	})
}
