package dataset

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// mutationsOf returns a text and some variants, which are the same in each run.
func mutationsOf(text string) []string {
	const count = 100
	random, all := rand.New(rand.NewPCG(1, 2)), []string{text}
	for range min(count, len(text)) {
		at, from := random.IntN(len(text)), random.IntN(len(text))
		all = append(all, text[:at]+text[from:min(from+random.IntN(4), len(text))]+text[min(at+random.IntN(4), len(text)):])
	}
	return all
}

// checkRecords reads a file that may be invalid, and checks the guarantees of Record and Field.
func checkRecords(t *testing.T, content string, o Options) {
	last := 1
	o.Reject = func(r *Record, _ error) error {
		if _, text := r.Original(); text == "" || r.Number < last {
			t.Fatalf("%s follows %d, and has the text %q", r.Position, last, text)
		}
		last = r.Number
		return nil
	}
	_ = Read("p=1/f", sectionOf([]byte(content)), o, func(r *Record) error {
		if object := appendObject(nil, r.Fields); !json.Valid(object) || !utf8.Valid(object) {
			t.Fatalf("%s is invalid: %q", r.Position, object)
		}
		return o.Reject(r, nil)
	})
}

func FuzzRead(f *testing.F) {
	options := []Options{{}, {Quoting: textfile.PostgresText, Header: NoHeader}, {Quoting: textfile.BackslashQuotes, Null: "x"}}
	for _, seed := range []string{
		"Title\n\n,a,a\r\n1,\"x\n\"\"y\",é\n2,x\nTotal,,3\n",
		"1\t\\N\t\\303\\xa9\n2\ta\\\nb\t\\\\\n\\.\n",
		"{\"a\":NaN}\n{\"b\":[-Infinity,\"\\\"\"]} {}\n",
		`[{"a":1},2,{"b":{"c":NaN}}]`,
		zipOf(f, map[string]string{"q=2/a.csv": "id,a\n1,x\n2,y,z\n"}),
	} {
		for i, content := range mutationsOf(seed) {
			f.Add(content, uint(i))
		}
	}
	f.Fuzz(func(t *testing.T, content string, option uint) {
		checkRecords(t, content, options[option%uint(len(options))])
	})
}

// FuzzWorkbook replaces one part, because a change to the archive would only fail its checksum.
func FuzzWorkbook(f *testing.F) {
	valid := workbookParts(false, "|a|a\n-1.5e3|45351.5@2|1.5@4\n"+`<c r="B3" t="s"><v>1</v></c>|<c t="b"><f/><v>1</v></c>`+"\n"+`<mergeCell ref="A2:A3"/>`)
	names := slices.Sorted(maps.Keys(valid))
	for i, name := range names {
		for _, content := range mutationsOf(valid[name]) {
			f.Add(content, uint(i))
		}
	}
	f.Fuzz(func(t *testing.T, content string, part uint) {
		parts := maps.Clone(valid)
		parts[names[part%uint(len(names))]] = content
		checkRecords(t, zipOf(t, parts), Options{})
	})
}
