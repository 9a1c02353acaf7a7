package console

import (
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestLocate(t *testing.T) {
	testnode.Parallel(t)
	const gone = -1
	for _, c := range []struct {
		shown, now    string // one letter per element
		clicked, want int64
	}{
		{"abc", "abc", 1, 1},
		{"abc", "bc", 1, 0},
		{"abc", "bc", 0, gone},
		{"abc", "", 0, gone},
		{"abc", "axc", 1, gone},
		{"abc", "xby", 1, 1},
		{"abc", "xbybz", 1, gone},
		{"abc", strings.Repeat("x", 40) + "abc", 1, 41},
		{"abc", strings.Repeat("x", 200) + "abc", 1, gone},
		{"aba", "ba", 2, 1},
		{"aba", "ba", 0, gone},
		{"xayaz", "yaz", 1, gone},
		{"xayaz", "yaz", 3, 1},
		{"aaaa", "aaaa", 2, 2},
	} {
		shown, now := strings.Split(c.shown, ""), strings.Split(c.now, "")
		s := sequence{int64(len(now)), 100, func(first, end int64) ([]string, error) { return now[first:end], nil }}
		got, err := s.locate(anchorsOf(shown, 0, int64(len(shown)))[c.clicked], c.clicked)
		if err != nil {
			got = gone
		}
		if got != c.want {
			t.Errorf("element %d of %s in %s: got %d, want %d", c.clicked, c.shown, c.now, got, c.want)
		}
	}
}

// TestEditShownRow checks that an edit affects the row that was shown, whether the list shifts
// before or after its dialog opens.
func TestEditShownRow(t *testing.T) {
	testnode.Parallel(t)
	v := openConsole(t, Options{Open: true}, testnode.StartCairn(t).Addr())
	v.run("RPUSH l a b c d e")
	shown := mustPost[value](v, "value", m{"key": []byte("l")})
	row := func(i int) elementRef {
		return elementRef{Key: []byte("l"), Type: "list", Name: []byte(strconv.Itoa(i)), Anchor: &shown.Anchors[i]}
	}
	v.run("LPOP l")
	v.rejects("element", row(0), "removed this element")
	loaded := mustPost[element](v, "element", row(2))
	v.run("LPOP l")
	mustPost[m](v, "edit", editRequest{elementRef: row(2), Op: "remove", Version: loaded.Version})
	mustPost[m](v, "edit", editRequest{elementRef: row(3), Op: "set", Version: versionOf("d"), Text: "D"})
	v.expect("LRANGE l 0 -1", "1) \"D\"\n2) \"e\"")

	v.run("FT.SUGADD sug Köln 2")
	v.run("FT.SUGADD sug Kiel 1")
	req := v.loadForEdit(suggestionsType, "sug", string(mustPost[value](v, "value", m{"key": []byte("sug")}).Names[0]))
	req.Op = "remove"
	mustPost[m](v, "edit", req)
	v.expect("FT.SUGGET sug k", `1) "Kiel"`)
}
