package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestLoadDryRunAndJSON(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	node, path := dial(t, target), filepath.Join(t.TempDir(), "keys.csv")
	const valid = "key,type,value\na,string,1\nb,string,2\n"
	for _, c := range []struct {
		input            string
		dryRun, complete bool
		keys, stored     int64
	}{{valid, true, true, 2, 0}, {valid + "c,unknown,3\n", true, false, 0, 0}, {valid + "c,unknown,3\n", false, false, 0, 0}, {valid, false, true, 2, 2}} {
		if err := os.WriteFile(path, []byte(c.input), 0o600); err != nil {
			t.Fatal(err)
		}
		args := []string{"load", target.Addr(), path, "--json"}
		if c.dryRun {
			args = append(args, "--dry-run")
		}
		code, stdout, stderr := runCommand(args...)
		var report loadReport
		if err := json.Unmarshal([]byte(stdout), &report); err != nil {
			t.Fatalf("%q: %v in %q; %s", args, err, stdout, stderr)
		}
		if (code == exitOK) != c.complete || report.Complete != c.complete || report.DryRun != c.dryRun || report.Keys == nil || *report.Keys != c.keys {
			t.Errorf("%q: got exit code %d and %s", args, code, stdout)
		}
		if n := mustReply(t, node, "DBSIZE").Int(); n != c.stored {
			t.Errorf("%q: the target has %d keys, want %d", args, n, c.stored)
		}
	}
	if out := cairn(t, exitOK, "load", target.Addr(), path, "--dry-run"); !strings.Contains(out, "2 keys would be loaded") {
		t.Errorf("got %q", out)
	}
}
