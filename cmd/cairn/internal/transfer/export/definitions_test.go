package export

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestEntireExportNeedsDefinitions(t *testing.T) {
	testnode.Parallel(t)
	const library = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"
	node := testnode.StartCairn(t)
	mustCairn(t, "SET k 1\nACL SETUSER reader on >pw ~* +@read +@connection +time -ft.dictdump\n", "load", node.Addr())
	reader, file := "redis://reader:pw@"+node.Addr(), filepath.Join(t.TempDir(), "keys.jsonl")
	mustCairn(t, "", "export", reader)
	refuses := func(cause string, args ...string) {
		t.Helper()
		_, err := cairn(t, "", append([]string{"export", "-o", file}, args...)...)
		if text := fmt.Sprint(err); !strings.Contains(text, cause) || !strings.Contains(text, "--partial") {
			t.Errorf("%q: got error %v, want %s", args, err, cause)
		}
		if _, err := os.Stat(file); err == nil {
			t.Fatalf("%q: an incomplete file was written", args)
		}
		mustCairn(t, "", append([]string{"export", "--partial"}, args...)...)
	}

	do(t, node, "FUNCTION", "LOAD", library)
	refuses("1 function library", node.Addr())
	refuses("NOPERM", reader)
	mustCairn(t, "SELECT 2\nFT.DICTADD words \"a b\"\n", "load", node.Addr())
	refuses(`dictionary "words"`, node.Addr(), "--db", "2")
	refuses("FT.DICTDUMP", reader, "--db", "2")
	mustCairn(t, "", "export", reader, "--db", "0")
	mustCairn(t, "", "export", reader, "--match", "k*")

	target, script := testnode.StartCairn(t), filepath.Join(t.TempDir(), "definitions.txt")
	mustCairn(t, "", "export", node.Addr(), "--indexes", script)
	mustCairn(t, "", "load", target.Addr(), script)
	do(t, target, "FCALL", "one", "0")
	conn, err := target.Dial()
	check(t, err)
	defer conn.Close()
	_, err = conn.Must("SELECT", "2")
	check(t, err)
	if got, err := conn.Must("FT.DICTDUMP", "words"); err != nil || len(got.Elems) != 1 || got.Elems[0].Text != "a b" {
		t.Errorf("got the terms %v, %v", got, err)
	}

	t.Run("a library on one shard", func(t *testing.T) {
		nodes := testnode.StartCluster(t, 2)
		do(t, nodes[1], "FUNCTION", "LOAD", library)
		refuses("1 function library", nodes[0].Addr())
	})
}
