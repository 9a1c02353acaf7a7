package indexdef

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/wire"
)

// encode returns module fields: integers, numbers with a point, and strings, which get a NUL.
func encode(words string) (fields []byte) {
	for word := range strings.FieldsSeq(words) {
		if n, err := strconv.ParseInt(word, 0, 64); err == nil {
			fields = binary.BigEndian.AppendUint64(append(fields, 2, 0x81), uint64(n))
		} else if f, err := strconv.ParseFloat(word, 64); err == nil {
			fields = binary.LittleEndian.AppendUint64(append(fields, 4), math.Float64bits(f))
		} else {
			text := strings.Trim(word, "'") + "\x00"
			fields = append(append(fields, 5, byte(len(text))), text...)
		}
	}
	return fields
}

// record returns a reader for fields, or nil if they are malformed.
func record(encoding uint8, fields []byte) types.RDBReader {
	head := append([]byte("REDIS0011\xf7\x81\x7e\xdf\xe2\x9d\xd7\xb1\xd0"), encoding, 2, 1)
	f, err := rdb.OpenFile(bytes.NewReader(append(append(head, fields...), 0)), 1<<20)
	if err != nil {
		return nil
	}
	e, err := f.Next()
	if err != nil {
		return nil
	}
	return e.Fields()
}

func describe(t *testing.T, all []Definition, err error) string {
	t.Helper()
	var lines []string
	for i := range all {
		d := &all[i]
		if loss := d.Loss(); loss != "" {
			lines = append(lines, loss)
		}
		if d.Err != nil {
			continue
		}
		if _, err := schema.Parse(d.Args); err != nil {
			t.Errorf("%q: %v", d.Args, err)
		}
		for _, args := range d.Commands() {
			lines = append(lines, strings.Join(args, " "))
		}
	}
	if err != nil {
		lines = append(lines, err.Error())
	}
	return strings.Join(lines, "\n")
}

const (
	plainRule  = " HASH 1 p: 0 0 0 0 1.0 0 "
	plainArgs  = " ON HASH PREFIX 1 p: SCORE 1 LANGUAGE english SCHEMA "
	plainIndex = " b 0x53 1 n 0 2 0 -1" + plainRule + "0 0 0"
)

var rdbCases = []struct {
	encoding     uint8
	fields, want string
}{
	{23, "0", ""},
	{17, "1 a 0x153 1 t 1 3 0 0 0.5 HASH 2 x y 1 @n>1 1 l 1 s 1 __payload 0.25 8 2 u 1 g v 2 g h -1 2 one two",
		"FT._CREATEIFNX a ON HASH PREFIX 2 x y FILTER @n>1 LANGUAGE_FIELD l SCORE_FIELD s SCORE 0.25 LANGUAGE french " +
			"SCHEMA t TEXT WEIGHT 0.5 NOSTEM SORTABLE\nFT.SYNUPDATE a g u v\nFT.SYNUPDATE a h v\nFT.ALIASUPDATE one a\nFT.ALIASUPDATE two a"},
	{23, "1 a 0x288 4 t 1 $.t 1 8 -1 0 1.0 g 1 $.g 8 0x340 -1 7 '' s 1 $.s 32 0 -1 1 $.p 0 4 4 -1 JSON 0 0 0 0 1 pay 1.0 99 2 the a 5000 0",
		`search index "a" is copied without what Cairn does not support: the LANGUAGE with code 99` +
			"\nFT._CREATEIFNX a ON JSON PREFIX 0 PAYLOAD_FIELD pay SCORE 1 STOPWORDS 2 a the TEMPORARY 5 NOOFFSETS NOFIELDS NOFREQS MAXTEXTFIELDS SCHEMA " +
			"$.t AS t TEXT WEIGHT 1 PHONETIC dm:en $.g AS g TAG CASESENSITIVE WITHSUFFIXTRIE INDEXEMPTY INDEXMISSING " +
			"$.s AS s GEOSHAPE SPHERICAL $.p GEO NOINDEX"},
	{20, "1 a 0x53 1 v 0 16 0 -1 24 0 1 3 1 100 1024" + plainRule + "0 0",
		"FT._CREATEIFNX a" + plainArgs + "v VECTOR FLAT 6 TYPE FLOAT64 DIM 3 DISTANCE_METRIC IP"},
	{24, "1 a 0x53 1 v 0 16 0 -1 12 2 1 0 0 3 2 0 100 8 50 20" + plainRule + "0 0 0",
		"FT._CREATEIFNX a" + plainArgs + "v VECTOR HNSW 12 TYPE FLOAT32 DIM 3 DISTANCE_METRIC COSINE M 8 EF_CONSTRUCTION 50 EF_RUNTIME 20"},
	{24, "1 a 0x1253 1 n 0 2 0 -1" + plainRule + "0 5000 0",
		"FT._CREATEIFNX a ON HASH PREFIX 1 p: SCORE 1 LANGUAGE english TEMPORARY 5 SKIPINITIALSCAN SCHEMA n NUMERIC"},
	{24, "1 a 0x1053 1 n 0 2 0 -1" + plainRule + "0 0 0", "FT._CREATEIFNX a" + plainArgs + "n NUMERIC"},
	// An unknown field causes only its own index to be skipped.
	{25, "2 a 0x53 1 v 0 16 0 -1 12 2 3 0 0 3 2 1.5 7" + plainRule + "0 0 0" + plainIndex,
		`search index "a" is left out: the field "v" has the unknown vector algorithm 3 (ft_index0, encoding 25)` +
			"\nFT._CREATEIFNX b" + plainArgs + "n NUMERIC"},
	{30, "1" + plainIndex + " 7", `search index "b" is left out: unknown format (ft_index0, encoding 30)`},
	{30, "3" + plainIndex + " 7" + plainIndex, "FT._CREATEIFNX b" + plainArgs + "n NUMERIC\nunknown format (ft_index0, encoding 30)"},
	{24, "1 a 0x53 -1", `search index "a" is left out: unknown format (ft_index0, encoding 24)`},
}

