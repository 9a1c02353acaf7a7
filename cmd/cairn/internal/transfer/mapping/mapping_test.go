package mapping

import (
	"cmp"
	"encoding/csv"
	stdjson "encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/json/jsonpath"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/text"
)

// mapAll runs both passes. A record with a ValueError yields its message instead of a write.
func mapAll(o Options, format dataset.Options, content string, existing ...[]string) (m *Mapper, writes [][]string, err error) {
	if m, err = New(o); err != nil {
		return nil, nil, err
	}
	for _, create := range existing {
		s, err := schema.Parse(create[2:])
		if err != nil {
			return nil, nil, err
		}
		m.Conform(create[1], s)
	}
	var rejected [2][]int
	pass := func(i int, fn func(*dataset.Record) error) error {
		return dataset.Read("f", strings.NewReader(content), format, func(r *dataset.Record) error {
			err := fn(r)
			if _, ok := errors.AsType[ValueError](err); ok {
				rejected[i], err = append(rejected[i], r.Number), nil
			}
			return err
		})
	}
	if err = cmp.Or(pass(0, m.Examine), m.Prepare()); err != nil {
		return nil, nil, err
	}
	err = pass(1, func(r *dataset.Record) error {
		write, _, err := m.Map(r)
		if err != nil {
			write = []string{"rejected:", err.Error()}
		}
		writes = append(writes, write)
		return err
	})
	if !slices.Equal(rejected[0], rejected[1]) {
		err = fmt.Errorf("the passes reject different lines: %v", rejected)
	}
	return m, writes, err
}

// analyze indexes a write as a node does.
func analyze(s *schema.Schema, write []string) (*schema.Document, error) {
	raw := make(schema.Raw, len(s.Inputs()))
	root, _ := json.Parse([]byte(write[3]))
	for i, input := range s.Inputs() {
		if s.On == schema.OnJSON {
			e := jsonpath.Evaluator{Budget: 1 << 20}
			_ = e.Each(input.Path, root, func(_ json.Location, v json.Value) bool {
				raw[i] = append(raw[i], v.Encode(nil))
				return true
			})
		}
		for pair := range slices.Chunk(write[2:], 2) {
			if pair[0] == input.Identifier {
				raw[i] = [][]byte{[]byte(pair[1])}
			}
		}
	}
	return s.Analyze([]byte(write[1]), raw)
}

// TestTypes runs the cases in testdata/types. Leading FT.CREATE lines declare existing indexes.
func TestTypes(t *testing.T) {
	datadriven.RunTest(t, "testdata/types", func(t *testing.T, d *datadriven.TestData) string {
		o, content := Options{Key: "k:#{#}"}, d.Input+"\n"
		for name, target := range map[string]any{"key": &o.Key, "as": &o.As, "type": &o.Types, "index": &o.Index, "language": &o.Language} {
			d.MaybeScanArgs(t, name, target)
		}
		var existing [][]string
		for strings.HasPrefix(content, "FT.CREATE") {
			line, rest, _ := strings.Cut(content, "\n")
			existing, content = append(existing, strings.Fields(line)), rest
		}
		format := dataset.Options{}
		if content[0] != '{' {
			format.Header = 1
		}
		m, writes, err := mapAll(o, format, content, existing...)
		if err != nil {
			return "error: " + err.Error()
		}
		var lines []string
		if m.Index() != nil {
			lines = append(lines, strings.Join(m.Index(), " "))
			if _, again, err := mapAll(o, format, content, append(existing, m.Index())...); !reflect.DeepEqual(writes, again) {
				t.Errorf("%s: a repeated load gives %q, %v", d.Pos, again, err)
			}
		}
		for _, write := range writes {
			line := write[0]
			for _, arg := range write[1:] {
				if !strings.Contains(arg, `"`) {
					arg = human.Word(arg)
				}
				line += " " + arg
			}
			for _, x := range m.indexes {
				if len(write) > 2 && x.Covers([]byte(write[1])) {
					if _, err := analyze(x.Schema, write); err != nil {
						line += " (not in " + x.name + ")"
					}
				}
			}
			lines = append(lines, line)
		}
		return strings.Join(append(lines, m.Notes()...), "\n")
	})
}

