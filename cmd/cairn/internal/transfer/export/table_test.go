package export

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestTables(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t, "--backup-url", "file://"+t.TempDir(), "--backup-recipients", "none", "--backup-log-interval", "1")
	mustCairn(t, `FT.CREATE i PREFIX 1 a: SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2
HSET a:1 code 007 v "\x00\x00\xc0\x3f" note ""
JSON.SET a:2 $ '{"code":"8","v":null,"items":[{"n":[1,null]},null,{"n":[]}]}'
JSON.SET a:array $ [1]
SET a:text x
`, "load", node.Addr())
	mustCairn(t, "", "backup", "now", node.Addr(), "--name", "before")
	want := []string{"_key,code,v,note,items", `a:1,007,[1.5],,`, `a:2,8,,,[{n:[1,null]},null,{n:[]}]`}
	exportCSV := func(args ...string) error {
		t.Helper()
		out, err := cairn(t, "", append([]string{"export", "--table", "--columns", "code,v,note,items"}, args...)...)
		out = strings.ReplaceAll(out, `"`, "") // hashes and documents differ in their quotes
		if err == nil && !slices.Equal(slices.Sorted(strings.FieldsSeq(out)), want) || err != nil && out != "" {
			t.Errorf("%v: got %s, %v", args, out, err)
		}
		return err
	}
	target := testnode.StartCluster(t, 2)[0]
	for _, source := range [][]string{{node.Addr()}, {node.Addr(), "--at", "before"}} {
		if err := exportCSV(source...); !strings.Contains(fmt.Sprint(err), "omits 2 keys (other JSON: 1, string: 1)") {
			t.Errorf("%v: got error %v", source, err)
		}
		check(t, exportCSV(append(source, "--partial")...))
		path := filepath.Join(t.TempDir(), "a.parquet")
		mustCairn(t, "", append([]string{"export", "--partial", "-o", path}, source...)...)
		mustCairn(t, "", "load", target.Addr(), path, "--key", "#{_key}", "--type", "_key=skip")
		check(t, exportCSV(target.Addr()))
	}
}

func TestTablesRejectExpiryTimes(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	mustCairn(t, "HSET key a 1\nEXPIRE key 9000\nHSET field a 1 b 2\nHEXPIRE field 9000 FIELDS 1 b\n", "load", node.Addr())
	for _, name := range []string{"key", "field"} {
		args := []string{"export", node.Addr(), "--table", "--match", name}
		out, err := cairn(t, "", args...)
		if text := fmt.Sprint(err); out != "" || !strings.Contains(text, "expiry times of 1 key") || !strings.Contains(text, "--partial") {
			t.Errorf("%s: got %q, %v, want an error that names --partial", name, out, err)
		}
		mustCairn(t, "", append(args, "--partial")...)
	}
	mustCairn(t, "", "export", node.Addr(), "--table", "--match", "field", "--columns", "a")
}
