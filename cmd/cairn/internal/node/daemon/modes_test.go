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

func TestOpenDirectoryExposesNoFiles(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		mode    fs.FileMode
		pidFile string
	}{"pidfile": {0o755, "node-pid"}, "sticky": {0o777 | fs.ModeSticky, ""}} {
		dir := t.TempDir()
		conf, _, err := config.Load("", []string{"--dir", dir, "--pidfile", c.pidFile})
		if err != nil {
			t.Fatal(err)
		}
		public := map[string]bool{
			"CAIRN": false, "rollback/1": false, "search/1": false, "checkpoints/1": false, "spill/1": false,
			"log-damaged-auto-1/1": false, "resync/1": false, "store.old/1": false, "unforeseen": false,
			"ca.crt": true, ".ssh/key.pub": true, "node-pid": c.pidFile != "",
		}
		for file := range public {
			path := filepath.Join(dir, file)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o600),
				os.Chmod(path, 0o644), os.Chmod(dir, c.mode)); err != nil {
				t.Fatal(err)
			}
		}
		datadir.Restrict(conf, slog.New(slog.DiscardHandler))
		for file, want := range public {
			info, err := os.Stat(filepath.Join(dir, file))
			if err != nil {
				t.Fatal(err)
			}
			if readable := info.Mode()&0o007 != 0; readable != want {
				t.Errorf("%s: %s has mode %v", name, file, info.Mode())
			}
		}
	}
}
