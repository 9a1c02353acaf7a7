package datadir

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// newDir returns a directory with these files. Each contains its own name.
func newDir(t *testing.T, files ...string) Dir {
	t.Helper()
	d := Dir{FS: vfs.NewMem(), Path: "d"}
	must(t, d.Create())
	for _, name := range files {
		path := d.Join(name)
		must(t, errors.Join(d.FS.MkdirAll(d.FS.PathDir(path), 0o755), fsutil.WriteFile(d.FS, path, []byte(name))))
	}
	return d
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// reopen opens and closes a directory that needs no slot repair.
func reopen(d Dir) error {
	lock, err := d.Open(nil)
	if err != nil {
		return err
	}
	return lock.Close()
}

func TestVersions(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]error{
		versionPrefix + "version 1\n":               nil,
		versionPrefix + "version 2\n":               nil,
		draftVersions[0]:                            nil,
		Version{Format: 1, Incomplete: true}.line(): ErrInvalid,
		Version{Format: 2, Incomplete: true}.line(): ErrInvalid,
		versionPrefix + "version 3\n":               nil,
		versionPrefix + "version 99\n":              ErrInvalid,
		"":                                          ErrInvalid,
	} {
		d := newDir(t)
		must(t, fsutil.WriteFile(d.FS, d.Join(VersionFile), []byte(line)))
		if err := reopen(d); !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", line, err, want)
		}
		if current, _ := d.CheckVersion(); current != (want == nil) {
			t.Errorf("%q: current = %v after Open", line, current)
		}
	}
}

func TestOpenRejects(t *testing.T) {
	t.Parallel()
	if err := reopen(newDir(t, "PG_VERSION")); !errors.Is(err, ErrInvalid) {
		t.Errorf("another database's directory: got %v, want ErrInvalid", err)
	}
	d := newDir(t, "nodes.conf")
	if _, err := d.OpenReadOnly(); !errors.Is(err, ErrInvalid) {
		t.Errorf("read-only without a store: got %v, want ErrInvalid", err)
	}
	lock, err := d.Open(nil)
	must(t, err)
	defer lock.Close()
	if err := reopen(d); !errors.Is(err, ErrLocked) {
		t.Errorf("second Open: got %v, want ErrLocked", err)
	}
	if err := d.MarkIncomplete(1); err == nil {
		t.Error("a store was marked incomplete")
	}
}

func TestOpenFinishesInstall(t *testing.T) {
	t.Parallel()
	// The crash occurred after the store was replaced, and before the log was.
	d := newDir(t, installFile, "store/new", "log/old", "log.new/new", "checkpoints/1/file")
	must(t, errors.Join(d.WriteVersion(1), d.DiscardStaged()))
	if _, err := d.OpenReadOnly(); !errors.Is(err, ErrInvalid) {
		t.Errorf("read-only during an installation: got %v, want ErrInvalid", err)
	}
	must(t, reopen(d))
	for name, want := range map[string]bool{
		"store/new": true, "log/new": true, "log/old": false, NewLogDir: false, installFile: false, CheckpointDir: false,
	} {
		if d.has(name) != want {
			t.Errorf("%s: exists = %v", name, !want)
		}
	}
	if err := d.Install(); !errors.Is(err, ErrIncomplete) {
		t.Errorf("Install without a staged store: got %v, want ErrIncomplete", err)
	}
}

func TestOpenFinishesRepair(t *testing.T) {
	t.Parallel()
	d := newDir(t, RepairFile)
	failed := errors.New("injected")
	for range 2 { // a failed Open must release the lock
		if _, err := d.Open(func() error { return failed }); !errors.Is(err, failed) {
			t.Errorf("got %v, want the repair's error", err)
		}
	}
}
