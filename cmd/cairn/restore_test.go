package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestRestore backs up a node that is killed once and later stopped. Restoring a named backup must
// recover the writes that preceded it, and restoring without --at must recover all writes. A server
// must not start on an incomplete restore, and running the restore again must complete it.
func TestRestore(t *testing.T) {
	testnode.Parallel(t)
	dir := t.TempDir()
	key, bucket := filepath.Join(dir, "backup.key"), filepath.Join(dir, "bucket")
	if err := os.Mkdir(bucket, 0o755); err != nil {
		t.Fatal(err)
	}
	code, public, stderr := runCommand("backup", "key", key)
	if code != exitOK {
		t.Fatal(stderr)
	}
	url := "file://" + bucket
	n := testnode.StartCairn(t, "--backup-url", url, "--backup-recipients", strings.TrimSpace(public), "--backup-log-interval", "1")
	do := func(args ...string) {
		t.Helper()
		if v, err := n.Do(args...); err != nil || v.IsError() {
			t.Fatal(args, v, err)
		}
	}
	for i := range 500 {
		do("SET", fmt.Sprint("key", i), strings.Repeat("x", i))
	}
	if err := n.Restart(true); err != nil { // interrupts any pending upload
		t.Fatal(err)
	}
	if code, _, stderr := runCommand("backup", n.Addr(), "--name", "before-flush"); code != exitOK {
		t.Fatal(stderr)
	}
	do("FLUSHALL")
	do("SET", "after", "1")
	if err := n.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		at, key, value string
		keys           string
	}{{"before-flush", "key7", "xxxxxxx", "500"}, {"", "after", "1", "1"}} {
		restored := filepath.Join(dir, "restored-"+c.key)
		args := []string{"restore", url, restored}
		if c.at != "" {
			args = append(args, "--at", c.at)
		}
		if code, _, stderr := runCommand(args...); code != exitFailure || !strings.Contains(stderr, "private key") {
			t.Fatalf("without the key: %d %s", code, stderr)
		}
		if code, _, stderr := runCommand("server", "--port", "0", "--dir", restored); code != exitFailure || !strings.Contains(stderr, "an incomplete restore") {
			t.Errorf("server on an incomplete restore: %d %s", code, stderr)
		}
		if code, _, stderr := runCommand(append(args, "--identity", key)...); code != exitOK {
			t.Fatal(stderr)
		}
		r := testnode.StartCairn(t, "--dir", restored)
		poll.Until(t, "the restored node responds", func() bool { _, err := r.Do("PING"); return err == nil })
		size, err := r.Do("DBSIZE")
		value, getErr := r.Do("GET", c.key)
		if err != nil || getErr != nil || size.Text != c.keys || value.Text != c.value {
			t.Errorf("restored %q: %s keys, %s is %q; %v %v", c.at, size.Text, c.key, value.Text, err, getErr)
		}
	}
}
