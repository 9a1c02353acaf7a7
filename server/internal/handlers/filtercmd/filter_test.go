package filtercmd_test

import (
	"bytes"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/handlers"
	"github.com/cairndb/cairn/server/internal/commandtest"
)

func connect(t *testing.T) *commandtest.Client {
	return commandtest.Connect(t, commandtest.StartNode(t, handlers.NewTable(), "--enable-debug-command", "yes"))
}

func must(c *commandtest.Client, args ...string) {
	c.T.Helper()
	if err := c.Do(args...).Err(); err != nil {
		c.T.Fatalf("%s: %v", args[0], err)
	}
}

// TestExportImportRoundTrip copies a filter with SCANDUMP and LOADCHUNK, with DUMP and RESTORE, and
// through an RDB file. The filter has a small layer and a large, sparse one.
func TestExportImportRoundTrip(t *testing.T) {
	t.Parallel()
	for family, parameters := range map[string]string{"BF": "0.01 200 EXPANSION 16000", "CF": "256 EXPANSION 32768"} {
		c := connect(t)
		must(c, strings.Fields(family+".RESERVE original "+parameters)...)
		insert := []string{family + ".INSERT", "original", "ITEMS"}
		for i := range 300 {
			insert = append(insert, strconv.Itoa(i))
		}
		must(c, insert...)
		var file bytes.Buffer
		if _, err := rdb.WriteFile(t.Context(), &file, c.Node.Store); err != nil {
			t.Fatal(err)
		}

		for chunk := c.Do(family+".SCANDUMP", "original", "0").Elems; chunk[0].Int() != 0; {
			must(c, family+".LOADCHUNK", "chunked", chunk[0].Text, chunk[1].Text)
			chunk = c.Do(family+".SCANDUMP", "original", chunk[0].Text).Elems
		}
		must(c, "RESTORE", "restored", "0", c.Do("DUMP", "original").Text)
		f, err := rdb.OpenFile(&file, math.MaxInt32)
		if err != nil {
			t.Fatal(err)
		}
		if e, err := f.Next(); err != nil || e.Part != rdb.PartLong {
			t.Fatalf("%s: got part %d and %v, want a long value", family, e.Part, err)
		}
		f.Rename("streamed")
		if err := f.Commands(func(args []string) error { return c.Do(args...).Err() }); err != nil {
			t.Fatal(err)
		}

		want := c.Do("DEBUG", "DIGEST-VALUE", "original").String()
		for _, key := range []string{"chunked", "restored", "streamed"} {
			if got := c.Do("DEBUG", "DIGEST-VALUE", key).String(); got != want {
				t.Errorf("%s: the %s filter has the digest %s, want %s", family, key, got, want)
			}
		}
	}
}

func TestRESP3(t *testing.T) {
	t.Parallel()
	c := connect(t)
	must(c, "HELLO", "3")
	for _, step := range [][2]string{
		{"BF.ADD b x", "#t"},
		{"BF.MADD b x y", "*[#f #t]"},
		{"BF.MEXISTS b x z", "*[#t #f]"},
		{"BF.INFO b ITEMS", "%[+Number of items inserted :2]"},
		{"CF.ADD c x", "#t"},
		{"CF.ADDNX c x", "#f"},
		{"CF.INSERT c ITEMS y", "*[#t]"},
		{"CF.INSERTNX c ITEMS y z", "*[:0 :1]"},
		{"CF.COUNT c x", ":1"},
		{"CF.DEL c x", "#t"},
		{"CF.EXISTS c x", "#f"},
	} {
		if got := c.Do(strings.Fields(step[0])...).String(); got != step[1] {
			t.Errorf("%s: got %s, want %s", step[0], got, step[1])
		}
	}
}