func TestFromRDB(t *testing.T) {
	t.Parallel()
	for _, c := range rdbCases {
		all, err := FromRDB(record(c.encoding, encode(c.fields)))
		if got := describe(t, all, err); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.fields, got, c.want)
		}
	}
	commands, err := Dictionaries(record(1, encode("3 empty 0 words 2 a 1.0 b 1.0 more 1 c 1.0")))
	if got := fmt.Sprint(commands, err); got != "[[FT.DICTADD words a b] [FT.DICTADD more c]] <nil>" {
		t.Error(got)
	}
}

func TestMatchesProtectsSkippedKeys(t *testing.T) {
	t.Parallel()
	args := func(options string) []string { return strings.Fields(options + " SCHEMA n NUMERIC") }
	for _, c := range []struct {
		target, source string
		want           bool
	}{
		{"", "SKIPINITIALSCAN", true},
		{"TEMPORARY 5", "TEMPORARY 5 SKIPINITIALSCAN", false},
		{"TEMPORARY 5 SKIPINITIALSCAN", "TEMPORARY 5", true},
		{"TEMPORARY 5 SKIPINITIALSCAN", "TEMPORARY 5 SKIPINITIALSCAN", true},
	} {
		d := Definition{Args: args(c.target)}
		if got := d.Matches(args(c.source)); got != c.want {
			t.Errorf("target %q, source %q: got %v", c.target, c.source, got)
		}
	}
}

func FuzzFromRDB(f *testing.F) {
	for _, c := range rdbCases {
		f.Add(c.encoding, encode(c.fields))
	}
	f.Fuzz(func(t *testing.T, encoding uint8, fields []byte) {
		if record(encoding, fields) == nil {
			return
		}
		_, _ = Dictionaries(record(encoding, fields))
		all, _ := FromRDB(record(encoding, fields))
		for i := range all {
			if d := &all[i]; d.Err == nil && (d.Args[0] != "ON" || !isKeyType(d.Args[1])) {
				t.Errorf("%q", d.Args)
			}
		}
	})
}

// reply parses words and bracketed arrays.
func reply(words *[]string) (v wire.Value) {
	for v.Kind = '*'; len(*words) > 0; {
		word := (*words)[0]
		switch *words = (*words)[1:]; word {
		case "]":
			return v
		case "[":
			v.Elems = append(v.Elems, reply(words))
		default:
			v.Elems = append(v.Elems, wire.Value{Kind: '$', Text: strings.Trim(word, "'")})
		}
	}
	return v
}

// TestFetch covers the replies in which Redis differs from Cairn.
func TestFetch(t *testing.T) {
	t.Parallel()
	const head = "index_name a index_options [ NOFREQS ] index_definition [ key_type JSON prefixes [ p: ] default_score 1 " +
		"payload_field __payload indexes_all false ] stopwords_list [ ] attributes [ [ identifier $.f attribute f type "
	const create, synonyms = "FT._CREATEIFNX a ON JSON PREFIX 1 p: SCORE 1 STOPWORDS 0 NOFREQS SCHEMA $.f AS f ", "\nFT.SYNUPDATE a g u v"
	for field, want := range map[string]string{
		"TAG SEPARATOR '' SORTABLE UNF": create + "TAG SORTABLE UNF" + synonyms,
		"VECTOR algorithm HNSW data_type FLOAT32 dim 4 distance_metric L2 M 8 ef_construction 50 INDEXMISSING": create +
			"VECTOR HNSW 10 TYPE FLOAT32 DIM 4 DISTANCE_METRIC L2 M 8 EF_CONSTRUCTION 50 INDEXMISSING" + synonyms,
		"GEO ] [ identifier $.s attribute s type GEOSHAPE coord_system FLAT": create +
			"GEO $.s AS s GEOSHAPE FLAT" + synonyms,
		"GEOSHAPE":               `search index "a" is left out: FT.INFO lacks the coordinate system of the field "f"`,
		"VECTOR":                 `search index "a" is left out: FT.INFO lacks the parameters of the vector field "f"`,
		"VECTOR index [ dim 4 ]": `search index "a" is left out: FT.INFO describes the fields in an unknown format`,
	} {
		d := Definition{Name: "a"}
		listsAliases, err := d.Fetch(func(args ...string) (wire.Value, error) {
			words := strings.Fields(map[string]string{"FT.INFO": head + field, "FT.SYNDUMP": "u [ g ] v [ g ]"}[args[0]])
			if len(words) == 0 {
				return wire.Value{Kind: '-', Text: "ERR unknown command"}, nil
			}
			return reply(&words), nil
		})
		if got := describe(t, []Definition{d}, err); got != want || listsAliases {
			t.Errorf("%s:\n got %s\nwant %s", field, got, want)
		}
	}
}

func TestFetchReportsUnreadSynonyms(t *testing.T) {
	t.Parallel()
	d := Definition{Name: "a"}
	_, err := d.Fetch(func(args ...string) (wire.Value, error) {
		if args[0] == "FT.SYNDUMP" {
			return wire.Value{Kind: '-', Text: "LOADING the dataset"}, nil
		}
		return wire.Value{Kind: '*'}, nil
	})
	if err != nil || !strings.Contains(d.Loss(), "FT.SYNDUMP: LOADING") {
		t.Errorf("got %q, %v", d.Loss(), err)
	}
}