// finds reports whether a query for a value in one of its column's fields matches a document.
func finds(c *column, value string, d *schema.Document) bool {
	return slices.ContainsFunc(c.bindings, func(b *binding) bool {
		condition := map[schema.FieldType]string{
			schema.Text: `"` + value + `"`, schema.Tag: "{" + text.Escape(value) + "}", schema.Numeric: "[" + value + " " + value + "]",
		}[b.Type]
		q, err := query.Parse(b.index.Schema, "@"+b.Name+":"+condition, query.Options{Dialect: 2, Slop: -1})
		return err == nil && q.Matches(d)
	})
}

func TestEveryValueIsFound(t *testing.T) {
	name := rapid.SampledFrom([]string{
		"id", "name", "Name", "status", "status_text", "a b", "a_b", "a.b", "2023", "%", "$x", `q"'\`, "名称", "weight", "AS", "text", "__key", "*",
	})
	value := rapid.SampledFrom([]any{
		"OR", "The Who", "to be", "A+", "-", "?", "a,b", "a|b;c", "实木椅子", "東京タワー3階", "007", "NaN", "x@y.org", "2030-01-31 09:30", "Ünï", "",
		true, 0, -3, 4.5, 9007199254740993, -9007199254740993,
	})
	rapid.Check(t, func(t *rapid.T) {
		names := rapid.SliceOfNDistinct(name, 1, 4, rapid.ID).Draw(t, "names")
		rows := rapid.SliceOfN(rapid.SliceOfN(value, len(names), len(names)), 1, 5).Draw(t, "rows")
		var table, documents strings.Builder
		w := csv.NewWriter(&table)
		_ = w.Write(append([]string{"row"}, names...))
		for i, row := range rows {
			cells, members := []string{strconv.Itoa(i)}, map[string]any{"row": i}
			for j, v := range row {
				cells, members[names[j]] = append(cells, fmt.Sprint(v)), v
			}
			_, _ = w.Write(cells), stdjson.NewEncoder(&documents).Encode(members)
		}
		w.Flush()
		o := Options{Key: "k:#{row}", Index: "i", As: rapid.SampledFrom([]string{AsHash, AsJSON}).Draw(t, "as")}
		for content, format := range map[string]dataset.Options{table.String(): {Header: 1, Separator: ','}, documents.String(): {}} {
			m, writes, err := mapAll(o, format, content)
			if err != nil {
				t.Fatal(err)
			}
			if _, again, err := mapAll(o, format, content, m.Index()); !reflect.DeepEqual(writes, again) {
				t.Fatalf("a repeated load gives %q instead of %q: %v", again, writes, err)
			}
			for i, row := range rows {
				d, err := analyze(m.indexes[0].Schema, writes[i])
				for j, v := range row {
					c := m.profile.root.members[names[j]]
					if missing := v == "" || v == "NaN" && c.typ == typeNumber; err != nil || !missing && !finds(c, fmt.Sprint(v), d) {
						t.Fatalf("%q does not find %v in %q: %v", m.Index(), v, writes[i], err)
					}
				}
			}
		}
	})
}

// drawValue draws a JSON value whose paths have different types from one call to the next.
func drawValue(t *rapid.T, depth int, scalars []any, drawn *[]any) any {
	switch rapid.IntRange(0, min(3, 3*depth)).Draw(t, "kind") {
	case 2:
		return []any{drawValue(t, depth-1, scalars, drawn), drawValue(t, depth-1, scalars, drawn)}
	case 3:
		return map[string]any{rapid.SampledFrom([]string{"a", "@b"}).Draw(t, "name"): drawValue(t, depth-1, scalars, drawn)}
	}
	*drawn = append(*drawn, rapid.SampledFrom(scalars).Draw(t, "scalar"))
	return (*drawn)[len(*drawn)-1]
}

// drawDocuments returns JSON Lines, and the scalars in each line.
func drawDocuments(t *rapid.T, scalars ...any) (content string, drawn [][]any) {
	drawn = make([][]any, rapid.IntRange(1, 4).Draw(t, "records"))
	for i := range drawn {
		line, _ := stdjson.Marshal(map[string]any{"v": drawValue(t, 3, scalars, &drawn[i])})
		content += string(line) + "\n"
	}
	return content, drawn
}

func TestEveryNestedValueIsFound(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		content, scalars := drawDocuments(t, "OR", "red oak", "-", true, false, 7, -2.5)
		o := Options{Key: "k:#{#}", Index: "i"}
		m, writes, err := mapAll(o, dataset.Options{}, content)
		if err != nil {
			t.Fatal(err)
		}
		x, all := m.indexes[0], new(column)
		for i := range x.Fields {
			all.bindings = append(all.bindings, &binding{Field: &x.Fields[i], index: x})
		}
		for i, write := range writes {
			d, err := analyze(x.Schema, write)
			for _, v := range scalars[i] {
				if err != nil || !finds(all, fmt.Sprint(v), d) {
					t.Fatalf("%q does not find %v in %q: %v", m.Index(), v, write, err)
				}
			}
		}
		later, again, err := mapAll(o, dataset.Options{}, content, m.Index())
		if !reflect.DeepEqual(writes, again) || strings.Contains(fmt.Sprint(later.Notes()), "FT.ALTER") {
			t.Fatalf("a repeated load gives %q instead of %q, or lacks columns: %v", again, writes, err)
		}
	})
}

func TestAcceptedFieldsRejectNothing(t *testing.T) {
	path := rapid.SampledFrom([]string{"$.v", "$.v[*]", "$.v.a", "$.v[*].a"})
	typ := rapid.SampledFrom([]string{"TEXT", "TAG", "NUMERIC", "VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"})
	rapid.Check(t, func(t *rapid.T) {
		content, _ := drawDocuments(t, 1, 2.5, "3", "x", "", "NaN", true, nil)
		fields := map[string]string{}
		for _, name := range []string{"f", "g"} {
			fields[name] = " " + path.Draw(t, "path") + " AS " + name + " " + typ.Draw(t, "type")
		}
		create := strings.Fields("FT.CREATE i ON JSON SCHEMA" + fields["f"] + fields["g"])
		m, writes, err := mapAll(Options{Key: "k:#{#}", Index: "i"}, dataset.Options{}, content, create)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range m.AcceptedFields("i") {
			s, _ := schema.Parse(strings.Fields("ON JSON SCHEMA" + fields[name]))
			for _, write := range writes {
				if _, err := analyze(s, write); err != nil {
					t.Fatalf("%q, %q: %v", create, write, err)
				}
			}
		}
	})
}

func TestValuesAfterTheSample(t *testing.T) {
	content := "n,at\n" + strings.Repeat("1,2024-01-31\n", SampleRecords) + "x,01/02/2024\n"
	m, writes, err := mapAll(Options{Key: "k:#{#}"}, dataset.Options{}, content, strings.Fields("FT.CREATE i SCHEMA n NUMERIC at NUMERIC"))
	if err != nil {
		t.Fatal(err)
	}
	if got := writes[SampleRecords][5]; got != "01/02/2024" {
		t.Errorf("an ambiguous date is stored as %s", got)
	}
	if names := m.AcceptedFields("i"); names != nil {
		t.Errorf("a sample vouches for %q", names)
	}
}

func TestWideTable(t *testing.T) {
	var names []string
	for i := range schema.MaxFields + 2 {
		names = append(names, "c"+strconv.Itoa(i))
	}
	content := strings.Join(names, ",") + "," + strings.Repeat("x", maxLabelLen+1) + "\n" + strings.Repeat("1,", len(names)) + "1\n"
	m, _, err := mapAll(Options{Key: "k:#{#}", Index: "i", Types: []string{"c1025=tag"}}, dataset.Options{}, content)
	if err != nil {
		t.Fatal(err)
	}
	if notes := m.Notes(); len(notes) != 2 || !strings.Contains(notes[0], "omits c1023 (number), c1024 (number);") {
		t.Errorf("got %q", notes)
	}
}

func TestSubjectOf(t *testing.T) {
	for file, want := range map[string]string{
		"a/Products (2).csv": "products-2", "sales-2024.csv.gz": "sales-2024", "sales.eu.csv": "sales-eu", "2024.01.jsonl": "2024-01",
		"sales/": "sales", "#{a}:*.csv": "a", "the input": "records", "/dev/fd/63": "records", ".": "records",
	} {
		if got := subjectOf(file); got != want {
			t.Errorf("%s: got %s, want %s", file, got, want)
		}
	}
}

func TestDeclaredTextIsChecked(t *testing.T) {
	existing := strings.Fields("FT.CREATE i ON JSON SCHEMA $.n AS n NUMERIC")
	m, _, err := mapAll(Options{Key: "k:#{#}", Types: []string{"n=text"}}, dataset.Options{}, `{"n":"1"}`, existing)
	if err != nil {
		t.Fatal(err)
	}
	if accepted := m.AcceptedFields("i"); accepted != nil {
		t.Errorf("%q is not checked, although it rejects a string", accepted)
	}
}
