package main

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestAddressOfAnotherCluster runs the tools on a cluster that lists the address of another
// cluster's node for one of its primaries.
func TestAddressOfAnotherCluster(t *testing.T) {
	testnode.Parallel(t)
	ours, theirs := testnode.StartCluster(t, 2), testnode.StartCluster(t, 1)[0]
	seed, conn := ours[0].Addr(), dial(t, ours[0])
	mustDo(t, dial(t, ours[1]), "CONFIG", "SET", "cluster-announce-port", strconv.Itoa(theirs.Port))
	poll.Until(t, "the address is listed", func() bool { return strings.Contains(mustDo(t, conn, "CLUSTER", "NODES"), theirs.Addr()+"@") })
	input := filepath.Join(t.TempDir(), "commands")
	if err := os.WriteFile(input, []byte("SET a 1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	empty := testnode.StartCairn(t).Addr()
	for _, args := range [][]string{
		{"load", "--addr", seed, input},
		{"load", "--addr", empty, "--scan", "--follow", "redis://" + seed},
		{"compare", "redis://" + seed, empty},
		{"cluster", "status", "--timeout", "1m", seed},
		{"cluster", "rebalance", "--yes", seed},
	} {
		if code, out, errs := runCommand(args...); code == exitOK || !strings.Contains(out+errs, "belongs to another cluster") {
			t.Errorf("%q: exit code %d:\n%s%s", args, code, out, errs)
		}
	}
	if n := do(t, theirs.Port, "DBSIZE").Int(); n != 0 {
		t.Errorf("the other cluster has %d keys", n)
	}
	if v, err := conn.Do("CLUSTER", "MIGRATION", "IMPORT", "16383", "16383"); !strings.Contains(v.Text, "belongs to another cluster") {
		t.Errorf("import: got %v, %v", v, err)
	}
}
