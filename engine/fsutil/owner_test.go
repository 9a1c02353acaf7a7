package fsutil

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestReplaceUserFileKeepsOwner(t *testing.T) {
	t.Parallel()
	uid, gid := os.Geteuid(), os.Getegid()
	if uid == 0 {
		uid, gid = 1234, 1235
	}
	path := filepath.Join(t.TempDir(), "cairn.conf")
	if err := errors.Join(os.WriteFile(path, nil, 0o640), os.Chown(path, uid, gid)); err != nil {
		t.Fatal(err)
	}
	var st syscall.Stat_t
	if err := errors.Join(ReplaceUserFile(path, 0o600, func(io.Writer) error { return nil }), syscall.Stat(path, &st)); err != nil {
		t.Fatal(err)
	}
	if int(st.Uid) != uid || int(st.Gid) != gid {
		t.Errorf("got the owner %d:%d, want %d:%d", st.Uid, st.Gid, uid, gid)
	}
}
