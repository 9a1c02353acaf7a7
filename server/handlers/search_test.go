package handlers

import (
	"strings"
	"testing"
)

func TestSearchInRESP3(t *testing.T) {
	t.Parallel()
	h := newClockedClient(t)
	h.Do("HELLO", "3")
	const before, after = "%[+attributes *[] +format +STRING +results *[", "] +total_results :1 +warning *[]]"
	for _, c := range [][2]string{
		{"FT.CREATE i SCHEMA n NUMERIC t TAG", "+OK"},
		{"HSET k n 7 t x", ":2"},
		{"FT.SEARCH i * RETURN 1 t SORTBY n WITHSORTKEYS WITHSCORES SCORER DOCSCORE",
			before + `%[+id $"k" +score ,1 +sortkey $"#7" +extra_attributes %[$"t" $"x"] +values *[]]` + after},
		{"FT.SEARCH i * NOCONTENT", before + `%[+id $"k" +values *[]]` + after},
		{"FT._LIST", `~[$"i"]`},
		{"FT.TAGVALS i t", `~[$"x"]`},
		{"FT.SYNUPDATE i g a", "+OK"},
		{"FT.SYNDUMP i", `%[$"a" *[$"g"]]`},
		{"FT.DICTADD d word", ":1"},
		{"FT.DICTDUMP d", `~[$"word"]`},
		{"FT.CREATE j SCHEMA t TEXT PHONETIC dm:en", "+OK"},
		{"FT.SPELLCHECK j wort|y TERMS INCLUDE d", `%[+results %[$"wort" *[%[$"word" ,0]] $"y" *[%[$"x" ,1]]]]`},
		{"FT.SEARCH j x NOCONTENT WITHSCORES EXPLAINSCORE SCORER TFIDF", before + `%[+id $"k" +score *[,1 ` +
			`*[+Final TFIDF : words TFIDF 1.00 * document score 1.00 / norm 1 / slop 1 ` +
			`*[+(TFIDF 1.00 = Weight 1.00 * TF 1 * IDF 1.00)]]] +values *[]]` + after},
		{"FT.MGET i k absent", `*[*[$"n" $"7" $"t" $"x"] _null]`},
		{"FT.CONFIG GET MINPREFIX", `%[+MINPREFIX $"1"]`},
	} {
		h.Expect(c[1], words(t, c[0])...)
	}
}

// Clients read FT.INFO by position.
func TestSearchInfoAndProfile(t *testing.T) {
	t.Parallel()
	h := newClockedClient(t)
	h.Expect("+OK", strings.Fields("FT.CREATE i PREFIX 1 k STOPWORDS 0 SCHEMA a AS text TEXT WEIGHT 2 NOSTEM SORTABLE "+
		"t TAG SEPARATOR ; CASESENSITIVE v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC IP")...)
	h.Do("HSET", "k1", "a", "the")
	h.Do("HSET", "k2", "v", "short")
	for _, c := range []struct {
		request string
		parts   []string
	}{
		{"FT.INFO i", []string{
			`*[+index_name $"i" +index_options *[] +index_definition *[+key_type $"HASH" +prefixes *[$"k"] +default_score $"1"] +attributes *[` +
				`*[+identifier $"a" +attribute $"text" +type $"TEXT" +WEIGHT $"2" +SORTABLE +NOSTEM] ` +
				`*[+identifier $"t" +attribute $"t" +type $"TAG" +SEPARATOR $";" +CASESENSITIVE] ` +
				`*[+identifier $"v" +attribute $"v" +type $"VECTOR" +algorithm $"FLAT" +data_type $"FLOAT32" +dim :2 +distance_metric $"IP"]` +
				`] +num_docs :1 `,
			`+indexing :0 +percent_indexed $"1"`, "+stopwords_list *[]", `+last indexing error key $"k2"`,
		}},
		{"FT.PROFILE i SEARCH QUERY the|other NOCONTENT", []string{`*[*[:1 $"k1"] *[+Shards *[*[`, `+Counter :1 +Term $"the"]`}},
		{"FT.PROFILE i SEARCH LIMITED QUERY the|other", []string{"+Child iterators :2"}},
		{"FT.CREATE shapes PREFIX 1 s SCHEMA g GEOSHAPE", nil},
		{"HSET s1 g POLYGON(1)", nil},
		{"FT.SEARCH shapes * NOCONTENT", []string{`$"s1"`}},
		{"FT.INFO shapes", []string{`+type $"GEOSHAPE" +coord_system $"SPHERICAL"]`, "Error indexing geoshape: invalid WKT"}},
		{"HELLO 3", nil},
		{"FT.INFO i", []string{`+WEIGHT ,2 +flags *[$"SORTABLE" $"NOSTEM"]]`}},
		{"FT.PROFILE i SEARCH QUERY the", []string{"%[+Results %[", "+Profile %[+Shards *[%["}},
	} {
		got := h.Do(strings.Fields(c.request)...).String()
		for _, want := range c.parts {
			if !strings.Contains(got, want) {
				t.Errorf("%s: %s is missing from\n%s", c.request, want, got)
			}
		}
	}
}
