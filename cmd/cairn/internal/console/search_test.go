package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestSearchView(t *testing.T) {
	testnode.Parallel(t)
	v := openConsole(t, Options{Open: true}, testnode.StartCairn(t).Addr())
	v.expect(`FT.CREATE "a\xff" PREFIX 1 p: SCHEMA title TEXT n NUMERIC`, "OK")
	// This waits for the backfill, which would otherwise count the failing key a second time.
	v.expect(`FT.SEARCH "a\xff" * LIMIT 0 0`, "1) (integer) 0")
	for i := range hitsPerPage + 1 {
		v.expect(fmt.Sprintf("HSET p:%02d title lamp n %d", i, i), "(integer) 2")
	}
	v.expect("HSET p:bad n text", "(integer) 1")

	list := mustPost[searchIndexes](v, "indexes", m{})
	const want = `{[97 255] "a\xff" HASH [p:*] [title text n numeric] 21 1 false }`
	if len(list.Indexes) != 1 || fmt.Sprint(list.Indexes[0]) != want {
		t.Fatalf("the indexes are %v, want %s", list, want)
	}
	name := list.Indexes[0].Name
	first := mustPost[searchPage](v, "search", m{"index": name, "query": "lamps"})
	last := mustPost[searchPage](v, "search", m{"index": name, "query": "lamps", "offset": first.Next})
	if first.Total != hitsPerPage+1 || len(first.Hits) != hitsPerPage || last.Next != 0 ||
		len(last.Hits) != 1 || last.Hits[0].Key != "p:20" || len(last.Hits[0].Fields) != 2 {
		t.Errorf("the pages are %+v and %+v", first, last)
	}
	if got := v.failure("search", m{"index": name, "query": "@n:["}); !strings.Contains(got, "Syntax error") {
		t.Errorf("a malformed query gives %q", got)
	}
	if other := mustPost[searchIndexes](v, "indexes", m{"db": 1}); other.Total != 0 {
		t.Errorf("database 1 has %v", other)
	}
}
