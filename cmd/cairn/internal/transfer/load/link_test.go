package load

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestLinkFailsWithoutTempDir checks that a link that cannot spool the stream fails instead of
// requesting full syncs repeatedly.
func TestLinkFailsWithoutTempDir(t *testing.T) {
	source := testnode.StartRedis(t, "--repl-diskless-sync-delay", "0")
	value := make([]byte, spoolMemory+1<<20)
	_, _ = rand.Read(value)
	if _, err := source.Do("SET", "k", string(value)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "absent"))
	l := newLink(wire.Endpoint{}, source.Addr(), t.Logf)
	copies := make(chan *sourceCopy)
	go func() {
		for range copies { // a target that reads nothing
		}
	}()
	if err := l.run(t.Context(), copies); !errors.Is(err, errSpool) || !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}
