package dataset

import (
	"bytes"
	"encoding/binary"
	stdjson "encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/cockroachdb/datadriven"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
	"github.com/pierrec/lz4/v4"

	"github.com/cairndb/cairn/engine/json"
)

func parquetFixture(t *testing.T, name string) []byte {
	t.Helper()
	p, err := os.ReadFile("testdata/parquet/" + name + ".parquet")
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func sectionOf(p []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(p), 0, int64(len(p)))
}

// parquetRows returns the texts of each row, and checks the invariants of Field.
func parquetRows(t *testing.T, file []byte, memory int) (rows []string, err error) {
	err = readParquet(sectionOf(file), memory, Options{Note: func(string) {}}, func(r *Record) error {
		var texts []string
		for _, f := range r.Fields {
			if f.Kind == Null && f.Text != "" || f.Kind != Binary && !utf8.ValidString(f.Text) || f.Kind >= Bool && !stdjson.Valid([]byte(f.Text)) {
				t.Fatalf("%s: invalid field %+v", r.Position, f)
			}
			texts = append(texts, f.Text)
		}
		rows = append(rows, strings.Join(texts, "|"))
		return nil
	})
	return rows, err
}

func TestParquetValues(t *testing.T) {
	kinds := []string{"null", "cell", "string", "binary", "bool", "number", "array", "object"}
	describe := func(in io.Reader) string {
		var b strings.Builder
		err := Read("", in, Options{Note: func(text string) { fmt.Fprintln(&b, text) }}, func(r *Record) error {
			fmt.Fprintln(&b, r.Position)
			for _, f := range r.Fields {
				fmt.Fprintf(&b, "  %s: %s %#q\n", f.Name, kinds[f.Kind], f.Text)
			}
			return nil
		})
		if err != nil {
			fmt.Fprintln(&b, "error:", err)
		}
		return b.String()
	}
	datadriven.RunTest(t, "testdata/parquet/values", func(t *testing.T, d *datadriven.TestData) string {
		file := parquetFixture(t, d.CmdArgs[0].Key)
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		_, _ = w.Write(file)
		w.Close()
		want := describe(sectionOf(file))
		for name, in := range map[string]io.Reader{"pipe": bytes.NewBuffer(file), "gzip": sectionOf(packed.Bytes())} {
			if got := describe(in); got != want {
				t.Errorf("%s: got\n%s", name, got)
			}
		}
		return want
	})
}

// Without memory, all pages and dictionaries spill.
func TestParquetEncodings(t *testing.T) {
	var want []string
	for i := range int64(300) {
		n := ""
		if i%7 != 0 {
			n = strconv.FormatInt(i*i*i*i*i*i*i*(i%2*2-1), 10)
		}
		list := strings.Repeat(fmt.Sprintf(`,"%d"`, i%5), int(i%3))
		want = append(want, fmt.Sprintf("%s%t|[%s]", strings.Repeat(n+"|", 4), i%3 == 0, strings.TrimPrefix(list, ",")))
	}
	for _, memory := range []int{parquetMemory, 0} {
		if got, err := parquetRows(t, parquetFixture(t, "encodings"), memory); err != nil || !slices.Equal(got, want) {
			t.Errorf("memory %d: got %q, %v", memory, got, err)
		}
	}
}

// A page without a checksum can yield other values, but never another number of rows.
func TestParquetBitFlips(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for name, rows := range map[string]int{"pyarrow": 3, "duckdb": 1, "encodings": 300} {
		intact := parquetFixture(t, name)
		for range 200 {
			file, bit := slices.Clone(intact), random.IntN(8*len(intact))
			file[bit/8] ^= 1 << (bit % 8)
			if got, err := parquetRows(t, file, parquetMemory); err == nil && len(got) != rows {
				t.Errorf("%s, bit %d: got %d rows, want %d", name, bit, len(got), rows)
			}
		}
	}
}

func withFooter(pages, footer []byte) []byte {
	size := binary.LittleEndian.AppendUint32(nil, uint32(len(footer)))
	return slices.Concat([]byte(parquetMagic), pages, footer, size, []byte(parquetMagic))
}

