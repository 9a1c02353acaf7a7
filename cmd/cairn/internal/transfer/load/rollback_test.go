package load

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestSnapshotNamedLikeRollbackFile(t *testing.T) {
	for header, isRollback := range map[string]bool{"": true, "\xfa\x09redis-ver\x057.2.4": false, "\xfa\x0aredis-bits\x0264": false} {
		path := filepath.Join(t.TempDir(), "redis-6379-1-203001021200.rdb")
		content := "REDIS0011" + header + "\x00\x01k\x01v\xff" + strings.Repeat("\x00", 8)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		var left LeftOut
		records, err := OpenFile(path, &left)
		if err != nil {
			t.Fatal(err)
		}
		var got []bool
		err = records(func([]string) error {
			got = append(got, left.fork != nil)
			return nil
		})
		if err != nil || len(got) != 1 || got[0] != isRollback {
			t.Errorf("header %q: got %v, %v, want one command with rollback = %v", header, got, err, isRollback)
		}
	}
}

func TestRenamedRollbackFileOfFirstRelease(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	run(t, node, "SET k new")
	content := unmarkedRollback + "\x00\x00\x01k\x04lost\xff" + strings.Repeat("\x00", 8)
	left := new(LeftOut)
	records, err := openRecords("renamed.rdb", strings.NewReader(content), left)
	if err != nil {
		t.Fatal(err)
	}
	l, err := New(t.Context(), wire.Endpoint{Addr: node.Addr()})
	if err != nil {
		t.Fatal(err)
	}
	l.Input = left
	_, _, err = l.Load(records, func(int64) {})
	wantError(t, fmt.Errorf("%w: %s", err, l.Samples()), "needs its original name")
	if got := run(t, node, "GET k").Text; got != "new" {
		t.Errorf("got %q, want the newer value", got)
	}
}
