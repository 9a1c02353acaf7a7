package daemon

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/datadir"
	"github.com/cairndb/cairn/server/config"
)

func TestSocketInNewDirectoryStaysReachable(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	conf, _, err := config.Load("", []string{"--dir", dir, "--unixsocket", "cairn.sock"})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(datadir.Create(conf), os.Mkdir(filepath.Join(dir, "store"), 0o755)); err != nil {
		t.Fatal(err)
	}
	datadir.Restrict(conf, slog.New(slog.DiscardHandler))
	for name, want := range map[string]fs.FileMode{".": 0o001, "store": 0} {
		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode()&0o007 != want {
			t.Errorf("%s has mode %v", name, info.Mode())
		}
	}
}
