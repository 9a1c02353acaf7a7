package load

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSnapshotNamedLikeRollbackFile(t *testing.T) {
	for header, isRollback := range map[string]bool{"": true, "\xfa\x09redis-ver\x057.2.4": false} {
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
