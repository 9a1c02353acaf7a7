package schema

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/json/jsonpath"
)

// TestDataDriven runs the files in testdata. Each line of input is one case:
//
//	create   the arguments of FT.CREATE; the last valid definition is used from then on
//	add      the arguments of FT.ALTER SCHEMA ADD
//	analyze  a JSON object; for an index of hashes its members are the fields
func TestDataDriven(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var s *Schema
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var out strings.Builder
			for line := range strings.SplitSeq(d.Input, "\n") {
				if d.Cmd == "analyze" {
					out.WriteString(describe(s, rawValues(t, s, line)))
					continue
				}
				parse := Parse
				if d.Cmd == "add" {
					parse = s.Add
				}
				next, err := parse(strings.Fields(line))
				if err != nil {
					fmt.Fprintln(&out, "error:", err)
					continue
				}
				s = next
				checkRoundTrip(t, s)
				fmt.Fprintln(&out, strings.ReplaceAll(strings.Join(s.Args(), " "), "\x00", "none"))
			}
			return out.String()
		})
	})
}

func checkRoundTrip(t *testing.T, s *Schema) {
	t.Helper()
	again, err := Parse(s.Args())
	if err != nil || !slices.Equal(again.Args(), s.Args()) || !reflect.DeepEqual(again.Inputs(), s.Inputs()) {
		t.Fatalf("%q does not parse to the same schema: %v", s.Args(), err)
	}
}

func rawValues(t *testing.T, s *Schema, object string) Raw {
	root, err := json.Parse([]byte(object))
	if err != nil {
		t.Fatal(err)
	}
	r := make(Raw, len(s.Inputs()))
	for i, in := range s.Inputs() {
		if s.On == OnJSON {
			e := jsonpath.Evaluator{Budget: 1 << 20}
			if err := e.Each(in.Path, root, func(_ json.Location, v json.Value) bool {
				r[i] = append(r[i], v.Encode(nil))
				return true
			}); err != nil {
				t.Fatal(err)
			}
		} else if v := root.Member([]byte(in.Identifier)); v.Exists() {
			r[i] = [][]byte{v.Bytes()}
		}
	}
	return r
}

func describe(s *Schema, r Raw) string {
	d, err := s.Analyze([]byte("key"), r)
	if err != nil {
		return fmt.Sprintln("error:", err)
	}
	out := fmt.Sprintf("score=%g length=%d maxfreq=%d\n", d.Score, d.Length, d.MaxFreq)
	for i, v := range d.Fields {
		if !v.Present {
			continue
		}
		out += fmt.Sprintf("  %s: sort=%q", s.Fields[i].Name, v.Sort.String())
		for _, term := range v.Terms {
			out += fmt.Sprintf(" %q", strings.NewReplacer(PhoneticPrefix, "<", StemPrefix, "+").Replace(term.Text))
			if term.Positions != nil {
				out += fmt.Sprint(term.Positions)
			}
		}
		for _, list := range []string{fmt.Sprint(v.Numbers), fmt.Sprint(v.Points), fmt.Sprint(v.Vectors)} {
			if list != "[]" {
				out += " " + list
			}
		}
		out += "\n"
	}
	return out
}

