package testnode

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
)

// Released is the commit of the last release. Upgrades from it to this build must work.
const Released = "4c2ce1580511764ad086a950612a33ec473307ef"

// ReleasedSource extracts the source of the last release from the Git history into a temporary
// directory of the test, and returns the directory.
func ReleasedSource(t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	if err := releasedSource(dir); err != nil {
		Missing(t, "failed to get the last release: %v", err)
	}
	return dir
}

func releasedSource(dir string) error {
	root, err := ModuleRoot()
	if err != nil {
		return err
	}
	git := func(args ...string) *exec.Cmd {
		cmd := exec.Command("git", append([]string{"-c", "safe.directory=*"}, args...)...)
		cmd.Dir = root
		return cmd
	}
	if err := git("cat-file", "-e", Released+"^{commit}").Run(); err != nil {
		return fmt.Errorf("commit %.7s is not in the Git history (in a shallow clone, run `git fetch --unshallow`): %w", Released, err)
	}
	cmd := git("archive", "--format=tar", Released)
	var problem bytes.Buffer
	cmd.Stderr = &problem
	archive, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%w %s", err, bytes.TrimSpace(problem.Bytes()))
	}
	return untar(bytes.NewReader(archive), dir)
}

func untar(r io.Reader, dir string) error {
	for files := tar.NewReader(r); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if h.Typeflag != tar.TypeReg {
			continue
		}
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		content, err := io.ReadAll(files)
		if err == nil {
			err = os.WriteFile(path, content, 0o644)
		}
		if err != nil {
			return err
		}
	}
}

// buildReleased keeps the binary in the user's cache directory, because a release never changes and
// all checkouts can share it.
var buildReleased = sync.OnceValues(func() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil { // HOME is not set
		cache = filepath.Join(os.TempDir(), fmt.Sprintf("cache-%d", os.Getuid()))
	}
	path := filepath.Join(cache, "cairn-ci", "releases", Released+"-"+runtime.GOOS+"-"+runtime.GOARCH, "cairn")
	lock, err := lockFile(path+".lock", true)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	dir, err := os.MkdirTemp("", "cairn-released")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	if err := releasedSource(dir); err != nil {
		return "", err
	}
	return path, buildCairn(dir, path, "-pgo=off")
})

// ReleasedBinary builds the last release from the Git history and returns the path of the binary.
func ReleasedBinary(t testing.TB) string {
	t.Helper()
	path, err := buildReleased()
	if err != nil {
		Missing(t, "failed to get the last release: %v", err)
	}
	return path
}