func marshalThrift(t *testing.T, v any) []byte {
	t.Helper()
	p, err := thrift.Marshal(new(thrift.CompactProtocol), v)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func editFooter(t *testing.T, file []byte, change func(*parquetFooter)) []byte {
	end := len(file) - 8
	f := readFooter(sectionOf(file))
	change(f)
	return withFooter(file[4:end-int(binary.LittleEndian.Uint32(file[end:]))], marshalThrift(t, f))
}

func TestPandasIndex(t *testing.T) {
	for index, want := range map[string]string{
		`"id","start":1001,"stop":1004,"step":1`: `"id":1003}`,
		`"id","start":5,"stop":-2,"step":-3`:     `"id":-1}`,
		`"id","start":0,"stop":4,"step":1`:       "does not match",
		`"id","start":0,"stop":2,"step":1`:       "does not match",
		`"UTC","start":0,"stop":3,"step":1`:      `"__index_level_0__":2}`,
		`null,"start":7,"stop":10,"step":1`:      `"__index_level_0__":9}`,
		`null,"start":0,"stop":3,"step":1`:       `Z"]}`,
	} {
		file := editFooter(t, parquetFixture(t, "times"), func(f *parquetFooter) {
			f.Metadata = []keyValue{{"pandas", `{"index_columns":[{"kind":"range","name":` + index + "}]}"}}
		})
		wantText(t, describe("", sectionOf(file), Options{}, false), want)
	}
}

func TestPandasUnits(t *testing.T) {
	for _, test := range []struct{ column, dtype, want string }{
		{"i16", "period[M]", `"i16":"1959-05"`},
		{"i16", "period[Q-DEC]", `"i16":"1938Q1"`},
		{"i16", "period[Y-DEC]", `"i16":"1842"`},
		{"i16", "period[W-SUN]", `"i16":"1967-07-10/1967-07-16"`},
		{"i16", "period[D]", `"i16":"1969-08-26"`},
		{"i16", "period[h]", `"i16":"1969-12-26T16:00"`},
		{"i16", "period[Q-MAR]", `error: "i16" has the type "period[Q-MAR]"`},
		{"i16", "timedelta64[s]", `"i16":"-PT128S"`},
		{"i16", "duration[us][pyarrow]", `"i16":"-PT0.000128S"`},
		{"i16", "int64", `"i16":-128`},
		{"interval", "timedelta64[s]", `"interval":"P14M3DT1.5S"`},
		{"absent", "period[M]", "row 1"},
	} {
		file := editFooter(t, parquetFixture(t, "duckdb"), func(f *parquetFooter) {
			f.Metadata = []keyValue{{"pandas", fmt.Sprintf(`{"columns":[{"field_name":%q,"numpy_type":%q}]}`, test.column, test.dtype)}}
		})
		wantText(t, describe("", sectionOf(file), Options{}, false), test.want)
	}
}

// Arrow's JavaScript library has written this schema for the columns of times.parquet.
func TestArrowUnits(t *testing.T) {
	schema, err := os.ReadFile("testdata/parquet/arrow-schema")
	if err != nil {
		t.Fatal(err)
	}
	const want = "map[list:[duration[ms]] local:[period[M]] struct:[ duration[s]] utc:[duration[us]]]"
	if got := fmt.Sprint(arrowTypes(string(schema))); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	read := func(schema string, o Options) string {
		return describe("", sectionOf(editFooter(t, parquetFixture(t, "times"), func(f *parquetFooter) {
			for i := range f.Schema {
				if e := &f.Schema[i]; e.NumChildren.V == 0 {
					e.LogicalType.Value, e.ConvertedType.Valid = nil, false
				}
			}
			f.Metadata = []keyValue{{"ARROW:schema", schema}}
		})), o, false)
	}
	wantText(t, read(string(schema), Options{}), `error: "struct" has the type "duration[s]"`) // it has other members in the file
	got := read(string(schema), Options{}.ForSurvey())
	wantText(t, got, `"utc":"PT1893456.0205S"`)
	wantText(t, got, `"list":["PT1893456020.5S"]`)
	for _, corrupt := range mutationsOf(string(schema)) {
		if got := read(corrupt, Options{}.ForSurvey()); !strings.Contains(got, "row 3") {
			wantText(t, got, "Arrow schema is invalid")
		}
	}
}

func TestParquetRepeatedNames(t *testing.T) {
	file := editFooter(t, parquetFixture(t, "times"), func(f *parquetFooter) { f.Schema[2].Name = "utc" })
	wantText(t, describe("", sectionOf(file), Options{}, false), `"utc_1":"2030`)
}

func TestTimesSortAndKeepTheirKeys(t *testing.T) {
	for path, zone := range map[string]string{"utc": "Z", "local": "", "Struct.at": "Z", "list.0": "Z"} {
		previous := ""
		err := Read("", sectionOf(parquetFixture(t, "times")), Options{}, func(r *Record) error {
			f, _ := r.Lookup(path)
			if want := "2030-01-01T00:00:20" + []string{"", ".5", ".52"}[r.Number-1] + zone; f.KeyText() != want {
				t.Errorf("%s: got the key %s, want %s", path, f.KeyText(), want)
			}
			if path != "list.0" && (!f.Time || f.Text <= previous) {
				t.Errorf("%s: %+v follows %s", path, f, previous)
			}
			previous = f.Text
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestParquetErrors(t *testing.T) {
	file := parquetFixture(t, "encodings")
	edit := func(change func(*parquetFooter)) []byte { return editFooter(t, file, change) }
	for i, test := range []struct {
		want string
		file []byte
	}{
		{"truncated", file[:5]},
		{"truncated", file[:len(file)-1]},
		{"checksum", slices.Concat(file[:100], []byte{^file[100]}, file[101:])},
		{"encrypted", []byte("PARE\x30\x00\x00\x00....PARE")},
		{"encrypted", edit(func(f *parquetFooter) { f.Encryption.Value = &format.AesGcmV1{} })},
		{"footer is invalid", withFooter(nil, []byte("\x15\x02\x19\xfc\xff\xff\xff\xff\x07"))},
		{"corrupt", withFooter(nil, bytes.Repeat([]byte{0x1c}, 2*maxOpenStructs))},
		{"do not add up", edit(func(f *parquetFooter) { f.RowGroups = f.RowGroups[:1] })},
		{"more rows", edit(func(f *parquetFooter) { f.NumRows--; f.RowGroups[0].NumRows-- })},
		{"LZO is not supported", edit(func(f *parquetFooter) { f.RowGroups[0].Columns[2].Meta.Codec = format.LZO })},
		{"nested deeper", edit(func(f *parquetFooter) {
			group := []format.SchemaElement{{Name: "a", NumChildren: thrift.New[int32](1)}}
			f.Schema = slices.Insert(f.Schema, 1, slices.Repeat(group, json.MaxDepth)...)
		})},
	} {
		err := Read("", sectionOf(test.file), Options{}, func(*Record) error { return nil })
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("case %d: got %v, want %q", i, err, test.want)
		}
	}
	if err := Read("", sectionOf(file), Options{}, func(*Record) error { return io.EOF }); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want the callback's error", err)
	}
	for _, text := range []string{"PAR1", "PAR1\tb\r\n", "PARENT,id"} {
		if IsParquet([]byte(text)) {
			t.Errorf("%q was detected as Parquet", text)
		}
	}
}

// All of these schemas give their column the same levels.
func TestParquetLegacyLists(t *testing.T) {
	one, repeated := thrift.New[int32](1), thrift.New(format.Repeated)
	list := format.SchemaElement{Name: "a", NumChildren: one, ConvertedType: thrift.New(deprecated.List)}
	leaf := format.SchemaElement{Name: "n", Type: thrift.New(format.Int32)}
	leaves := format.SchemaElement{Name: "n", Type: leaf.Type, RepetitionType: repeated}
	group := func(name string) format.SchemaElement {
		return format.SchemaElement{Name: name, NumChildren: one, RepetitionType: repeated}
	}
	const rep, def, values = "\x02\x00\x00\x00\x03\x02", "\x02\x00\x00\x00\x03\x03", "\x01\x00\x00\x00\x02\x00\x00\x00"
	const size = int32(len(rep + def + values))
	header := format.DataPageHeader{NumValues: 3, RepetitionLevelEncoding: format.RLE, DefinitionLevelEncoding: format.RLE}
	page := marshalThrift(t, &format.PageHeader{UncompressedPageSize: size, CompressedPageSize: size, DataPageHeader: thrift.New(header)})
	page = append(page, rep+def+values...)
	chunk := format.ColumnMetaData{Type: format.Int32, NumValues: 3, TotalCompressedSize: int64(len(page)), DataPageOffset: 4}
	for want, schemas := range map[string][][]format.SchemaElement{
		`[1,2]`:             {{leaves}, {list, leaves}, {list, group("bag"), leaf}},
		`[{"n":1},{"n":2}]`: {{group("a"), leaf}, {list, group("array"), leaf}, {list, group("a_tuple"), leaf}},
	} {
		for i, schema := range schemas {
			footer := marshalThrift(t, &format.FileMetaData{
				Schema:    append([]format.SchemaElement{{Name: "root", NumChildren: one}}, schema...),
				RowGroups: []format.RowGroup{{NumRows: 2, Columns: []format.ColumnChunk{{MetaData: chunk}}}},
			})
			if got, err := parquetRows(t, withFooter(page, footer), 0); err != nil || !slices.Equal(got, []string{want, "[]"}) {
				t.Errorf("schema %d of %s: got %q, %v", i, want, got, err)
			}
		}
	}
}

// The content has literals, overlapping copies, and copies from beyond blockHistory.
func TestParquetLargePage(t *testing.T) {
	noise := make([]byte, 4096)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	want := slices.Concat(noise, bytes.Repeat([]byte("abc"), maxMemoryPage/3), noise, noise[100:108])
	block := make([]byte, lz4.CompressBlockBound(len(want)))
	n, err := lz4.CompressBlock(want, block, nil)
	if err != nil {
		t.Fatal(err)
	}
	frame := binary.BigEndian.AppendUint64(nil, uint64(len(want))<<32|uint64(n))
	store := &pageStore{free: parquetMemory}
	defer store.close()
	for codec, stored := range map[format.CompressionCodec][]byte{
		format.Snappy: s2.EncodeSnappy(nil, want), format.Lz4Raw: block[:n], format.Lz4: append(frame, block[:n]...),
	} {
		page := store.load(&pageBuffer{}, sectionOf(stored), codec, len(want))
		for part := range slices.Chunk(want, 1000) {
			if !bytes.Equal(page.take(len(part)), part) {
				t.Fatalf("%v: wrong content %d bytes before the end", codec, page.size())
			}
		}
	}
	if store.free != parquetMemory {
		t.Error("a large page was kept in memory")
	}
}