func mustParse(t testing.TB, definition string) *Schema {
	t.Helper()
	s, err := Parse(strings.Fields(definition))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestLimits(t *testing.T) {
	t.Parallel()
	args := []string{"SCHEMA"}
	for i := range MaxFields {
		args = append(args, strconv.Itoa(i), "TAG")
	}
	s, err := Parse(args)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Add([]string{"more", "TAG"}); err == nil || !strings.Contains(err.Error(), "limited to 1024") {
		t.Errorf("too many fields: %v", err)
	}
	// The canonical form contains the name twice, and must remain parseable.
	if _, err := Parse([]string{"SCHEMA", strings.Repeat("n", MaxBytes/2), "TAG"}); err == nil {
		t.Error("an oversized definition was accepted")
	}
}

func TestFingerprintSeparatesValues(t *testing.T) {
	t.Parallel()
	a, b := []byte("a"), []byte("b")
	seen := make(map[uint64]Raw)
	for _, r := range []Raw{
		{nil, nil}, {{{}}, nil}, {nil, {{}}}, {{a}, {b}}, {{b}, {a}}, {{a, b}, nil}, {{b, a}, nil}, {{[]byte("ab")}, nil},
	} {
		if other, ok := seen[r.Fingerprint()]; ok {
			t.Errorf("%q and %q have the same fingerprint", r, other)
		}
		seen[r.Fingerprint()] = r
	}
}

// TestManyTerms makes the table of terms grow, with terms whose first eight bytes are equal.
func TestManyTerms(t *testing.T) {
	t.Parallel()
	const distinct = 3000
	var body []byte
	for i := range 2 * distinct {
		body = fmt.Appendf(body, "identifier%d ", i%distinct)
	}
	d, err := mustParse(t, "SCHEMA body TEXT NOSTEM").Analyze(nil, Raw{{body}})
	if err != nil || len(d.Fields[0].Terms) != distinct {
		t.Fatalf("got an error or a wrong number of terms: %v", err)
	}
	for i := range uint32(distinct) {
		term := d.Fields[0].Find(fmt.Sprint("identifier", i))
		if term == nil || !slices.Equal(term.Positions, []uint32{i + 1, i + 1 + distinct}) {
			t.Fatalf("term %d is %v", i, term)
		}
	}
}

func TestTruncatedSortValuesAreRecognized(t *testing.T) {
	t.Parallel()
	s := mustParse(t, "SCHEMA a TEXT b TAG c TEXT SORTABLE")
	for length, want := range map[int][3]int{100: {100, 100, 100}, 1000: {32, 256, 1000}} {
		d, err := s.Analyze(nil, slices.Repeat(Raw{{[]byte(strings.Repeat("x", length))}}, 3))
		if err != nil {
			t.Fatal(err)
		}
		for i, v := range d.Fields {
			if got := len(v.Sort.Str); got != want[i] || s.Fields[i].MaybeTruncated(v.Sort) != (got < length) {
				t.Errorf("field %d: kept %d of %d bytes, or wrong truncation flag", i, got, length)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("PREFIX 1 a STOPWORDS 1 x FILTER @n>1 SCHEMA t TEXT WEIGHT 2 g TAG SORTABLE n NUMERIC p GEO", []byte("1"))
	f.Add("ON JSON SCHEMA $.v AS v VECTOR HNSW 6 TYPE INT8 DIM 2 DISTANCE_METRIC IP", []byte("[1,2]"))
	f.Add("ON JSON SCHEMA $.t TEXT $.g TAG SEPARATOR , INDEXEMPTY", []byte(`["Dogs, cats",null,""]`))
	f.Fuzz(func(t *testing.T, definition string, value []byte) {
		s, err := Parse(strings.Split(definition, " "))
		if err != nil {
			return
		}
		checkRoundTrip(t, s)
		if v, err := json.Parse(value); err == nil && s.On == OnJSON {
			value = v.Encode(nil)
		}
		d, err := s.Analyze(nil, slices.Repeat(Raw{{value}}, len(s.Inputs())))
		if err != nil {
			return
		}
		for _, v := range d.Fields {
			for i, term := range v.Terms {
				if i > 0 && v.Terms[i-1].Text >= term.Text || !slices.IsSorted(term.Positions) {
					t.Fatalf("terms are out of order: %v", v.Terms)
				}
			}
		}
	})
}

// BenchmarkAnalyze analyzes documents of 100 words from a Zipf distribution over 100,000 words.
func BenchmarkAnalyze(b *testing.B) {
	s := mustParse(b, "SCHEMA body TEXT")
	zipf := rand.NewZipf(rand.New(rand.NewPCG(1, 2)), 1.05, 2, 100_000)
	documents := make([]Raw, 5000)
	for i := range documents {
		var body []byte
		for range 100 {
			n := zipf.Uint64()
			body = strconv.AppendUint(body, n*7919+100_000, 36)
			body = append(body, [...]string{" ", "ing ", "es, ", "or "}[n%4]...)
		}
		documents[i] = Raw{{body}}
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if _, err := s.Analyze(nil, documents[i%len(documents)]); err != nil {
			b.Fatal(err)
		}
	}
}

func TestRevisions(t *testing.T) {
	t.Parallel()
	for definition, want := range map[string]int{
		"SCHEMA t TEXT SORTABLE":                                    0,
		"ON JSON SCHEMA $.t TEXT SORTABLE UNF $.n NUMERIC SORTABLE": 0,
		"ON JSON SCHEMA $.t TAG SORTABLE":                           1,
		"ON JSON SCHEMA $t TAG":                                     1,
		"LANGUAGE_FIELD l SCHEMA t TEXT":                            1,
		"SCHEMA $t TAG":                                             0,
		"FILTER @a>1&&strlen(@b)!=2&&exists(@c) SCHEMA t TEXT":      0,
		"FILTER @__key=='a'||@__key=='b' SCHEMA t TEXT":             0,
		"FILTER @a||@b SCHEMA t TEXT":                               1,
		"FILTER @a&&!@b SCHEMA t TEXT":                              1,
		"FILTER (@a>1)+(@b>1)>0 SCHEMA t TEXT":                      1,
	} {
		if got := mustParse(t, definition).Revisions(); len(got) != want {
			t.Errorf("%s: got %q, want %d revisions", definition, got, want)
		}
	}
}
